using Ublk.Uring.Abi;

namespace Ublk.Uring;

/// <content>The disks that a loop uses, and the kernel's worker threads for them.</content>
public sealed partial class Loop
{
    private readonly Dictionary<RequestBudget, DiskQueue> _disks = [];
    private int? _workerLimit;

    internal DiskQueue QueueOf(RequestBudget disk) =>
        _disks.TryGetValue(disk, out DiskQueue? queue) ? queue : _disks[disk] = new DiskQueue(this, disk);

    /// <summary>Raises or lowers the limit of the workers for file operations.</summary>
    internal void AddWorkers(int count)
    {
        if ((_workerLimit ?? Ring.SetWorkerLimit(0)) is > 0 and int limit)
        {
            _workerLimit = limit + count;
            _ = Ring.SetWorkerLimit(limit + count);

            // The kernel starts a worker only when it gets new work.
            Append(Entries.Nop() with { Flags = EntryFlags.Async, UserData = NoOperation });
        }
    }
}
