namespace Ublk.ControlSim;

/// <summary>
/// Ends some histories with metadata from a time when a volume was still a standby, or being restored. Its
/// later writes must stay until an operator resumes that work, and either decision must end the pause.
/// </summary>
internal sealed class RecoveryCheck(Cluster cluster, VolumeRecord volume) : Check
{
    // Longer than the planner and a standby wait before they begin work again.
    private const int QuietMs = 15_000;

    private readonly World _world = cluster.World;
    private bool _isResumed;

    private VolumeRecord Now => cluster.State.VolumeWithId(volume.Id)!;

    /// <summary>Runs when all is settled. The other checks cannot follow a log that forgets.</summary>
    public static async Task PlayAsync(Step step)
    {
        (Cluster cluster, ClusterState now) = (step.Cluster, step.State);
        (ClusterState old, VolumeRecord volume) = step.Random.Pick(
            from state in cluster.States
            where HasSameReplicas(state, now) && !cluster.HasOlderNode
            from one in state.Volumes
            where one.MayBeOverwritten() &&
                now.VolumeWithId(one.Id) is { Unavailability: null, Role: SiteRole.Primary }
            select (state, one));
        await WriteAsync(step, now.VolumeWithId(volume.Id)!);

        // Without a recovery only the replicas can tell, and the model of a resumed writer does not ask them.
        bool isRecovered = volume.Attachment is not null || !step.Random.OneIn(3);
        var check = new RecoveryCheck(cluster, volume);
        _ = step.World.Checks.RemoveAll(other => other is not (MetadataCheck or NvmeCheck));
        step.World.Checks.Add(check);
        cluster.Forget(old, isRecovered ? ClusterRecovery.StopsOf(old) : []);
        await step.World.Time.DelayAsync(QuietMs);
        if (check.Now.IsPaused)
        {
            await check.ResolveAsync(new Step(cluster, step.Random.Next()));
        }
    }

    public override void OnWritten(ModelAttachment attachment)
    {
        if (attachment.Id == volume.Id && !attachment.HasFrontend && !_isResumed)
        {
            _world.Fail("newer data overwritten", $"{volume.Name} is written for work that had ended");
        }
    }

    // The model cannot lose a majority, or accept the loss of a forgotten change of replicas.
    private static bool HasSameReplicas(ClusterState old, ClusterState now) =>
        ReferenceEquals(old.Nodes, now.Nodes) && old.Volumes.All(one =>
            now.VolumeWithId(one.Id) is { } later && later.Name == one.Name &&
            later.Configuration == one.Configuration && later.Replicas.SequenceEqual(one.Replicas));

    private static async Task WriteAsync(Step step, VolumeRecord volume)
    {
        step.Volume = volume;
        _ = await step.CallAsync(VolumeApi.DetachVolume.For(volume.Name), new());
        await VolumeVerbs.AttachAsync(step, volume.Name, takesOver: false);
        ModelAttachment device = step.Random.Pick(step.Cluster.Daemons.SelectMany(one => one.Volumes.All)
            .Where(one => one.Id == volume.Id && one.IsServed));
        _ = await Task.WhenAny(
            device.WriteAsync(0, step.World.NextStamp()), step.World.Time.DelayAsync(1000));
        _ = await step.CallAsync(VolumeApi.DetachVolume.For(volume.Name), new());
    }

    private async Task ResolveAsync(Step step)
    {
        _isResumed = step.Random.OneIn(2);
        _ = await step.CallAsync(VolumeApi.ResolveVolume.For(volume.Name), new(_isResumed));
        await _world.Time.DelayAsync(QuietMs);
        if (Now.IsPaused || (!_isResumed && Now.Unavailability is not null))
        {
            _world.Fail("pause never ends", $"{Now.Unavailability}");
        }
    }
}
