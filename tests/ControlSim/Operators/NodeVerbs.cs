using Ublk.ControlPlane.Identity;

namespace Ublk.ControlSim;

/// <summary>The commands for nodes, disks and jobs.</summary>
internal static class NodeVerbs
{
    private static readonly string s_token = new JoinToken
    {
        Cluster = new(1), Id = new('1', 16), Secret = new('1', 64), Authority = new('1', 64),
        Addresses = ["a1.example:7450"],
    }.ToString();

    public static Verb[] All { get; } =
    [
        new("cordon", 1, step => step.CallAsync(NodeApi.CordonNode.For(step.Node.Name))),
        new("uncordon", 1, step => step.CallAsync(NodeApi.UncordonNode.For(
            step.Random.Pick(step.State.Nodes.Where(node => node.IsMember && !node.TakesData)).Name))),
        new("set domain", 1, step =>
            step.CallAsync(NodeApi.ChangeNode.For(step.Node.Name), new($"rack{step.Random.Next(2)}"))),
        new("drain", 3, DrainAsync),
        new("maintain", 2, MaintainAsync),
        new("balance", 1, async step => await step.AwaitAsync(await step.CallAsync(NodeApi.BalanceNodes))),
        new("clean", 1, step => step.CallAsync(NodeApi.CleanNode.For(step.Node.Name), new())),
        new("overcommit", 1, step => step.CallAsync(ClusterApi.ChangeCluster, new(step.Random.Next(1, 4)))),
        new("join", 1, step => JoinAsync(step, replaces: null)),
        new("join --replaces", 2, ReplaceAsync),
        new("disk add", 2, step => AddDiskAsync(step, step.Random.Pick(step.Daemon.Host.Disks))),
        new("disk add, adopting", 3, AdoptAsync),
        new("disk add, moving", 1, MoveDiskAsync),
        new("two losses", 1, LoseTwoAsync),
        new("disk drain", 3, DrainDiskAsync),
    ];

    public static async Task JoinAsync(Step step, string? replaces, bool? withoutDisks = null)
    {
        var host = new Host(step.Cluster, replaces ?? $"{step.Cluster.Name}{step.Cluster.Hosts.Count + 1}");
        host.Start();
        _ = await host.Daemon!.CallAsync(
            NodeApi.BeginNode,
            new()
            {
                Name = host.Name, Address = host.Address, Token = s_token, Replaces = replaces,
                WithoutDisks = withoutDisks,
            });
    }

    private static async Task ReplaceAsync(Step step)
    {
        Host host = step.Cluster.Hosts.Find(one => one.IsLost && one.IsMember) ??
            step.Cluster.HostOf(step.Node.Id);
        await Fault.Named("lose node").RunAsync(host.Disks[0], lastsMs: 0);
        await step.World.Time.DelayAsync(step.Random.Next(15_000));
        await JoinAsync(
            step, step.Random.Pick(step.Cluster.Hosts.Where(one => one.IsLost && one.IsMember)).Name,
            withoutDisks: step.Random.OneIn(2) ? true : null);
    }

    // The disk comes at once, during the rebuild of its replicas, or after it.
    private static async Task AdoptAsync(Step step)
    {
        ModelDisk disk = UsedAddedDisk(step);
        disk.OutlivesHost = true;
        await Fault.Named("lose node").RunAsync(disk, lastsMs: 0);
        disk.OutlivesHost = disk.Host.IsLost;
        await step.World.Time.DelayAsync(step.Random.Next(step.Random.Pick([1000, 15_000])));
        await JoinAsync(step, disk.Host.Name);
        if (step.Random.OneIn(2))
        {
            await MountElsewhereAsync(disk);
        }

        await AddAgainAsync(step, disk);
    }

    private static async Task MoveDiskAsync(Step step)
    {
        ModelDisk disk = UsedAddedDisk(step);
        await MountElsewhereAsync(disk);
        await AddAgainAsync(step, disk);
    }

    private static ModelDisk UsedAddedDisk(Step step) => step.Random.Pick(step.Cluster.Hosts
        .Select(host => host.Disks[1])
        .Where(disk => disk is { IsLost: false, Replicas.Count: > 0 }));

    private static Task MountElsewhereAsync(ModelDisk disk) => new Fault("mount elsewhere", _ =>
    {
        disk.FolderNode ??= disk.Host.Id;
        disk.Path = "/mnt" + disk.Path;
        return null;
    }).RunAsync(disk, lastsMs: 0);

