using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Volumes;

/// <summary>
/// Runs the operator's hook program when a volume becomes usable on this node or stops being usable, for
/// example to mount a filesystem and start a service, or to stop them. Any thread.
/// </summary>
/// <param name="program">Path of the program; null for none.</param>
/// <param name="run">Records which volumes were started, until the next boot.</param>
internal sealed class VolumeHook(
    string? program, VolumeRunDirectory run, RecentEvents events, ILogger log, TimeProvider time)
{
    /// <summary>
    /// After this time, the hook and its child processes are killed. By default, systemd gives a unit 90 s.
    /// </summary>
    public static readonly TimeSpan Limit = TimeSpan.FromSeconds(100);

    private const int MaxSaid = 400;

    // Runs for one volume never overlap, so a stop cannot overtake a start, or the reverse.
    private readonly SerialQueue _turns = new();

    /// <summary>Whether the operator has set a program.</summary>
    public bool IsSet => program is not null;

    /// <summary>Runs the start hook for a usable volume. The hook must tolerate repeated starts.</summary>
    /// <param name="device">Path of its device; null for none.</param>
    /// <param name="nbd">URI of its NBD export; null for none.</param>
    /// <param name="guest">Path of its vhost-user socket; null for none.</param>
    /// <returns>What went wrong; null for nothing.</returns>
    public Task<string?> StartAsync(string volume, string? device, string? nbd, string? guest) =>
        _turns.RunAsync(volume, async () =>
        {
            if (program is null || (device ?? nbd ?? guest) is null)
            {
                return null;
            }

            run.KeepStarted(volume, device);
            return await CallAsync("start", volume, device, nbd, Limit, guest);
        });

    /// <summary>Runs the stop hook, if the start hook was run.</summary>
    /// <param name="isGone">
    /// Whether the volume has left. If not, it counts as started after a failure.
    /// </param>
    /// <returns>What went wrong; null for nothing.</returns>
    public Task<string?> StopAsync(string volume, bool isGone = true) => _turns.RunAsync(volume, async () =>
    {
        if (program is null || !run.IsStarted(volume))
        {
            return null;
        }

        string? problem = await CallAsync("stop", volume, run.StartedDeviceOf(volume), null, Limit);
        if (problem is null || isGone)
        {
            run.ForgetStarted(volume);
        }

        return problem;
    });

    /// <summary>
    /// Whether the hook succeeds for a step that does not exist. Its success then proves no freeze.
    /// </summary>
    public async Task<bool> AcceptsAnyStepAsync(string volume, TimeSpan limit)
    {
        try
        {
            return (await RunAsync("no-such-step", volume, null, null, null, limit)).ExitCode == 0;
        }
        catch (Exception failure) when (IsFailureToRun(failure))
        {
            return false; // The next call reports it.
        }
    }

    /// <summary>Runs the hook now, also beside a start or a stop.</summary>
    /// <returns>What went wrong; null for nothing.</returns>
    public async Task<string?> CallAsync(
        string step, string volume, string? device, string? nbd, TimeSpan limit, string? guest = null)
    {
        if (program is null)
        {
            return null;
        }

        long start = time.GetTimestamp();
        string what = $"{program} {step} {volume}";
        try
        {
            ChildResult result = await RunAsync(step, volume, device, nbd, guest, limit);
            int? code = result.ExitCode;
            string said = string.Join("; ", result.LastLines(3)) is { Length: > 0 } lines
                ? $": {lines[^Math.Min(lines.Length, MaxSaid)..]}" : "";
            string end = code switch
            {
                null => $"was killed after {limit.TotalSeconds} s",
                0 => $"has ended after {time.GetElapsedTime(start).TotalSeconds:F1} s",
                _ => $"has failed with exit code {code}",
            };

            // The output may hold a secret. Events and problems reach webhooks and the status page.
            EventKind kind = code == 0 ? EventKinds.Hook : EventKinds.HookFailed;
            string text = $"{what} {end}{(said == "" ? "" : "; its output is in its node's log")}";
            events.Add(kind, volume, text);
            string logged = $"{what} {end}{said}";
            VolumeLog.Said(log, kind.LogLevel, volume, kind.Name, logged);
            return code == 0 ? null : text;
        }
        catch (Exception failure) when (IsFailureToRun(failure))
        {
            log.Tell(events, volume, EventKinds.HookFailed, $"{what} cannot be run: {failure.Message}");
            return $"{what} cannot be run: {failure.Message}";
        }
    }

    private static bool IsFailureToRun(Exception failure) =>
        ExitCodes.Of(failure) is not null || failure is System.ComponentModel.Win32Exception;

    private Task<ChildResult> RunAsync(
        string step, string volume, string? device, string? nbd, string? guest, TimeSpan limit) =>
        ChildProcess.Piped(program!, step, volume)
            .WithEnvironment(
                ("QUBLK_DEVICE", device ?? ""), ("QUBLK_NBD", nbd ?? ""), ("QUBLK_VHOST_USER", guest ?? ""))
            .RunAsync(default, MaxSaid, limit, time, CancellationToken.None);
}
