using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Ublk.Node.Common;
using Ublk.Node.Contracts;

namespace Ublk.Node.Volumes;

/// <summary>
/// The operator's program that is told when a volume can be used on this node, and when it can no more: it
/// mounts a filesystem and starts a service, or stops them. Any thread.
/// </summary>
/// <param name="program">Path of the program; null for none.</param>
/// <param name="run">Where it is noted what was started, until the next boot.</param>
/// <param name="events">Hear what has become of it.</param>
/// <param name="log">Hears it, too.</param>
/// <param name="time">Clock.</param>
internal sealed class VolumeHook(
    string? program, VolumeRunDirectory run, RecentEvents events, ILogger log, TimeProvider time)
{
    /// <summary>Longest time that it may take, 60 s; then it is killed, with all that it started.</summary>
    public static readonly TimeSpan Limit = TimeSpan.FromSeconds(60);

    private const int MaxSaid = 400;

    // What is started is not stopped before it has ended, and the other way round.
    private readonly SerialQueue _turns = new();

    /// <summary>A volume can be used here. Asked again, the program has nothing to do.</summary>
    /// <param name="volume">Its name.</param>
    /// <param name="device">Path of its device; null for none.</param>
    /// <param name="nbd">How NBD clients reach it; null for not at all.</param>
    public Task StartAsync(string volume, string? device, string? nbd) =>
        program is null || (device is null && nbd is null) ? Task.CompletedTask : _turns.RunAsync(async () =>
        {
            run.KeepStarted(volume);
            await RunAsync("start", volume, device, nbd).ConfigureAwait(false);
        });

    /// <summary>A volume can no more be used here, or is about to go away: what uses it is to end.</summary>
    /// <param name="volume">Its name; one for which nothing was started changes nothing.</param>
    public Task StopAsync(string volume) => program is null ? Task.CompletedTask : _turns.RunAsync(async () =>
    {
        if (run.IsStarted(volume))
        {
            await RunAsync("stop", volume, null, null).ConfigureAwait(false);
            run.ForgetStarted(volume);
        }
    });

    private async Task RunAsync(string step, string volume, string? device, string? nbd)
    {
        long start = time.GetTimestamp();
        string what = $"{program} {step} {volume}";
        try
        {
            (int? code, string said) = await RunAsync(
                new ProcessStartInfo(program!, [step, volume])
                {
                    Environment = { ["QUBLK_DEVICE"] = device ?? "", ["QUBLK_NBD"] = nbd ?? "" },
                    UseShellExecute = false,
                    RedirectStandardInput = true, RedirectStandardOutput = true, RedirectStandardError = true,
                }).ConfigureAwait(false);
            string end = code is null ? $"was killed after {Limit.TotalSeconds} s" : code == 0
                ? $"has ended after {time.GetElapsedTime(start).TotalSeconds:F1} s"
                : $"has failed with {code}";
            log.Tell(events, volume, code == 0 ? "hook" : "hook-failed", $"{what} {end}{said}");
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null ||
            failure is System.ComponentModel.Win32Exception)
        {
            log.Tell(events, volume, "hook-failed", $"{what} cannot be run: {failure.Message}");
        }
    }

    // Its exit code, null where it took too long, and the last that it said.
    private async Task<(int? Code, string Said)> RunAsync(ProcessStartInfo how)
    {
        var said = new Queue<string>();
        void Hear(object sender, DataReceivedEventArgs line)
        {
            lock (said)
            {
                if (line.Data is { Length: > 0 } text)
                {
                    said.Enqueue(text);
                    _ = said.Count > 3 ? said.Dequeue() : null;
                }
            }
        }

        using var process = new Process { StartInfo = how };
        process.OutputDataReceived += Hear;
        process.ErrorDataReceived += Hear;
        _ = process.Start();
        process.StandardInput.Close();
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
        using var late = new CancellationTokenSource(Limit, time);
        bool isLate = false;
        try
        {
            await process.WaitForExitAsync(late.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // It may have ended, and left somebody who holds its output.
            isLate = !process.HasExited;
            process.Kill(entireProcessTree: true);
        }

        lock (said)
        {
            string text = string.Join("; ", said);
            return (isLate ? null : process.ExitCode,
                text.Length == 0 ? "" : $": {text[..Math.Min(text.Length, MaxSaid)]}");
        }
    }
}
