using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Csi.Daemons;

/// <summary>
/// Keeps the daemon of a pod stopped, as 'systemctl stop' does on a host. Its files lie beside the daemon's
/// socket, so a hold outlasts the pod, but not a reboot.
/// </summary>
internal sealed class DaemonHold(string socket, TimeProvider time)
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_stopLimit = TimeSpan.FromMinutes(2);

    // The command makes the first. The supervisor has the second while it runs no daemon for that reason.
    private readonly string _asked = Path.Combine(Path.GetDirectoryName(socket)!, "stop-asked");
    private readonly string _granted = Path.Combine(Path.GetDirectoryName(socket)!, "stopped");

    public bool IsAsked => File.Exists(_asked);

    /// <summary>Returns when the daemon has ended.</summary>
    public async Task StopAsync(CancellationToken ended)
    {
        await File.WriteAllBytesAsync(_asked, [], ended);
        await UntilGrantedAsync(true, "the daemon has not stopped yet", ended);
    }

    /// <summary>Returns when the supervisor is about to start the daemon.</summary>
    public Task StartAsync(CancellationToken ended)
    {
        File.Delete(_asked);
        return UntilGrantedAsync(false, "the daemon has not been started yet", ended);
    }

    /// <summary>For the supervisor, before each start of the daemon.</summary>
    public async Task WaitWhileAskedAsync(CancellationToken ending)
    {
        while (IsAsked)
        {
            await File.WriteAllBytesAsync(_granted, [], ending);
            await Task.Delay(s_pause, time, ending);
        }

        File.Delete(_granted);
    }

    /// <summary>For the supervisor: true if a stop is asked for before the daemon has ended.</summary>
    public async Task<bool> IsAskedBeforeAsync(Task exited)
    {
        while (!exited.IsCompleted && !IsAsked)
        {
            _ = await Task.WhenAny(exited, Task.Delay(s_pause, time, CancellationToken.None));
        }

        return !exited.IsCompleted;
    }

    private async Task UntilGrantedAsync(bool isGranted, string problem, CancellationToken ended)
    {
        if (!await Polling.UntilAsync(
            () => File.Exists(_granted) == isGranted, s_pause, s_stopLimit, time, ended))
        {
            throw new CommandException(ExitCode.TimedOut, problem, "see the log of its pod");
        }
    }
}
