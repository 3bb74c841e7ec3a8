namespace Ublk.ControlSim;

/// <summary>
/// A round overwrites nothing that no snapshot keeps, a point is one moment and as young as it is said to be,
/// a planned switch loses nothing, and a standby follows again after the faults.
/// </summary>
internal sealed class StandbyCheck(World world) : Check
{
    // All by the IDs of volumes.
    private readonly Dictionary<string, long> _flushedAtMs = new(StringComparer.Ordinal);
    private readonly Dictionary<(string Source, string? Successor), long> _demotedAtMs = [];
    private readonly Dictionary<string, string?> _lossOfPromotion = new(StringComparer.Ordinal);
    private readonly Dictionary<string, long> _receivedAtMs = new(StringComparer.Ordinal);
    private bool _hasClockStepped;
    private bool _maySourceDiffer;

    private ContentsCheck Contents => world.Check<ContentsCheck>();

    /// <summary>Whether a standby's rounds attach the volume again and again.</summary>
    public static bool IsInRounds(World world, VolumeRecord volume) => volume.Role == SiteRole.Standby ||
        world.Clusters.SelectMany(cluster => cluster.State.Standbys)
            .Any(standby => standby.Members.Any(member => member.Source == volume.Id));

    public void RequireNothingLost(Step step)
    {
        if (_lossOfPromotion.GetValueOrDefault(step.Volume.Id, "it was not promoted") is { } loss)
        {
            world.Fail("switch loses", $"the planned switch of {step.Name} claims success, but {loss}");
        }
    }

    public override void OnFlushed(ModelAttachment attachment) => _flushedAtMs[attachment.Id] = world.NowMs;

