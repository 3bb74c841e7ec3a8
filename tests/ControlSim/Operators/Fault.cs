namespace Ublk.ControlSim;

/// <param name="Strike">Spoils a disk or its host, and returns what ends that; null if nothing does.</param>
internal sealed record Fault(string Name, Func<ModelDisk, Action?> Strike)
{
    public static Fault Kill { get; } = new("kill", disk =>
    {
        disk.Host.Kill();
        return disk.Host.Start;
    });

    public static Fault Stop { get; } = Kill with
    {
        Name = "stop", PrepareAsync = disk => disk.Host.Daemon?.StopAsync() ?? Task.CompletedTask,
    };

    /// <summary>Restarts a daemon with this release.</summary>
    public static Fault Upgrade { get; } = Stop with
    {
        Name = "upgrade",
        Strike = disk =>
        {
            disk.Host.Level = ClusterRules.Level;
            return Kill.Strike(disk);
        },
    };

    public static Fault Link { get; } = new("break a link", disk =>
    {
        Host other = PartnerOf(disk.Host);
        disk.Host.Unreached.Add(other);
        return () => disk.Host.Unreached.Remove(other);
    }) { Delays = true };

    public static Fault SlowLog { get; } =
        Switch("slow log", (disk, isOn) => disk.Host.Cluster.IsSlow = isOn) with { Delays = true };

    public static Fault FailedLog { get; } =
        Switch("fail a log", (disk, isOn) => disk.Host.HasFailedLog = isOn);

    public static Fault[] All { get; } =
    [
        Kill,
        Stop,
        new("freeze", disk =>
        {
            LocalTime? time = disk.Host.Daemon?.Time;
            time?.Freeze();
            return () => time?.Thaw();
        }) { Delays = true },
        Switch("cut off", (disk, isOn) =>
            disk.Host.IsCutOff = isOn || disk.Host.IsLost) with { Delays = true },
        Switch("lossy network", (disk, isOn) => disk.Host.IsLossy = isOn) with { Delays = true },
        Switch("unknown outcomes", (disk, isOn) => disk.Host.Cluster.IsDoubtful = isOn),
        new("pull disk", disk =>
        {
            disk.IsMounted = false;
            return () =>
            {
                disk.IsMounted = true;
                disk.Reopen();
            };
        }),
        new("reopen files", disk => disk.Reopen),
        Switch("hang disk", (disk, isOn) =>
            disk.HungSinceMs = isOn ? disk.HungSinceMs ?? WorldOf(disk).NowMs : null) with { Delays = true },
        Switch("fill disk", (disk, isOn) => disk.ForeignBytes =
            isOn ? ModelDisk.TotalBytes - disk.UsedBytes - (WorldOf(disk).Random.Next(3) * Block.Bytes) : 0),
        Switch("step clock", (disk, isOn) => disk.Host.Daemon?.Time.OffsetMs =
            isOn ? WorldOf(disk).Random.Pick([-3_600_000, -20_000, 20_000, 3_600_000]) : 0),
        new("rot", Rot),
        new("lose disk", disk =>
        {
            disk.IsLost |= LeavesACopy(disk.Host.Cluster, other => other == disk);
            return null;
        }),
        new("lose node", LoseNode),
    ];

    /// <summary>Whether it can make a node act on old news.</summary>
    public bool Delays { get; init; }

    /// <summary>What leads up to the strike.</summary>
    public Func<ModelDisk, Task> PrepareAsync { get; init; } = _ => Task.CompletedTask;

    public static Fault Named(string name) => All.Single(one => one.Name == name);

    /// <summary>For a profile in which some faults are to be more frequent than all others.</summary>
    public static Fault[] Mostly(params string[] names) =>
        [.. names.SelectMany(name => Enumerable.Repeat(Named(name), All.Length))];

