namespace Ublk.ControlSim;

/// <summary>What kubectl and an autoscaler do to Nodes.</summary>
internal static class DrainVerbs
{
    private const int RetryMs = 1000, TimeoutMs = 30_000;

    public static Verb[] All { get; } =
    [
        new("kubectl drain", 4, DrainAsync),
        new("kubectl drain of two Nodes", 3, step =>
            Task.WhenAll(DrainAsync(step), DrainAsync(new Step(step.Cluster, step.Random.Next())))),
        new("an autoscaler removes a Node", 2, RemoveAsync),
    ];

    private static async Task DrainAsync(Step step)
    {
        Host host = step.Cluster.HostOf(step.Node.Id);
        ModelKubernetes kubernetes = step.Cluster.Kubernetes;
        kubernetes.Cordon(host, leaves: false);
        try
        {
            await EvictAsync(step, host, () => kubernetes.TryEvict(host));

            // A drain does not tell whether its Node will return.
            Fault off = step.Random.OneIn(5) ? Fault.Named("lose node") : Fault.Stop;
            await step.World.Time.DelayAsync(step.Random.Next(8000));
            await off.RunCountedAsync(host.Disks[0], step.Random.Next(10_000));
        }
        finally
        {
            kubernetes.Uncordon(host);
        }
    }

    private static async Task RemoveAsync(Step step)
    {
        // The model of the log does not go from three voters to one.
        bool isLarge = step.Cluster.Hosts.Count(one => one is { IsMember: true, IsLost: false }) > 3;
        Host host = step.Random.Pick(step.Cluster.Hosts.Where(one => one.IsMember && isLarge));
        step.Cluster.Kubernetes.Cordon(host, leaves: true);
        try
        {
            await EvictAsync(step, host, () => !host.IsMember);
        }
        finally
        {
            step.Cluster.Kubernetes.Uncordon(host);
        }
    }

    // The pods end after a while, and their volumes are detached.
    private static async Task EvictAsync(Step step, Host host, Func<bool> isDone)
    {
        for (int waitedMs = 0; !isDone(); waitedMs += RetryMs)
        {
            if (waitedMs > TimeoutMs)
            {
                throw new CommandException(ExitCode.TimedOut, $"the drain of {host.Name} has not passed");
            }

            await step.World.Time.DelayAsync(RetryMs);
            foreach (VolumeRecord volume in step.State.Volumes.Where(
                one => one.AttachmentOn(host.Id) is { IsTemporary: false } && step.Random.OneIn(4)))
            {
                _ = await new Step(step.Cluster, step.Random.Next()).TryAsync(
                    pod => pod.CallAsync(VolumeApi.DetachVolume.For(volume.Name), new()));
            }
        }
    }
}
