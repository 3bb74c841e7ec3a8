namespace Ublk.ControlSim;

/// <summary>What happens to the hosts of volumes, and what operators and schedulers do about it.</summary>
internal static class FailoverVerbs
{
    public static Verb[] All { get; } =
    [
        new("the host dies", 3, step => StrikeHostAsync(step, Fault.Kill, step.Random.Next(15_000))),
        new("the host restarts", 2, step => StrikeHostAsync(step, Fault.Stop, step.Random.Next(12_000))),
        new("the host is lost", 2, step => StrikeHostAsync(step, Fault.Named("lose node"), lastsMs: 0)),
        new("each host dies in turn", 2, FlapAsync),
        new("the heir is unfit", 3, SpoilHeirAsync),
        new("the operator is faster", 3, OvertakeAsync),
        new("node takeover", 3, TakeOverNodeAsync),
        new("the leader does not hear the host", 1, step => StrikeHostAsync(step, Fault.Link, 6000)),
        new("set failover", 1, step =>
            VolumeVerbs.SetAsync(step, new() { Failover = (FailoverPolicy)step.Random.Next(3) })),
    ];

    public static Fault[] Faults { get; } =
        [Fault.Link, Fault.Link, Fault.SlowLog, Fault.FailedLog, Fault.Named("unknown outcomes")];

    /// <summary>Lets most volumes fail over, attaches all, and may leave a node without the driver.</summary>
    public static async Task PrepareAsync(Step step)
    {
        foreach (VolumeRecord volume in step.State.Volumes)
        {
            var own = new Step(step.Cluster, step.Random.Next()) { Volume = volume };
            if (volume.Failover == FailoverPolicy.Manual && !step.Random.OneIn(3))
            {
                await VolumeVerbs.SetAsync(own, new() { Failover = FailoverPolicy.Auto });
            }

            if (volume.Attachment is null)
            {
                own.Node = step.Random.Pick(step.State.Nodes.Where(node => node.TakesData));
                await VolumeVerbs.AttachAsync(own, volume.Name, takesOver: false);
            }
        }

        if (step.Random.OneIn(3))
        {
            step.Random.Pick(step.Cluster.Hosts.Where(host => host.Daemon!.Volumes.All.Count == 0))
                .HasDevices = false;
        }

        await step.World.Time.DelayAsync(2000);
    }

    private static Host HostOf(Step step)
    {
        _ = step.Prefer(VolumeVerbs.IsUsed);
        return step.Cluster.HostOf(step.Volume.Attachment?.Node ?? step.Node.Id);
    }

    private static Task StrikeHostAsync(Step step, Fault fault, int lastsMs) =>
        fault.RunCountedAsync(HostOf(step).Disks[0], lastsMs);

    private static async Task FlapAsync(Step step)
    {
        string id = step.Volume.Id;
        for (int left = 3; left > 0 && step.State.VolumeWithId(id)?.Attachment is { } now; left--)
        {
            await Fault.Kill.RunCountedAsync(step.Cluster.HostOf(now.Node).Disks[0], 5000);
            await step.World.Time.DelayAsync(step.Random.Next(4000));
        }
    }

    // The nodes of the other replicas would be the first choice.
    private static async Task SpoilHeirAsync(Step step)
    {
        Host host = HostOf(step);
        Host heir = step.Random.Pick(
            step.Volume.Replicas.Select(one => step.Cluster.HostOf(one.Node)).Where(one => one != host));
        Task spoiled = step.Random.OneIn(2)
            ? Fault.Kill.RunCountedAsync(heir.Disks[0], 12_000)
            : step.CallAsync(NodeApi.CordonNode.For(heir.Name));
        await step.World.Time.DelayAsync(step.Random.Next(3000));
        await Task.WhenAll(spoiled, Fault.Kill.RunCountedAsync(host.Disks[0], 8000));
    }

    // The host is dead, or one node does not reach it, or it is well.
    private static async Task TakeOverNodeAsync(Step step)
    {
        Host host = HostOf(step);
        Task fault = step.Random.Pick([Fault.Kill, Fault.Kill, Fault.Kill, Fault.Link, Fault.SlowLog])
            .RunCountedAsync(host.Disks[0], 12_000);
        await step.World.Time.DelayAsync(step.Random.Next(1, 4000));
        await Task.WhenAll(fault, JudgeTakeoverAsync(step, host));
    }

    private static async Task JudgeTakeoverAsync(Step step, Host host)
    {
        (string name, long beganMs) = (step.State.Node(host.Id)!.Name, step.World.NowMs);
        TakeoverView done = await step.CallAsync(NodeApi.TakeOverNode.For(name), new());
        foreach (TakeoverPart part in done.Volumes.Where(one => one.To is not null))
        {
            _ = step.World.Reached.Add(FailoverCheck.TakenByOperator);
            if (!step.States.Any(state => state.Volume(part.Name)?.Attachment is { IsTemporary: false } now &&
                state.Node(now.Node)?.Name == part.To))
            {
                step.World.Fail("not taken over", $"{part.Name} has not gone to {part.To}");
            }

            if (!step.World.Check<FailoverCheck>().WasAway(host, beganMs))
            {
                step.World.Fail("taken from a live host", $"{name} has lost {part.Name} to an operator");
            }
        }
    }

    // The operator's command and the leader's decision are on their way at once.
    private static async Task OvertakeAsync(Step step)
    {
        Host host = HostOf(step);
        Task faults = Task.WhenAll(
            Fault.Kill.RunCountedAsync(host.Disks[0], 8000),
            Fault.SlowLog.RunCountedAsync(host.Disks[0], 6000));
        await step.World.Time.DelayAsync(step.Random.Next(500, 2000));
        await Task.WhenAll(faults, VolumeVerbs.AttachAsync(step, step.Name, takesOver: true));
    }
}
