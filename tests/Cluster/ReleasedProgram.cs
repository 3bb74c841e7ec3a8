using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>The program as it was at a release, which eng/released builds from git's history.</summary>
internal static class ReleasedProgram
{
    /// <summary>The first release, which has command level 0.</summary>
    public const string First = "20cedc1";

    private const int NoHistory = 77;
    private const int Terminated = 143;

    /// <summary>All releases: those whose commands are recorded.</summary>
    public static IEnumerable<string> Names =>
        Directory.EnumerateFiles(Path.Combine(Checkout.Root, "tests", "Cluster", "Released"))
            .Select(path => Path.GetFileNameWithoutExtension(path)).Order(StringComparer.Ordinal);

    /// <summary>The highest command level that a release knows.</summary>
    public static int LevelOf(string release) => release switch
    {
        First => 0,
        "d390aba" => 8,
        "788a804" => 13,
        "e7d0bda" => 17,
        _ => throw new ArgumentException($"The level of release {release} is not listed.", nameof(release)),
    };

    /// <summary>Whether a node runs another program than today's.</summary>
    public static bool IsReleased(this TestNode node) => node.Program != Qublk.Command;

    /// <summary>
    /// Stops a daemon of any version. The first release gives an orderly stop only 2 s, which a busy host
    /// exceeds; it then ends as if the signal had killed it.
    /// </summary>
    public static async Task StopAsync(this TestNode node)
    {
        Signals.Send(node.ProcessId, Signals.Terminate);
        int code = await node.EndedAsync();
        Assert.True(code == 0 || (code == Terminated && node.IsReleased()), $"{node.Name} ended with {code}");
    }

    /// <summary>Stops a daemon, and starts a program in its place.</summary>
    public static async Task RestartAsync(this TestNode node, string[] program)
    {
        await node.StopAsync();
        node.Program = program;
        await node.StartAsync();
    }

    /// <summary>The command that starts it. Skips the test if the program is unavailable.</summary>
    public static async Task<string[]> CommandAsync(string release = First)
    {
        Outcome built = await Qublk.SlowProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal),
            Path.Combine(Checkout.Root, "eng", "released"), release);
        Assert.SkipWhen(built.Code == NoHistory, built.Error.Trim());
        return ["dotnet", built.Done().Output.Trim()];
    }
}