    public override void OnFault(Cluster cluster) =>
        _hasClockStepped |= cluster.Daemons.Any(daemon => daemon.Time.OffsetMs != 0);

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        StandbyRecord Former(string id) => before.Standbys.First(one => one.Id == id);
        NoteDemoted(before);
        switch (command)
        {
            case BeginStandby { Standby: var standby }:
                RequireKept(standby.VolumesIn(cluster.State).Where(one =>
                    one.Common is { } common && Contents.At(common.OwnMark) != Contents.Of(one.Id)));
                break;
            case BeginRound begin when Former(begin.Standby) is { IsReceiving: false } standby:
                RequireKept(standby.VolumesIn(cluster.State).Where(one => one.Common is not null));
                break;
            case ChangeStandby { Problem: { } problem }
                when problem.Contains("made writable again") && _demotedAtMs.Count == 0:
                world.Fail("never demoted", problem);
                break;
            case DemoteVolumes { IsDemoted: false }:
            case Configure grown
                when grown.Next.SizeBytes > before.Volume(grown.Volume)?.Configuration.SizeBytes:
                _maySourceDiffer = true;
                break;
            case ChangeStandby { Problem: { } problem }
                when problem.Contains("may have been written") && !_maySourceDiffer:
                world.Fail("switch given up", problem);
                break;
            case EndRound end:
                OnFault(cluster);
                _receivedAtMs[Former(end.Standby).Members[0].Volume] = world.NowMs;
                long ageMs = world.Time.GetUtcNow().ToUnixTimeMilliseconds() - end.Point.AtMs;
                if (!Contents.AreOfOneMoment(
                    [.. end.Common.Select(one => one.OtherMark)], _hasClockStepped ? 0 : world.NowMs - ageMs))
                {
                    world.Fail(
                        "point of no moment", $"the sources did not hold {end.Point.Name} at its time");
                }

                break;
            case PromoteStandby promote:
                NoteDemoted(cluster.Other.State);
                foreach (StandbyMember member in Former(promote.Standby).Members)
                {
                    _lossOfPromotion[member.Volume] =
                        LossOf(member, cluster.State.VolumeWithId(member.Volume)!);
                }

                break;
        }
    }

    // If a full disk has taken the snapshot of its own writes, a standby waits until that is deleted.
    public override async Task RemedyAsync(Step step)
    {
        foreach (VolumeRecord volume in step.State.Volumes)
        {
            if (volume.Snapshot(step.State.StandbyOf(volume.Id)?.Diverged ?? "") is { Copies: [] } lost)
            {
                _ = world.Check<SnapshotCheck>().Unwanted.Add(lost.Name);
                _ = await step.CallAsync(SnapshotApi.DeleteSnapshot.For(volume.Name, lost.Name));
            }

            // A switch waits for its standby's quorum, and explain says how to call it off.
            if (step.State.StandbyOf(volume.Id) is { IsSwitching: true } &&
                ProgressCheck.IsBeyondHelp(step.Cluster, volume))
            {
                _ = await step.CallAsync(StandbyApi.CancelSwitch.For(volume.Name));
            }
        }
    }

    public override IEnumerable<Failure> Unsettled(Cluster cluster) =>
        from standby in cluster.State.Standbys
        let receivedAtMs = _receivedAtMs.GetValueOrDefault(standby.Members[0].Volume)
        where standby.IsSwitching || (receivedAtMs <= world.Check<SnapshotCheck>().LastFaultMs &&
            standby.Members.All(member => CanFollow(cluster, member)))
        select new Failure(
            standby.IsSwitching ? "switch never ends" : "standby never follows", $"{standby.Trouble}");

    // A round waits until a write quorum keeps the last point, even if the volume can do with fewer. It
    // also needs room for that point, and a source that can be read and has no other successor.
    private static bool CanFollow(Cluster cluster, StandbyMember member) =>
        cluster.Other.State.VolumeWithId(member.Source)
            is { Standing: VolumeStanding.Ready, Unavailability: null } source &&
        (source.Successor ?? member.Volume) == member.Volume && cluster.SnapshotRoom.Bytes is null &&
        IsSound(cluster.Other, source) && cluster.State.VolumeWithId(member.Volume) is { } own &&
        IsSound(cluster, own) &&
        CopyCheck.GroupOf(cluster, own).Count(one => !one.Disk.IsLost) >= own.WholeGroup.WriteQuorum;

    // Rot needs a scrub, and perhaps an operator's choice.
    private static bool IsSound(Cluster cluster, VolumeRecord volume) =>
        volume.Damage is null && !ProgressCheck.IsBeyondHelp(cluster, volume) &&
        !CopyCheck.GroupOf(cluster, volume).Any(
            one => one.Damage is not null || one.Blocks.Any(block => block is { IsRotten: true }));

    private void NoteDemoted(ClusterState state)
    {
        foreach (VolumeRecord volume in state.Volumes.Where(one => one.Role == SiteRole.Demoted))
        {
            _demotedAtMs[(volume.Id, volume.Successor)] = world.NowMs;
        }
    }

    // No cluster can know the other's present, so it is enough that it was true after the last round's
    // writes.
    private string? LossOf(StandbyMember member, VolumeRecord volume)
    {
        long sinceMs = _flushedAtMs.GetValueOrDefault(volume.Id);
        if (volume.Common is not { } common || !Contents.AreOfOneMoment([common.OtherMark], sinceMs))
        {
            return "it lacks writes of its source";
        }

        long demotedAtMs = Math.Max(
            _demotedAtMs.GetValueOrDefault((member.Source, volume.Id)),
            _demotedAtMs.GetValueOrDefault((member.Source, null)));
        return demotedAtMs < sinceMs ? "its source is not demoted for it" : null;
    }

    private void RequireKept(IEnumerable<VolumeRecord> volumes)
    {
        foreach (VolumeRecord volume in volumes.Where(
            one => one.Snapshots.All(snapshot => Contents.At(snapshot.Mark) != Contents.Of(one.Id))))
        {
            world.Fail(
                "overwritten without a snapshot", $"nothing keeps {Contents.Of(volume.Id)} of {volume.Name}");
        }
    }
}
