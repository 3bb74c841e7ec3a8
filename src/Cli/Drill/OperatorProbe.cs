using System.Diagnostics;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Drills;

namespace Ublk.Cli.Drill;

/// <summary>
/// An operator's shell command that runs during a drill. The command line runs it, as the operator's user,
/// so no request can make a daemon run a program.
/// </summary>
internal sealed class OperatorProbe(AdminSession session, string command, bool isHealthCheck)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(5);

    /// <summary>Refuses a command that fails without any fault.</summary>
    public async Task TryAsync()
    {
        if (await RunAsync() is { } problem)
        {
            throw new CommandException(ExitCode.Busy, $"no drill was started: '{command}' {problem}");
        }
    }

    /// <summary>Runs the command and reports each result, until it is cancelled.</summary>
    public async Task RepeatAsync(string drill, CancellationToken ending)
    {
        using var timer = new PeriodicTimer(s_period, session.Context.Time);
        do
        {
            _ = await session.Cluster.CallAsync(
                DrillApi.ProbeDrill.For(drill), ResultOf(await RunAsync()), ending);
        }
        while (await timer.WaitForNextTickAsync(ending));
    }

    /// <summary>Runs the command once on some clones, shows its output, and reports the result.</summary>
    public async Task CheckAsync(string drill, IReadOnlyList<string> clones, TimeSpan limit)
    {
        string? how = await RunAsync(["exec >&2\n" + command, "check", .. clones], limit, session.Ended);
        _ = await session.Cluster.CallAsync(DrillApi.ProbeDrill.For(drill), ResultOf(how), session.Ended);
    }

    private ProbeResult ResultOf(string? how) => new(isHealthCheck, how is null ? null : $"it {how}");

    private Task<string?> RunAsync() =>
        RunAsync([$"exec >/dev/null\n{command}"], s_limit, CancellationToken.None);

    private async Task<string?> RunAsync(string[] words, TimeSpan limit, CancellationToken ended)
    {
        ProcessStartInfo start = ChildProcess.Piped("/bin/sh", ["-c", .. words]);
        start.RedirectStandardError = false;
        return (await start.RunAsync(default, keep: 0, limit, session.Context.Time, ended)).ExitCode switch
        {
            0 => null,
            null => $"took more than {limit.TotalSeconds} s",
            var code => $"ended with exit code {code}",
        };
    }
}
