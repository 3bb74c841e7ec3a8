using Microsoft.Extensions.Time.Testing;
using Ublk.Cli;
using Ublk.ControlPlane.Client;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>Shell completion.</summary>
public sealed class CompletionTests
{
    [Fact]
    public async Task WordsAreVerbsOptionsAndNames()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        string socket = $"--socket {host.SocketPath}";
        Assert.Equal(["volume"], await WordsAsync("vol"), StringComparer.Ordinal);
        Assert.Contains("resize", await WordsAsync("volume r"), StringComparer.Ordinal);
        Assert.Contains("--failure-domain", await WordsAsync("volume create x --f"), StringComparer.Ordinal);
        Assert.Equal(
            ["applied", "durable"], await WordsAsync("volume create x --ack "), StringComparer.Ordinal);
        Assert.Equal(["web"], await WordsAsync($"volume {socket} show w"), StringComparer.Ordinal);
        Assert.Equal(
            ["a", "b"], await WordsAsync($"volume attach web {socket} --node "), StringComparer.Ordinal);
        Assert.Contains("b", await WordsAsync($"node drain {socket} "), StringComparer.Ordinal);
        Assert.Equal(
            ["a", "--wait", "--no-wait"], await WordsAsync($"volume {socket} move web a"),
            StringComparer.Ordinal);
        Assert.Equal(["web@monday"], await WordsAsync($"snapshot {socket} show w"), StringComparer.Ordinal);
        await host.StopServerAsync();
        Assert.DoesNotContain("web", await WordsAsync($"volume {socket} show "), StringComparer.Ordinal);
    }

    [Fact]
    public async Task ADaemonThatDoesNotAnswerIsNotWaitedFor()
    {
        await using AdminHost slow = await AdminHost.StartAsync();
        slow.Operations.Gate = new TaskCompletionSource().Task;
        var time = new FakeTimeProvider();
        var names = new CompletionNames();
        Task asked = names.AskAsync(() => new AdminClient(slow.SocketPath), time);
        await Wait.UntilAsync(() => slow.Operations.Calls.Count == 1);
        Assert.False(asked.IsCompleted);
        time.Advance(TimeSpan.FromMilliseconds(300));
        await asked.WaitAsync(AdminHost.Patience);
        Assert.Empty(names.Volumes);
    }

    [Theory]
    [InlineData("bash", "complete -o default -F _qublk qublk")]
    [InlineData("zsh", "compdef _qublk qublk")]
    [InlineData("fish", "complete -c qublk")]
    public async Task ScriptsAskTheProgram(string shell, string text)
    {
        (int code, string output, string error) = await RunAsync(["completion", shell]);
        Assert.Equal((0, ""), (code, error));
        Assert.Contains("[suggest:", output, StringComparison.Ordinal);
        Assert.Contains(text, output, StringComparison.Ordinal);
        Assert.Contains($"qublk completion {shell}", output, StringComparison.Ordinal);
    }

    private static async Task<string[]> WordsAsync(string line)
    {
        (int code, string output, string error) = await RunAsync([$"[suggest:{line.Length}]", line]);
        Assert.Equal((0, ""), (code, error));
        return output.Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }

    private static async Task<(int Code, string Output, string Error)> RunAsync(string[] words)
    {
        StringWriter output = new(), error = new();
        int code = await QublkCommand.Instance.InvokeAsync(words, new CommandContext
        {
            // A fake clock, so that the timeout does not depend on this machine's load.
            Output = output, Error = error, Time = new FakeTimeProvider(),
        });
        return (code, output.ToString(), error.ToString());
    }
}
