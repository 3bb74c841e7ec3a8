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
    private const long LongestPauseSeconds = 3600;

    private static readonly TimeSpan s_cutPause = TimeSpan.FromMinutes(1);

    private readonly SystemPrograms _programs = new(time);
    private readonly FailureLog _failures = new(log, "a trim has failed");

    // Where the trims go on that have met a cut in this round, by the volume's ID.
    private Dictionary<string, TrimPiece> _paused = [];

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
            await Task.Delay(_paused.Count > 0 && s_cutPause < pause ? s_cutPause : pause, time, ending);
            (Dictionary<string, TrimPiece> begun, _paused) = (_paused, []);
            await TryAsync("the list of volumes", async () =>
            {
                long now = time.GetUtcNow().ToUnixTimeSeconds();
                foreach (VolumeView volume in (await daemon.CallAsync(VolumeApi.Volumes, ending))
                    .Where(one => IsDue(one, now, intervalSeconds) && stager.DeviceOf(one) is not null))
                {
                    TrimPiece piece = begun.GetValueOrDefault(volume.Id, TrimPiece.First);
                    await TryAsync($"volume {volume.Name}", () => TrimAsync(volume.Name, piece, now, ending));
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
    private async Task TrimAsync(string name, TrimPiece piece, long nowSeconds, CancellationToken ended)
    {
        bool isLast = false;
        while (!isLast)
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
            VolumeView volume = await daemon.VolumeAsync(name, ended);
            if (MountOf(volume) is not { Target: var path })
            {
                return false;
            }

            // A cut must preserve what is discarded, and a backup fails if that takes too long.
            if (volume.HasCut == true)
            {
                _paused[volume.Id] = piece;
                return false;
            }

            isLast = piece.IsLast(FilesystemUsage.Of(path).Bytes.Total);
            string[] length = isLast ? [] : [$"--length={piece.LengthBytes}"];
            string output = await _programs.OutputOfAsync(
                ["fstrim", "--verbose", $"--offset={piece.OffsetBytes}", .. length, path]);
            piece = piece.Next(TrimPiece.TrimmedBytesIn(output));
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
