using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Csi.Mounting;

/// <summary>
/// Gives the unused space of this node's filesystems back, one volume at a time. The time of the last trim
/// is a label of the volume, because pods and nodes may live for less than the interval.
/// </summary>
internal sealed class FilesystemTrimmer(
    AdminClient daemon, VolumeStager stager, CallGate gate, ILogger log, TimeProvider time)
{
    // A pod that ends waits for at most one piece, and a snapshot is dropped if a discard takes it too long.
    private const long PieceBytes = 1L << 30;

    private const long LongestPauseSeconds = 3600;

    private readonly SystemPrograms _programs = new(time);
    private readonly FailureLog _failures = new(log, "a trim has failed");

    public static bool IsDue(VolumeView volume, long nowSeconds, long intervalSeconds) =>
        volume.Health == "healthy" &&
        (!long.TryParse(volume.Label(DriverNames.TrimmedLabel), null, out long last) ||
            Math.Abs(nowSeconds - last) >= intervalSeconds);

    /// <param name="intervalSeconds">0 for never.</param>
    public async Task RunAsync(long intervalSeconds, CancellationToken ending)
    {
        TimeSpan pause = intervalSeconds == 0
            ? Timeout.InfiniteTimeSpan : TimeSpan.FromSeconds(Math.Min(intervalSeconds, LongestPauseSeconds));
        while (true)
        {
            await Task.Delay(pause, time, ending);
            await TryAsync("the list of volumes", async () =>
            {
                long now = time.GetUtcNow().ToUnixTimeSeconds();
                foreach (VolumeView volume in (await daemon.CallAsync(VolumeApi.Volumes, ending))
                    .Where(one => IsDue(one, now, intervalSeconds) && stager.DeviceOf(one) is not null))
                {
                    await TryAsync($"volume {volume.Name}", () => TrimAsync(volume.Name, now, ending));
                }
            });
        }
    }

    private async Task TryAsync(string subject, Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception failure) when (CsiErrors.StatusOf(failure) is { } status)
        {
            _failures.Tell($"{subject}: {status.Detail}");
        }
    }

    // A trim that a call of the kubelet interrupts begins anew in the next round.
    private async Task TrimAsync(string name, long nowSeconds, CancellationToken ended)
    {
        (long offset, bool isLast) = (0, false);
        for (; !isLast; offset += PieceBytes)
        {
            if (!await gate.RunIfIdleAsync(name, TrimPieceAsync))
            {
                return;
            }
        }

        _ = await daemon.LabelAsync(name, DriverNames.TrimmedLabel, $"{nowSeconds}", expected: null, ended);
        log.Said($"volume {name} is trimmed");

        async Task<bool> TrimPieceAsync()
        {
            if (MountOf(await daemon.VolumeAsync(name, ended)) is not { Target: var path })
            {
                return false;
            }

            // This size leaves out the filesystem's own blocks, so the last piece is open-ended.
            isLast = offset + (2 * PieceBytes) > FilesystemUsage.Of(path).Bytes.Total;
            string[] length = isLast ? [] : [$"--length={PieceBytes}"];
            await _programs.RunAsync(["fstrim", $"--offset={offset}", .. length, path]);
            return true;
        }
    }

    private Mount? MountOf(VolumeView volume)
    {
        string? number = stager.DeviceOf(volume) is { } device ? PathStatus.BlockDeviceAt(device) : null;
        return Mount.All().FirstOrDefault(mount =>
            mount is { Root: "/", IsReadOnly: false } && mount.Device == number && mount.Works());
    }
}
