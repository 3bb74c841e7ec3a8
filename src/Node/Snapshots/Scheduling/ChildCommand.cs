using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Ublk.Common;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>How a <see cref="ChildCommand"/> has failed.</summary>
internal sealed record ChildFailure(string Problem, bool IsRepositoryFull = false);

/// <summary>
/// A command of this program as a child of the daemon. The daemon holds the child's standard input open, and
/// the child ends when that closes. So it ends also if the daemon is killed, with or without systemd.
/// </summary>
internal static class ChildCommand
{
    /// <summary>The exit code of a scheduled backup whose repository is full. Users never see it.</summary>
    public const int RepositoryFullCode = 28;

    private const string Variable = "QUBLK_CHILD_OF_DAEMON";
    private const string Prefix = "qublk: ";
    private const int TerminatedCode = 128 + (int)ProcessSignal.Terminate;
    private const int KilledCode = 128 + (int)ProcessSignal.Kill;

    // For closing its reading, and removing its lock and its scratch image.
    private static readonly TimeSpan s_grace = TimeSpan.FromSeconds(3);

    /// <summary>Whether this process is such a child.</summary>
    public static bool IsThisProcess => Environment.GetEnvironmentVariable(Variable) is not null;

    /// <summary>Runs a command line to its end.</summary>
    /// <param name="arguments">Its words, without the program's name.</param>
    /// <param name="over">Ends the child, and then cancels the task.</param>
    /// <returns>Null if it succeeded.</returns>
    public static async Task<ChildFailure?> RunAsync(
        string[] arguments, TimeProvider time, CancellationToken over)
    {
        over.ThrowIfCancellationRequested();
        using var child = new Process
        {
            StartInfo = OwnProgram.StartOf(arguments).WithEnvironment((Variable, "1")),
        };
        try
        {
            _ = child.Start();
        }
        catch (Win32Exception failure)
        {
            return new($"{child.StartInfo.FileName} cannot be run: {ChildProcess.ReasonOf(failure)}");
        }

        using var gone = new CancellationTokenSource();
        Task<string> output = ChildProcess.TailAsync(child.StandardOutput, 1, gone.Token);
        Task<string> error = ChildProcess.TailAsync(child.StandardError, 4096, gone.Token);
        await child.WaitForExitAsync(over).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        child.StandardInput.Close();

        // Limited: it may hang in a dead mount, and a program that it left behind may keep its output open.
        await Task.WhenAll(child.WaitForExitAsync(CancellationToken.None), output, error)
            .WaitAtMostAsync(s_grace + TimeSpan.FromSeconds(1), time, CancellationToken.None);
        await gone.CancelAsync();
        await Task.WhenAll((Task)output, error).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!child.HasExited)
        {
            child.Kill();
        }

        over.ThrowIfCancellationRequested();
        if (child.ExitCode is (int)ExitCode.Interrupted or TerminatedCode)
        {
            // systemd signals the daemon and its children at once, and that is no failure of the backup.
            await Task.Delay(s_grace, time, over);
        }

        return ProblemOf(child.ExitCode, await error) is { } problem
            ? new(problem, IsRepositoryFull: child.ExitCode == RepositoryFullCode) : null;
    }

    /// <summary>Why a command failed, from its exit code and standard error; null for success.</summary>
    public static string? ProblemOf(int exitCode, string said)
    {
        int message = $"\n{said}".LastIndexOf($"\n{Prefix}", StringComparison.Ordinal);
        return exitCode switch
        {
            0 => null,
            KilledCode => "its process was killed, perhaps for lack of memory",
            _ when message >= 0 => said[(message + Prefix.Length)..].Trim(),
            _ => $"its process ended with code {exitCode} {said.Trim()}".Trim(),
        };
    }

    /// <summary>Called by a child as it starts: it and its own children end with the daemon.</summary>
    public static void Follow()
    {
        // It has inherited the daemon's protection, but is the first that should go when memory runs out.
        _ = ProcessSetup.TrySetOomScore(0);
        Environment.SetEnvironmentVariable(Variable, null);
        ProcessSetup.LeaveTerminal();
        new Thread(AwaitTheEnd) { IsBackground = true }.Start();
    }

    private static void AwaitTheEnd()
    {
        // A second signal would end the command before it has cleaned up.
        using var asked = new ManualResetEventSlim();
        using var signal = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => asked.Set());
        using Stream input = Console.OpenStandardInput();
        input.CopyTo(Stream.Null);
        if (!asked.IsSet)
        {
            ProcessSetup.SignalOwnGroup(ProcessSignal.Terminate);
        }

        using var never = new ManualResetEventSlim();
        _ = never.Wait(s_grace);
        ProcessSetup.SignalOwnGroup(ProcessSignal.Kill);
    }
}
