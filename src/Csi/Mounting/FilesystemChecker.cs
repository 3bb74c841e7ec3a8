using Grpc.Core;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Uring.Native;

namespace Ublk.Csi.Mounting;

/// <summary>
/// Decides whether a filesystem may be mounted. It makes the repairs that can lose nothing by itself, and the
/// others on an operator's order. The kubelet turns each refusal into an event of the pod.
/// </summary>
internal sealed class FilesystemChecker(
    AdminClient daemon, SystemPrograms programs, ILogger log, TimeProvider time)
{
    private const string Repair = "yes", DiscardLog = "discard-log";

    // Exit codes of e2fsck, and of xfs_repair.
    private const int Corrected = 1, Uncorrected = 4, DirtyLog = 2;

    // Each failure replaces a pod. With so many in an hour, the next pod waits instead.
    private const int MaxFailures = 3, HourSeconds = 3600;

    /// <summary>The times in the label of failures that still count.</summary>
    public static long[] RecentFailures(string? label, long nowSeconds) =>
    [
        .. (label ?? "").Split('-').Select(word => long.TryParse(word, null, out long at) ? at : 0)
            .Where(at => Math.Abs(nowSeconds - at) < HourSeconds).TakeLast(MaxFailures),
    ];

    /// <summary>What an operator can do about a filesystem that may be damaged.</summary>
    public static string AdviceFor(string volume, string order = Repair) =>
        $"a repair may drop damaged files, so run 'qublk snapshot create {volume}' first, and then " +
        $"'qublk volume label {volume} {DriverNames.RepairLabel}={order}'";

    public Task<VolumeView> NoteFailureAsync(VolumeView volume, CancellationToken ended)
    {
        long now = time.GetUtcNow().ToUnixTimeSeconds();
        IEnumerable<long> all = RecentFailures(volume.Label(DriverNames.FailuresLabel), now).Append(now);
        return daemon.LabelAsync(volume.Name, DriverNames.FailuresLabel, string.Join('-', all), null, ended);
    }

    /// <param name="path">Where it may mount the filesystem for a moment.</param>
    public async Task CheckAsync(
        VolumeView volume, string device, string path, VolumeUse use, CancellationToken ended)
    {
        if (IsMounted(device))
        {
            return;
        }

        long now = time.GetUtcNow().ToUnixTimeSeconds();
        if (volume.Label(DriverNames.RepairLabel) is { } order)
        {
            await TakeOrderAsync(volume.Name, order, ended);
            await RepairAsync(volume.Name, device, path, use, order);
        }
        else if (RecentFailures(volume.Label(DriverNames.FailuresLabel), now).Length >= MaxFailures)
        {
            throw Refusal(volume.Name,
                $"has failed {MaxFailures} times within an hour, and is not mounted until that hour is " +
                $"over or it is repaired; {AdviceFor(volume.Name)}");
        }
        else if (use.Filesystem == VolumeUse.Ext4 &&
            !use.MountFlags.Any(flags => flags.Split(',').Contains("ro")))
        {
            await PreenAsync(volume.Name, device);
        }
    }

    // It may be mounted only in an old pod, where the plugin does not see it.
    private static bool IsMounted(string device)
    {
        int result = FileHandle.TryOpen(device, FileAccess.Read, OpenOptions.Exclusive, out FileHandle? held);
        held?.Dispose();
        return result == -Errno.EBUSY;
    }

    private static RpcException Refusal(string volume, string problem) =>
        CsiErrors.Fail(StatusCode.FailedPrecondition, $"the filesystem of volume {volume} {problem}");

    private static string WordsOf(ChildResult result) => string.Join(' ', result.LastLines(4));

    // This reads the whole filesystem only if the kernel has recorded an error. If e2fsck cannot judge it,
    // the mount decides, as in Kubernetes' mount-utils. Exit code 12 is such a case: it also stands for
    // features that are too new for this e2fsck.
    private async Task PreenAsync(string volume, string device)
    {
        ChildResult result = await programs.TryAsync(["e2fsck", "-p", device]);
        if (result.ExitCode == Uncorrected)
        {
            throw Refusal(volume, $"needs a repair; {AdviceFor(volume)}. e2fsck says: {WordsOf(result)}");
        }

        if (result.ExitCode != 0)
        {
            string outcome = result.ExitCode == Corrected ? "has corrected" : "could not check";
            log.Failed($"e2fsck {outcome} the filesystem of volume {volume}", WordsOf(result));
        }
    }

    // The label goes first, so that one order never causes two repairs.
    private async Task TakeOrderAsync(string volume, string order, CancellationToken ended)
    {
        if (order is not (Repair or DiscardLog))
        {
            throw Refusal(volume,
                $"is not mounted, because its label {DriverNames.RepairLabel} is neither {Repair} nor " +
                $"{DiscardLog}; to remove it: qublk volume label {volume} {DriverNames.RepairLabel}-");
        }

        _ = await daemon.LabelAsync(volume, DriverNames.FailuresLabel, "", expected: null, ended);
        _ = await daemon.LabelAsync(volume, DriverNames.RepairLabel, "", expected: order, ended);
    }

    private async Task RepairAsync(string volume, string device, string path, VolumeUse use, string order)
    {
        bool isXfs = use.Filesystem == VolumeUse.Xfs;
        string[] command = ["e2fsck", "-f", "-y", device];
        if (isXfs)
        {
            // Only the kernel can replay the log.
            _ = await programs.TryAsync(["mount", "-t", VolumeUse.Xfs, "-o", "nouuid", device, path]);
            await Mount.RemoveEverywhereAsync(path, programs);
            command = order == DiscardLog ? ["xfs_repair", "-L", device] : ["xfs_repair", device];
        }

        ChildResult result = await programs.TryAsync(command);
        log.Said($"{command[0]} has run on volume {volume}: {string.Join(' ', result.LastLines(40))}");
        if (isXfs && result.ExitCode == DirtyLog)
        {
            throw Refusal(volume,
                "can be repaired only without its log, which has the latest changes; " +
                AdviceFor(volume, DiscardLog));
        }

        if (result.ExitCode > (isXfs ? 0 : Corrected))
        {
            throw Refusal(volume,
                "could not be repaired; if the volume was unavailable or memory was short, order the " +
                $"repair again, and otherwise restore a backup. {command[0]} says: {WordsOf(result)}");
        }
    }
}
