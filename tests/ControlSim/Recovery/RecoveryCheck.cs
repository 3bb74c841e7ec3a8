namespace Ublk.ControlSim;

/// <summary>
/// After a recovery of the metadata, the cluster overwrites no volume until an operator resumes that work,
/// and either of the operator's decisions ends the pause.
/// </summary>
internal sealed class RecoveryCheck(World world) : Check
{
    // Longer than the planner and a standby wait before they begin work again.
    private const int QuietMs = 15_000;

    // The IDs of the volumes that a round or a restore must not write.
    private readonly HashSet<string> _guarded = new(StringComparer.Ordinal);

    /// <summary>
    /// How many of the last commits a recovery may lose while the other checks go on. They could not follow a
    /// log that forgets replicas, snapshots or contents.
    /// </summary>
    public int Forgettable { get; private set; }

    /// <summary>The metadata is about to be recovered with this state.</summary>
    public void GuardRestoresIn(ClusterState old) =>
        _guarded.UnionWith(old.Volumes.Where(one => one.Restore is not null).Select(one => one.Id));

    /// <summary>
    /// Ends a history with metadata from a time when a volume was still a standby, or being restored,
    /// although it was written since.
    /// </summary>
    public async Task ForgetMuchAsync(Step step)
    {
        (Cluster cluster, ClusterState now) = (step.Cluster, step.State);
        Host survivor = step.Random.Pick(RecoveryVerbs.SurvivorsIn(cluster));
        (ClusterState old, VolumeRecord volume) = step.Random.Pick(
            from state in cluster.States
            where HasSameReplicas(state, now)
            from one in state.Volumes
            where one.MayBeOverwritten() &&
                now.VolumeWithId(one.Id) is { Unavailability: null, Role: SiteRole.Primary }
            select (state, one));
        await WriteAsync(step, now.VolumeWithId(volume.Id)!);

        // Without a recovery only the replicas can tell, and the model of a resumed writer does not ask them.
        bool isOnlyRestored = volume.Attachment is null && step.Random.OneIn(3);
        _ = world.Checks.RemoveAll(
            other => other is not (MetadataCheck or NvmeCheck or FailoverCheck or RecoveryCheck));
        _ = _guarded.Add(volume.Id);
        cluster.Recover(survivor, old, isOnlyRestored);
        cluster.Start();
        await world.Time.DelayAsync(QuietMs);
        if (cluster.State.VolumeWithId(volume.Id) is { IsPaused: true })
        {
            await ResolveAsync(new Step(cluster, step.Random.Next()) { Volume = volume });
        }
    }

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        Forgettable = command is BeginJob or EndJobStep or AttachVolume or DetachVolume or ReleaseVolume or
            FailOverVolumes or ConfirmConfiguration or SetPolicies or ChangeVolume { Standing: null }
            ? Forgettable + 1 : 0;

        // After '--keep', the operator may begin another rollback, or keep a replica that has half of one.
        _guarded.ExceptWith(command switch
        {
            ResolveVolumes { Keeps: false } resumed => resumed.Volumes.Select(one => one.Id),
            BeginRollback or AcceptLoss { Unfinished: not null } => cluster.State.Volumes
                .Where(one => one.Restore != before.VolumeWithId(one.Id)?.Restore).Select(one => one.Id),
            _ => [],
        });
    }

    public override void OnWritten(ModelAttachment attachment)
    {
        if (!attachment.HasFrontend && _guarded.Contains(attachment.Id))
        {
            world.Fail("newer data overwritten", $"{attachment.Name} is written for work that was stopped");
        }
    }

    // The cluster leaves a volume alone whose writer it has forgotten. The manual says to attach it, and
    // 'explain' says to roll it back if it has only a part of a snapshot.
    public override Task RemedyAsync(Step step) => Task.WhenAll(
        from volume in step.State.Volumes
        where volume is { Attachment: null, Standing: VolumeStanding.Ready } &&
            volume is { Unavailability: null } or { Restore.Problem: not null, IsPaused: false } &&
            volume.Replicas.Any(one => step.Cluster.Find(volume, one)?.Position.Epoch > volume.Epoch)
        let own = new Step(step.Cluster, step.Random.Next()) { Volume = volume }
        select volume.Unavailability is null ? VolumeVerbs.AttachAsync(own, volume.Name, takesOver: false)
            : own.TryAsync(RollBackAsync));

    private static Task RollBackAsync(Step step) => step.CallAsync(
        SnapshotApi.RollBack,
        new([$"{step.Name}@{step.Random.Pick(step.Volume.Snapshots).Name}"]) { SkipsUndo = true });

    // The model cannot accept the loss of a forgotten change of replicas.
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
        bool resumes = step.Random.OneIn(2);
        _ = await step.CallAsync(VolumeApi.ResolveVolume.For(step.Name), new(resumes));
        await world.Time.DelayAsync(QuietMs);
        VolumeRecord now = step.State.VolumeWithId(step.Volume.Id)!;
        if (now.IsPaused || (!resumes && now.Unavailability is not null))
        {
            world.Fail("pause never ends", $"{now.Unavailability}");
        }
    }
}
