namespace Ublk.ControlSim;

/// <summary>The commands and faults of volumes that an outside host uses.</summary>
internal static class NvmeVerbs
{
    public static Verb[] All { get; } =
    [
        new("attach nvme", 3, step => AttachAsync(step, step.Prefer(one => one.Attachment is null), false)),
        new("takeover nvme", 2, step => AttachAsync(step, step.Prefer(VolumeVerbs.IsUsed), takesOver: true)),
        new("break the host's link", 2, BreakLinkAsync),
    ];

    public static Fault[] Faults { get; } = [.. Enumerable.Repeat(new Fault("lose writes", LoseWrites), 6)];

    public static async Task PrepareAsync(Step step)
    {
        try
        {
            _ = await step.CallAsync(VolumeApi.DetachVolume.For(step.Name), new());
            await AttachAsync(step, step.Name, takesOver: false);
        }
        finally
        {
            step.World.Check<NvmeCheck>().ForgetRequests();
        }
    }

    private static Task AttachAsync(Step step, string volume, bool takesOver)
    {
        string host = step.Random.OneIn(5) ? "nqn.other" : "nqn.host";
        return step.ChangeAsync(
            VolumeApi.AttachVolume.For(volume),
            new() { Node = step.Node.Name, Nvme = host, NvmeSecret = "", TakesOver = takesOver },
            now => step.AttachmentOnNode(now)?.Nvme == host);
    }

    // It stays broken, so that the cluster has to act.
    private static Task BreakLinkAsync(Step step)
    {
        step.Cluster.HostOf(step.Volume.Attachment?.Node ?? step.Node.Id).IsOutOfReach = true;
        return Task.CompletedTask;
    }

    private static Action? LoseWrites(ModelDisk disk)
    {
        foreach (ModelReplica replica in disk.Replicas)
        {
            disk.Host.Cluster.Truths[replica.Name.Volume].HasLostUnflushed = true;
        }

        return null;
    }
}
