using System.Diagnostics;
using System.Text.RegularExpressions;
using Xunit;

namespace Ublk.Tests.Control;

/// <summary>Runs tests/ControlSim, which needs a process whose thread pool has one worker.</summary>
public sealed class SimulatorTests
{
    // The routes that no verb uses, each with the reason.
    private static readonly (string Pattern, string Reason)[] s_withoutVerb =
    [
        (" /v1/(tokens|logins|accesses)", "They change only who is let in, and the simulator has no keys."),
        ("/rotate$", "It exchanges keys and certificates."),
        ("/address$", "It changes where sockets connect, and the simulator has none."),
        ("/log$", "It changes only what one daemon logs."),
        ("/audit$", "It only reads."),
        ("/reserve$", "It concerns the clients of one NBD socket."),
        (" /v1/drills", "A drill injects real faults into real processes."),
    ];

    [Fact]
    public async Task HistoriesAreCleanAndEveryVerbAndChangingRouteSucceedsInSome()
    {
        string[] unreached = [.. (await RunAsync("--seeds", "1000", "--coverage")).Select(line => line.Trim())
            .Where(line => line.StartsWith("0 ", StringComparison.Ordinal)).Select(line => line[2..])];
        string[] unexcused = [.. unreached.Where(name => !s_withoutVerb.Any(one => Fits(name, one.Pattern)))];
        Assert.True(
            unexcused.Length == 0,
            $"these have never succeeded: {string.Join(", ", unexcused)}; give a route a verb in " +
            $"tests/ControlSim, or a reason in {nameof(s_withoutVerb)}");
        Assert.All(s_withoutVerb, one => Assert.Contains(unreached, name => Fits(name, one.Pattern)));
    }

    [Fact]
    public async Task ASeedRepeatsExactlyInAnotherProcessWhateverRanBeforeIt()
    {
        string[] batch = await RunAsync("--first", "1", "--seeds", "40", "--trace");
        string[] later = await RunAsync("--first", "11", "--seeds", "30", "--trace");

        // The last line has the processor time.
        Assert.True(later.Length > 1000);
        Assert.Equal(batch[^later.Length..^1], later[..^1]);
    }

    [Fact]
    public async Task ARunThatIsStoppedPrintsItsCount()
    {
        using Process run = Start("--seeds", "1000000", "--trace");
        string? line = "";
        while (line?.StartsWith("seed 2 has ended", StringComparison.Ordinal) == false)
        {
            line = await run.StandardOutput.ReadLineAsync(TestContext.Current.CancellationToken);
        }

        using Process kill = Process.Start("bash", ["-c", $"kill -TERM {run.Id}"]);
        string rest = await run.StandardOutput.ReadToEndAsync(TestContext.Current.CancellationToken);
        await run.WaitForExitAsync(TestContext.Current.CancellationToken);
        Assert.Matches(@"(?m)^stopped by SIGTERM in seed \d+\n([2-9]|\d\d+) histories, 0 failed; ", rest);
        Assert.NotEqual(0, run.ExitCode);
    }

    [Fact]
    public Task ModelNodesKeepTheContract() => RunAsync("--contract");

    [Fact]
    public Task AServicesCreationHarmsNoOtherUser() => RunAsync("--service-scenarios");

    private static bool Fits(string name, string pattern) =>
        Regex.IsMatch(name, pattern, RegexOptions.None, Regex.InfiniteMatchTimeout);

    private static Process Start(params string[] options)
    {
        string folder = AppContext.BaseDirectory.Replace(
            "/Control/bin/", "/ControlSim/bin/", StringComparison.Ordinal);
        return Process.Start(new ProcessStartInfo(
            "dotnet", [Path.Combine(folder, "Ublk.ControlSim.dll"), .. options])
        {
            RedirectStandardOutput = true, UseShellExecute = false,
        })!;
    }

    private static async Task<string[]> RunAsync(params string[] options)
    {
        using Process process = Start(options);
        string output = await process.StandardOutput.ReadToEndAsync(TestContext.Current.CancellationToken);
        await process.WaitForExitAsync(TestContext.Current.CancellationToken);
        string[] lines = output.TrimEnd().Split('\n');
        Assert.True(process.ExitCode == 0, string.Join('\n', lines.TakeLast(40)));
        return lines;
    }
}