    private static async Task AddAgainAsync(Step step, ModelDisk disk)
    {
        await step.World.Time.DelayAsync(step.Random.Next(step.Random.Pick([1000, 20_000])));
        Task added = AddDiskAsync(step, disk);
        if (step.Random.OneIn(4))
        {
            await step.World.Time.DelayAsync(step.Random.Next(1000));
            await Fault.Kill.RunAsync(disk, lastsMs: 500);
        }

        await added;
    }

    // Only a wide volume outlives two losses, after which its two rebuilds compete.
    private static async Task LoseTwoAsync(Step step)
    {
        for (int nodes = step.State.Nodes.Count(node => node.TakesReplicas); nodes < 5; nodes++)
        {
            await JoinAsync(step, replaces: null);
        }

        VolumeView wide = await step.CallAsync(
            VolumeApi.CreateVolume,
            new() { Name = VolumeVerbs.FreeName(step), SizeBytes = 4 * Block.Bytes, Replicas = 5 });
        step.Volume = step.Random.Pick(step.State.Volumes.Where(one => one.Id == wide.Id));
        ModelDisk[] disks = [.. step.Volume.Replicas.Select(step.Cluster.DiskOf)];
        await AddDiskAsync(step, disks[1].Host.Disks[1]);
        await Fault.Named("lose node").RunAsync(disks[0], lastsMs: 0);
        await step.World.Time.DelayAsync(step.Random.Next(5000));
        await Fault.Named("lose disk").RunAsync(disks[1], lastsMs: 0);
    }

    private static async Task DrainAsync(Step step)
    {
        uint node = step.Node.Id;

        // A node that another operator has uncordoned meanwhile may get new replicas.
        await step.ChangeNodeAsync(NodeApi.DrainNode.For(step.Node.Name), new(), state => IsEmpty(
            state, one => one.Node == node &&
                (state.Node(node)?.Standing == NodeStanding.Draining || WasThere(step, one))));

        // The model of the log always has three voters.
        if (step.Cluster.Hosts.Count(host => host is { IsMember: true, IsLost: false }) > 4 ||
            step.Cluster.HostOf(node).IsLost)
        {
            await step.AchieveAsync(
                NodeApi.RemoveNode.For(step.Node.Name), Nothing.Value,
                state => state.Node(node)?.Name != step.Node.Name);
        }
    }

    private static async Task MaintainAsync(Step step)
    {
        await step.ChangeNodeAsync(
            NodeApi.MaintainNode.For(step.Node.Name), new(),
            state =>
                !state.Volumes.Any(one => VolumeVerbs.IsUsed(one) && one.Attachment!.Node == step.Node.Id));
        await step.World.Time.DelayAsync(100);
        await Fault.Stop.RunAsync(step.Cluster.HostOf(step.Node.Id).Disks[0], step.Random.Next(20_000));
        _ = await step.CallAsync(NodeApi.EndMaintenance.For(step.Node.Name));
    }

    public static async Task AddDiskAsync(Step step, ModelDisk disk)
    {
        step.Daemon = step.Random.Pick(step.Cluster.Daemons.Where(one => one.Host == disk.Host));
        uint node = disk.Host.Id;
        await step.AchieveAsync(
            DiskApi.AddDisk, new() { Path = disk.Path, Class = step.Random.Pick(["fast", null]) },
            state => state.Node(node)?.Disk(disk.Name) is { IsDraining: false, AwaitsAdoption: false });
    }

    private static async Task DrainDiskAsync(Step step)
    {
        ModelDisk disk = step.Cluster.DiskOf(step.Random.Pick(step.Volume.Replicas));
        step.Node = step.State.Node(disk.Host.Id)!;
        string node = step.Node.Name;
        await step.ChangeNodeAsync(
            DiskApi.DrainDisk.For(node, disk.Name), new(),
            state => IsEmpty(state, one => one.IsOn(disk.Host.Id, disk.Name) &&
                (state.Node(one.Node)?.Disk(disk.Name) is { IsDraining: true } || WasThere(step, one))));
        _ = await step.CallAsync(DiskApi.RemoveDisk.For(node, disk.Name));
    }

    private static bool WasThere(Step step, ReplicaRecord replica) =>
        !IsEmpty(step.States.First(), one => one.Incarnation == replica.Incarnation);

    private static bool IsEmpty(ClusterState state, Func<ReplicaRecord, bool> isThere) =>
        !state.Volumes.Any(
            volume => volume.Standing != VolumeStanding.Deleting && volume.Replicas.Any(isThere));
}
