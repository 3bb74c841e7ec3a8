using System.Collections.Concurrent;

namespace Ublk.Uring;

/// <summary>
/// Counts the requests that all loops have in a block device's queue. The kernel makes a thread wait if it
/// submits a file operation to a full queue. Any thread.
/// </summary>
internal sealed class RequestBudget
{
    // The queue of a SATA disk, for filesystems that name no device.
    private const int UsualRequests = 64;

    // The kernel splits long transfers, and few devices take less than this at once.
    private const int BytesPerRequest = 128 << 10;

    private static readonly ConcurrentDictionary<string, RequestBudget> s_devices =
        new(StringComparer.Ordinal);

    private int _limit;
    private int _used;
    private int _syncs;

    /// <summary>Whether one of the requests is a sync.</summary>
    public bool IsSyncing => Volatile.Read(ref _syncs) > 0;

    /// <summary>The budget of the device that a path names, or that holds its filesystem. Blocks.</summary>
    public static RequestBudget Of(string path)
    {
        string device = PathStatus.BlockDeviceAt(path) ?? PathStatus.DeviceOf(path) ?? "";
        RequestBudget budget = s_devices.GetOrAdd(device, _ => new());

        // The rest is left to the filesystem itself and to other programs.
        budget._limit = QueueLengthOf($"/sys/dev/block/{device}") * 3 / 4;
        return budget;
    }

    /// <summary>Counts a transfer, and returns whether the device's queue has space for it.</summary>
    public bool Add(DiskDemand demand) => Count(demand, 1) <= _limit;

    public void Remove(DiskDemand demand) => _ = Count(demand, -1);

    private int Count(DiskDemand demand, int sign)
    {
        if (demand.IsSync)
        {
            _ = Interlocked.Add(ref _syncs, sign);
        }

        return Interlocked.Add(ref _used, sign * (1 + demand.LengthBytes / BytesPerRequest));
    }

    // A partition uses the queue of its disk. LVM, LUKS and RAID use those of the devices below them.
    private static int QueueLengthOf(string link)
    {
        try
        {
            string node = Directory.ResolveLinkTarget(link, returnFinalTarget: true)?.FullName ?? link;
            string disk = File.Exists($"{node}/partition") ? Path.GetDirectoryName(node)! : node;
            if (Directory.GetDirectories($"{disk}/slaves") is [_, ..] lower)
            {
                return lower.Min(QueueLengthOf);
            }

            return int.TryParse(File.ReadAllText($"{disk}/queue/nr_requests"), out int length) && length > 0
                ? length : UsualRequests;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return UsualRequests;
        }
    }
}
