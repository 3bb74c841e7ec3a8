namespace Ublk.ControlSim;

/// <summary>
/// Faults that matter to snapshots and restores, and that others would combine to only seldom.
/// </summary>
internal static class DataFaults
{
    private const long ReserveBytes = ModelDisk.TotalBytes / 8, MarginBytes = 4 << 20;

    public static Fault[] All { get; } =
    [
        new("crowd all disks", disk => Crowd(disk.Host.Cluster, leastBlocks: -3)),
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
            disk.IsPulled = true;
            disk.Host.Kill();
            disk.Host.Start();
            return () => disk.IsPulled = false;
        }),
        new("kill, then lose the other disks", disk =>
        {
            disk.Host.Kill();
            return () =>
            {
                foreach (ModelDisk other in disk.Host.Cluster.Hosts.Except([disk.Host])
                    .SelectMany(host => host.Disks).Where(one => one.Replicas.Count > 0))
                {
                    other.IsLost |= Fault.LeavesACopy(disk.Host.Cluster, one => one == other);
                }

                disk.Host.Start();
            };
        }),
    ];

    /// <summary>Sometimes leaves little space for what a command is about to write.</summary>
    public static void MayCrowd(Step step)
    {
        if (step.Random.OneIn(6))
        {
            Announce("begins");
            Action end = Crowd(step.Cluster, leastBlocks: 1);
            step.World.Time.After(10_000, () =>
            {
                Announce("ends");
                end();
            });
        }

        void Announce(string what)
        {
            step.World.Trace?.Invoke($"FAULT crowd all disks {what}");
            step.World.Checks.ForEach(check => check.OnFault(step.Cluster));
            step.Cluster.Stir();
        }
    }

    // Equal disks fill together: to where snapshots are dropped, or to where the daemon's writes are refused.
    private static Action Crowd(Cluster cluster, int leastBlocks)
    {
        Random random = cluster.World.Random;
        long freeBytes =
            ReserveBytes + (random.OneIn(3) ? MarginBytes : 0) + (random.Next(leastBlocks, 4) * Block.Bytes);
        List<ModelDisk> disks = [.. cluster.Hosts.SelectMany(host => host.Disks)];
        disks.ForEach(disk => disk.ForeignBytes = ModelDisk.TotalBytes - disk.UsedBytes - freeBytes);
        return () => disks.ForEach(disk => disk.ForeignBytes = 0);
    }
}
