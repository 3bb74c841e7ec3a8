using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>A shell in a real terminal, a tmux server of its own, that reaches a node's daemon.</summary>
internal sealed class TestTerminal : IAsyncDisposable
{
    private readonly TestNode _node;

    private TestTerminal(TestNode node) => _node = node;

    public static void SkipUnlessInstalled() => Assert.SkipUnless(
        Environment.GetEnvironmentVariable("PATH")!.Split(':').Any(
            directory => File.Exists(Path.Combine(directory, "tmux"))),
        "needs the package tmux");

    /// <summary>Starts a shell that, unlike bash, does not mend a terminal after a program.</summary>
    public static async Task<TestTerminal> StartAsync(TestNode node, int width, int height)
    {
        var terminal = new TestTerminal(node);

        // The test runner may ignore signals, and children inherit that.
        await terminal.TmuxAsync(
            "new-session", "-d", "-x", $"{width}", "-y", $"{height}",
            "env", "--default-signal", "dash", "-i");
        return terminal;
    }

    /// <summary>Types text, or keys as tmux names them.</summary>
    public Task TypeAsync(params string[] keys) => TmuxAsync(["send-keys", .. keys]);

    public Task ResizeAsync(int width, int height) =>
        TmuxAsync("resize-window", "-x", $"{width}", "-y", $"{height}");

    /// <summary>Waits until the screen, and after it a line about its modes, match a pattern.</summary>
    public async Task UntilAsync(string pattern)
    {
        string screen = "";
        await Wait.UntilAsync(
            async () => System.Text.RegularExpressions.Regex.IsMatch(
                screen = await TmuxAsync(
                    "capture-pane", "-p", ";", "display-message", "-p",
                    "alternate #{alternate_on}, cursor #{cursor_flag}"),
                pattern),
            () => $"the terminal does not show {pattern}:\n{screen}");
    }

    public async ValueTask DisposeAsync() => await TmuxAsync("kill-server");

    private async Task<string> TmuxAsync(params string[] arguments) => (await Qublk.RunAsync(
        ["tmux", "-f", "/dev/null", "-S", Path.Combine(_node.Run, "tmux")], _node.Run, arguments))
        .Done().Output;
}
