using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text.Json;
using Ublk.Common;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>Carries out an order, and tells how that goes.</summary>
/// <param name="over">Ends the work, and then cancels the task.</param>
internal delegate Task<BackupResult> BackupWorker(
    BackupOrder order, Action<BackupNews> tell, CancellationToken over);

/// <summary>
/// This program as a child of the daemon, with an order on its input and news on its output. The daemon holds
/// that input open, and the child ends when it closes. So it ends also if the daemon is killed.
/// </summary>
internal static class BackupChild
{
    public const string Verb = "backup-work";

    private const int TerminatedCode = 128 + (int)ProcessSignal.Terminate;
    private const int KilledCode = 128 + (int)ProcessSignal.Kill;

    // For closing its reading, and removing its lock and its scratch image.
    private static readonly TimeSpan s_grace = TimeSpan.FromSeconds(3);

    /// <summary>The daemon's side; see <see cref="BackupWorker"/>.</summary>
    public static async Task<BackupResult> RunAsync(
        BackupOrder order, Action<BackupNews> tell, TimeProvider time, CancellationToken over)
    {
        over.ThrowIfCancellationRequested();
        using var child = new Process { StartInfo = OwnProgram.StartOf([Verb]).WithEnvironment() };
        try
        {
            _ = child.Start();
        }
        catch (Win32Exception failure)
        {
            return new($"{child.StartInfo.FileName} cannot be run: {ChildProcess.ReasonOf(failure)}");
        }

        using var gone = new CancellationTokenSource();
        Task<BackupResult?> result = ListenAsync(child.StandardOutput, tell, gone.Token);
        Task<string> error = ChildProcess.TailAsync(child.StandardError, 4096, gone.Token);

        // A child that cannot take it has ended, and its exit code says more.
        string request = JsonSerializer.Serialize(order, BackupOrderJson.Default.BackupOrder);
        await child.StandardInput.WriteLineAsync(request.AsMemory(), over)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await child.WaitForExitAsync(over).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        child.StandardInput.BaseStream.Close();

        // Limited: it may hang in a dead mount, and a program that it left behind may keep its output open.
        await Task.WhenAll(child.WaitForExitAsync(CancellationToken.None), result, error)
            .WaitAtMostAsync(s_grace + TimeSpan.FromSeconds(1), time, CancellationToken.None);
        await gone.CancelAsync();
        await Task.WhenAll((Task)result, error).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!child.HasExited)
        {
            child.Kill();
        }

        over.ThrowIfCancellationRequested();
        if (child.ExitCode == TerminatedCode)
        {
            // systemd signals the daemon and its children at once, and that is no failure of the backup.
            await Task.Delay(s_grace, time, over);
        }

        return (result.IsCompletedSuccessfully ? await result : null) ?? new(child.ExitCode == KilledCode
            ? "its process was killed, perhaps for lack of memory"
            : $"its process ended with code {child.ExitCode} {(await error).Trim()}".Trim());
    }

    /// <summary>The child's side. It and its own children end with the daemon.</summary>
    /// <returns>Its exit code.</returns>
    public static async Task<int> ServeAsync(BackupWorker work)
    {
        // It has inherited the daemon's protection, but is the first that should go when memory runs out.
        _ = ProcessSetup.TrySetOomScore(0);
        ProcessSetup.LeaveTerminal();
        using var over = new CancellationTokenSource();
        using var signal = PosixSignalRegistration.Create(PosixSignal.SIGTERM, context =>
        {
            context.Cancel = true;
            over.Cancel();
        });
        if (await Console.In.ReadLineAsync(CancellationToken.None) is not { } request)
        {
            return (int)ExitCode.Usage;
        }

        new Thread(AwaitTheEnd) { IsBackground = true }.Start();
        static void Tell(BackupNews news) =>
            Console.Out.WriteLine(JsonSerializer.Serialize(news, BackupOrderJson.Default.BackupNews));
        try
        {
            BackupOrder order = JsonSerializer.Deserialize(request, BackupOrderJson.Default.BackupOrder)!;
            Tell(new() { Result = await work(order, Tell, over.Token) });
            return (int)ExitCode.Success;
        }
        catch (Exception) when (over.IsCancellationRequested)
        {
            return TerminatedCode;
        }
    }

    private static async Task<BackupResult?> ListenAsync(
        StreamReader output, Action<BackupNews> tell, CancellationToken gone)
    {
        using (output)
        {
            while (await output.ReadLineAsync(gone) is { } line)
            {
                BackupNews news = JsonSerializer.Deserialize(line, BackupOrderJson.Default.BackupNews)!;
                if (news.Result is { } result)
                {
                    return result;
                }

                tell(news);
            }
        }

        return null;
    }

    private static void AwaitTheEnd()
    {
        _ = Console.In.ReadToEnd();
        ProcessSetup.SignalOwnGroup(ProcessSignal.Terminate);
        using var never = new ManualResetEventSlim();
        _ = never.Wait(s_grace);
        ProcessSetup.SignalOwnGroup(ProcessSignal.Kill);
    }
}
