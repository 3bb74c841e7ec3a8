using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>
/// The program as it was at a release, which eng/released builds from the history of this checkout;
/// QUBLK_RELEASED names a binary to use instead.
/// </summary>
internal static class ReleasedProgram
{
    private const int NoHistory = 77;
    private const int Terminated = 143;

    /// <summary>Whether a node runs another program than today's.</summary>
    public static bool IsReleased(this TestNode node) => node.Program != Qublk.Command;

    /// <summary>
    /// Stops a daemon of either version. The release gives an orderly stop only 2 s, which a busy host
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
    public static async Task<string[]> CommandAsync()
    {
        if (Environment.GetEnvironmentVariable("QUBLK_RELEASED") is { Length: > 0 } binary)
        {
            return [binary];
        }

        Outcome built = await Qublk.SlowProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal),
            Path.Combine(Checkout.Root, "eng", "released"), "20cedc1");
        Assert.SkipWhen(built.Code == NoHistory, built.Error.Trim());
        return ["dotnet", built.Done().Output.Trim()];
    }
}
