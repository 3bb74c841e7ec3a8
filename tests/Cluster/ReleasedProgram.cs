using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>The program of release 0.5, which eng/released builds from git's history.</summary>
internal static class ReleasedProgram
{
    public const string Commit = "044a288";

    private const int NoHistory = 77;

    /// <summary>Whether a node runs another program than today's.</summary>
    public static bool IsReleased(this TestNode node) => node.Program != Qublk.Command;

    /// <summary>Stops a daemon, and starts a program in its place.</summary>
    public static async Task RestartAsync(this TestNode node, string[] program)
    {
        await node.TerminateAsync();
        node.Program = program;
        await node.StartAsync();
    }

    /// <summary>The command that starts it. Skips the test if the program is unavailable.</summary>
    public static async Task<string[]> CommandAsync()
    {
        Outcome built = await Qublk.SlowProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal),
            Path.Combine(Checkout.Root, "eng", "released"), Commit);
        Assert.SkipWhen(built.Code == NoHistory, built.Error.Trim());
        return ["dotnet", built.Done().Output.Trim()];
    }
}
