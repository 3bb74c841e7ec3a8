namespace Ublk.ControlSim;

/// <summary>
/// Faults that matter to snapshots and restores, and that others would combine to only seldom.
/// </summary>
internal static class DataFaults
{
    private const long ReserveBytes = ModelDisk.TotalBytes / 8, MarginBytes = 4 << 20;

    public static Fault[] All { get; } =
    [
        new("crowd all disks", disk => Crowd(disk.Host.Cluster, leastBytes: -3 * Block.Bytes)),
        new("rot a snapshot", disk =>
        {
            if (disk.Images.SelectMany(one => one.Blocks).OfType<Block>().ToArray() is [_, ..] blocks)
            {
                disk.Host.Cluster.World.Random.Pick(blocks).IsRotten = true;
            }

            return null;
        }),
        new("file errors", disk =>
        {
            disk.Host.Cluster.HasFileErrors = true;
            return () => disk.Host.Cluster.HasFileErrors = false;
        }),
        new("restart without a disk", disk =>
        {
            disk.IsMounted = false;
            disk.Host.Kill();
            disk.Host.Start();
            return () => disk.IsMounted = true;
        }),
    ];

    /// <summary>Sometimes spoils what a command is about to write.</summary>
    public static void MaySpoil(Step step, bool isOften = false)
    {
        switch (step.Random.Next(isOften ? 4 : 8))
        {
            case 0 or 1:
                var crowding = new Fault("crowd all disks", _ => Crowd(step.Cluster, leastBytes: 1));
                step.World.Watch(StrikeAsync(step, crowding, step.Cluster.Hosts[0].Disks[0]));
                break;
            case 2:
                step.World.Watch(StrandAsync(step));
                break;
        }
    }

    // A replica misses all but the first write, and is then the only one left.
    private static async Task StrandAsync(Step step)
    {
        Cluster cluster = step.Cluster;
        Task written = step.World.Check<ContentsCheck>().OwnWrite.Next;
        step.World.Faults++;
        _ = await Task.WhenAny(written, step.World.Time.DelayAsync(6000));
        await step.World.Time.DelayAsync(0);
        step.World.Faults--;
        ModelDisk[] disks = [.. cluster.State.Volumes.Where(one => one.Unavailability is not null)
            .SelectMany(one => one.Replicas).Select(cluster.DiskOf)];
        if (!written.IsCompleted || disks.Length < 2)
        {
            return;
        }

        var stranding = new Fault("pull disk, then lose the others", kept =>
        {
            kept.IsMounted = false;
            return () =>
            {
                kept.IsMounted = true;
                foreach (ModelDisk other in disks.Except([kept]))
                {
                    other.IsLost |= Fault.LeavesACopy(cluster, one => one == other);
                }
            };
        });
        await StrikeAsync(step, stranding, step.Random.Pick(disks));
    }

    private static Task StrikeAsync(Step step, Fault fault, ModelDisk disk) =>
        fault.RunCountedAsync(disk, step.Random.Next(4000, 12_000));

    // Equal disks fill together: to where snapshots are dropped, or to where the daemon's writes are refused.
    private static Action Crowd(Cluster cluster, int leastBytes)
    {
        Random random = cluster.World.Random;
        long freeBytes =
            ReserveBytes + (random.OneIn(3) ? MarginBytes : 0) + random.Next(leastBytes, 2 * Block.Bytes);
        List<ModelDisk> disks = [.. cluster.Hosts.SelectMany(host => host.Disks)];
        disks.ForEach(disk => disk.ForeignBytes = ModelDisk.TotalBytes - disk.UsedBytes - freeBytes);
        return () => disks.ForEach(disk => disk.ForeignBytes = 0);
    }
}