    /// <summary>Mostly a disk that work depends on, or one of the leader or of a writer.</summary>
    public static ModelDisk TargetIn(Cluster cluster)
    {
        (ClusterState state, Random random) = (cluster.State, cluster.World.Random);
        JobStep[] steps = [.. state.Jobs.SelectMany(job => job.Steps)];
        ReplicaRecord[] replicas = [.. state.Volumes.SelectMany(volume => volume.Replicas)];
        IEnumerable<ModelDisk> aimed = random.Next(6) switch
        {
            0 => cluster.Leader?.Host.Disks ?? [],
            1 => cluster.Daemons.Where(one => one.Volumes.All.Count > 0).SelectMany(one => one.Storage.Disks),
            2 => [],
            _ => replicas.Where(
                one => steps.Any(step => step.Leaving == one || step.Incarnation == one.Incarnation))
                .Select(cluster.DiskOf),
        };
        return random.Pick(aimed.DefaultIfEmpty(
            random.Pick(replicas.Select(cluster.DiskOf).Append(cluster.Hosts[0].Disks[0]))));
    }

    /// <summary>Runs it for a verb. The wait until all is settled begins only after it.</summary>
    public async Task RunCountedAsync(ModelDisk target, int lastsMs)
    {
        WorldOf(target).Faults++;
        await RunAsync(target, lastsMs);
        WorldOf(target).Faults--;
    }

    public async Task RunAsync(ModelDisk target, int lastsMs)
    {
        (Cluster cluster, World world) = (target.Host.Cluster, WorldOf(target));
        await PrepareAsync(target);
        if (Delays)
        {
            world.ConfusedSinceMs = world.NowMs < world.ConfusedUntilMs ? world.ConfusedSinceMs : world.NowMs;
            world.ConfusedUntilMs = Math.Max(world.ConfusedUntilMs, world.NowMs + lastsMs + 5000);
        }

        Announce("begins");
        if (Strike(target) is { } end)
        {
            await world.Time.DelayAsync(lastsMs);
            Announce("ends");
            end();
        }

        void Announce(string what)
        {
            world.Trace?.Invoke($"FAULT {Name} {what} at {target}");
            world.Checks.ForEach(check => check.OnFault(cluster));
            world.Time.After(0, cluster.Stir);
        }
    }

    private static World WorldOf(ModelDisk disk) => disk.Host.Cluster.World;

    /// <summary>The other end of a link: mostly the leader, on whose links the most depends.</summary>
    public static Host PartnerOf(Host host)
    {
        (Cluster cluster, Random random) = (host.Cluster, host.Cluster.World.Random);
        Host other = cluster.Leader?.Host is { } leader && leader != host && !random.OneIn(3) ? leader
            : random.Pick(cluster.Hosts.Where(one => one != host && one.Id != 0));
        cluster.World.Trace?.Invoke($"  {host.Name} does not reach {other.Name}");
        return other;
    }

    public static Fault Switch(string name, Action<ModelDisk, bool> set) => new(name, disk =>
    {
        set(disk, true);
        return () => set(disk, false);
    });

    private static Action? Rot(ModelDisk disk)
    {
        if (disk.Replicas.SelectMany(one => one.Blocks).OfType<Block>().ToArray() is [_, ..] blocks)
        {
            WorldOf(disk).Random.Pick(blocks).IsRotten = true;
        }

        return null;
    }

    // The loss of a majority needs a recovery, which is a verb.
    private static Action? LoseNode(ModelDisk disk)
    {
        Cluster cluster = disk.Host.Cluster;
        if (cluster.Voters.Count(one => one != disk.Host && one.CanVoteAgain) >= 2 &&
            LeavesACopy(cluster, other => other.Host == disk.Host && !other.OutlivesHost))
        {
            disk.Host.Lose();
        }

        return null;
    }

    public static bool LeavesACopy(Cluster cluster, Func<ModelDisk, bool> isHit) => cluster.State.Volumes.All(
        volume => volume.Replicas.Any(one => volume.IsWanted(one.Id) &&
            cluster.Find(volume, one) is { IsWhole: true, Disk.IsLost: false } replica &&
            !isHit(replica.Disk)));
}
