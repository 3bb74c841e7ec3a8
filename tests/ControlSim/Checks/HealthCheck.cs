using Ublk.ControlPlane.Explain;

namespace Ublk.ControlSim;

/// <summary>Hosts read what they have written, and what 'volume explain' calls well is so.</summary>
internal sealed class HealthCheck(World world) : Check
{
    public override void OnServed(ModelAttachment attachment) =>
        world.Watch(attachment.SubmitAsync(writer => Read(attachment, writer, block: 0)));

    /// <summary>Lets the user of each device read a block, and write one.</summary>
    public void Use(Cluster cluster)
    {
        foreach (ModelAttachment device in cluster.Daemons.SelectMany(daemon => daemon.Volumes.All)
            .Where(one => one is { HasFrontend: true, IsServed: true }))
        {
            int Any(ModelWriter writer) => world.Random.Next((int)(writer.InForce.SizeBytes / Block.Bytes));
            world.Watch(device.SubmitAsync(writer => Read(device, writer, Any(writer)) &&
                (device.IsReadOnly || writer.TryWrite(Any(writer), world.NextStamp()))));
        }
    }

    public async Task<Explanation> ExplainAsync(Step step)
    {
        CopyCheck copies = world.Check<CopyCheck>();
        ModelReplica[] group = CopyCheck.GroupOf(step.Cluster, step.Volume);
        ModelReplica[] unsound = [.. group.Where(one => !copies.MaySeemSound(one))];
        bool wasDamaged = HasKnownDamage(group);
        Explanation told = await step.CallAsync(VolumeApi.ExplainVolume.For(step.Name));
        foreach (Finding finding in told.Findings)
        {
            world.Trace?.Invoke($"  {finding.Code}: {finding.Text} [{finding.Command}]");
        }

        // Another volume may have taken the name, and a fault may have delayed the reports.
        if (told.Volume.Id != step.Volume.Id || world.NowMs < world.ConfusedUntilMs)
        {
            return told;
        }

        bool isHealthy = told.Volume.Health == VolumeHealth.Healthy;
        if (unsound.FirstOrDefault(replica => !copies.MaySeemSound(replica) && told.Volume.Replicas.Any(
            one => one.Id == replica.Name.Replica && (one.IsWell() || (isHealthy && one.Decides))))
                is { } bad)
        {
            world.Fail("called well", $"{bad} of {step.Name} is called well, but is not");
        }

        if (told.Volume.Health is VolumeHealth.Healthy or VolumeHealth.Detached && wasDamaged &&
            HasKnownDamage(group))
        {
            world.Fail("damage forgotten", $"{step.Name} is {told.Volume.Health} despite a scrub's finding");
        }

        return told;
    }

    public override async Task FinishAsync(Step step)
    {
        foreach (VolumeRecord volume in step.State.Volumes)
        {
            step.Volume = volume;
            _ = await step.TryAsync(ExplainAsync);
        }
    }

    private static bool HasKnownDamage(ModelReplica[] group) => Enumerable.Range(0, Block.Most).Any(block =>
        group.Any(one => one.Blocks[block]?.FoundBy == one.Name.Volume) &&
        group.Any(one => one.Blocks[block] is { IsRotten: false }));

    // All blocks are compared, but only one is read in the way that notices rot.
    private bool Read(ModelAttachment attachment, ModelWriter writer, int block)
    {
        if (writer.SourceOf(block) is { } source &&
            !attachment.Daemon.Cluster.Truths[attachment.Id].IsIn(source))
        {
            world.Fail("write lost", $"{attachment.Name} is read from {source}, which lacks a write");
        }

        return true;
    }
}
