using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for standbys, and for the volumes that they follow.</content>
internal static partial class ClusterMachine
{
    private static Change ApplyToStandby(ClusterState state, ClusterCommand command) => command switch
    {
        BeginStandby begin => Apply(state, begin),
        ChangeStandby standby => Apply(state, standby),
        BeginRound begin => Apply(state, begin),
        EndRound end => Apply(state, end),
        PromoteStandby promote => Apply(state, promote),
        AbandonStandby abandon => Apply(state, abandon),
        DemoteVolumes demote => Apply(state, demote),
        _ => Change.Not(CommandStatus.Invalid, "an unknown command"),
    };

    private static Change Apply(ClusterState state, BeginStandby begin)
    {
        if (begin.Standby is not { Members.Count: > 0, Access: not null, SourceCluster: not null } standby ||
            !ClusterRules.IsId(standby.Id) || begin.Common?.Count != standby.Members.Count ||
            standby.Members.Any(member => member is not { Source: not null, SourceName: not null }) ||
            StandbyRules.ProblemOf(standby.Policy) is not null)
        {
            return Change.Not(CommandStatus.Invalid, "invalid standby");
        }

        return state.Standbys.Any(one => one.Id == standby.Id) ? Change.Nothing
            : WithMembers(
                state, former: null, standby,
                (volume, _) => RefusalToFollow(volume),
                (volume, index) => volume with
                {
                    Role = SiteRole.Standby, Successor = null, Filling = null, Common = begin.Common[index],
                });
    }

    private static Change? RefusalToFollow(VolumeRecord volume)
    {
        if (volume.Attachment is { IsTemporary: false })
        {
            return StillAttached(volume);
        }

        if (volume is { Standing: VolumeStanding.Ready } and
            ({ Role: SiteRole.Demoted } or { Filling: StandbyRules.Filling }))
        {
            return null;
        }

        return Change.Not(CommandStatus.Refused, $"volume {volume.Name} has changed meanwhile");
    }

    private static Change Apply(ClusterState state, ChangeStandby change)
    {
        if (Find(state, change.Standby, change.Version, out StandbyRecord standby) is { } refusal)
        {
            return refusal;
        }

        if (StandbyRules.ProblemOf(change.Policy ?? standby.Policy) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        if (change.Switches && RefusalIfPaused(standby.VolumesIn(state)[0]) is { } paused)
        {
            return paused;
        }

        if (change.Switches && standby.Point is null)
        {
            return NoPoint(state, standby);
        }

        bool hasTrouble = change is { Trouble: not null } or { Problem: not null };
        StandbyRecord changed = !hasTrouble ? standby : standby with
        {
            StoredTrouble = change.Trouble,
            Problem = change.Problem is { } text ? ScheduleRules.Fitted(text) : null,
        };
        return Change.To(WithStandby(state, standby, changed with
        {
            Policy = change.Policy ?? standby.Policy,
            Access = change.Access ?? standby.Access,
            IsSwitching = !hasTrouble && (change.Switches || standby.IsSwitching),
        }));
    }

    // A round that has broken is finished whatever has become of the point: nothing else makes a new one.
    private static Change Apply(ClusterState state, BeginRound begin) =>
        Find(state, begin.Standby, begin.Version, out StandbyRecord standby) ??
        (standby is { IsReceiving: false, Point: { } point } && standby.VolumesIn(state).FirstOrDefault(
            volume => volume.Snapshot(point.Name)?.IsSafe(state, volume) != true) is { } bare
            ? Change.Not(CommandStatus.Refused,
                $"snapshot {bare.Name}@{point.Name} has too few copies, so the next round waits until a " +
                $"write quorum of replicas has one; see 'qublk snapshot list {bare.Name}'")
            : Change.To(WithStandby(state, standby, Keeping(standby, begin) with { IsReceiving = true })));

    private static StandbyRecord Keeping(StandbyRecord standby, BeginRound begin) =>
        !begin.KeepsPoint || standby.Point is not { } point ? standby
        : standby with { Diverged = point.Name, KeptPoints = [.. standby.KeptPoints ?? [], point.Name] };

    private static Change Apply(ClusterState state, EndRound end) =>
        Find(state, end.Standby, end.Version, out StandbyRecord standby) ??
        (!standby.IsReceiving || ClusterRules.ProblemOfName(end.Point?.Name) is not null ||
            end.Common?.Count != standby.Members.Count ? Change.Not(CommandStatus.Invalid, "invalid point")
        : WithMembers(
            state, standby,
            standby with { IsReceiving = false, Point = end.Point, StoredTrouble = null, Problem = null },
            (_, _) => null, (volume, index) => volume with { Common = end.Common[index] }));

    private static Change Apply(ClusterState state, PromoteStandby promote)
    {
        if (Find(state, promote.Standby, promote.Version, out StandbyRecord standby) is { } refusal)
        {
            return refusal;
        }

        if (RefusalIfPaused(standby.VolumesIn(state)[0]) is { } paused)
        {
            return paused;
        }

        IReadOnlyList<RestoreRecord> rollbacks = promote.Rollbacks ?? [];
        return standby.Point is null || (standby.IsReceiving && rollbacks.Count == 0)
            ? NoPoint(state, standby)
            : WithMembers(
                state, standby, next: null,
                (_, index) => rollbacks.Count == 0 ? null
                    : RefusalOf(state, rollbacks.ElementAtOrDefault(index)),
                (volume, index) => volume with
                {
                    Role = SiteRole.Primary,
                    Restore = rollbacks.ElementAtOrDefault(index),
                    Filling = promote.AbandonsEmpty && standby.HasNothingFor(volume)
                        ? StandbyRules.Filling : volume.Filling,
                });
    }

    private static Change Apply(ClusterState state, AbandonStandby abandon) =>
        Find(state, abandon.Standby, abandon.Version, out StandbyRecord standby) ?? WithMembers(
            state, standby, next: null,
            (volume, _) => volume.Policies.IsProtected
                ? Change.Not(CommandStatus.Refused, PolicyRules.Protected(volume.Name), Reasons.Protected)
                : RefusalToLose(state, source => source.Volume == volume.Id),
            (volume, _) =>
                volume with { Role = SiteRole.Primary, Filling = StandbyRules.Filling, Common = null });

    private static Change Apply(ClusterState state, DemoteVolumes demote) =>
        ApplyAll(state, demote.Volumes, (now, id) => FindById(now, id, out VolumeRecord volume) ??
            ChangeRole(now, volume, demote, id));

    private static Change ChangeRole(ClusterState state, VolumeRecord volume, DemoteVolumes demote, string id)
    {
        if (volume.Unavailability is { } why)
        {
            return Change.Not(CommandStatus.Refused, why);
        }

        if (!demote.IsDemoted)
        {
            return To(state, volume with { Role = SiteRole.Primary, Successor = null });
        }

        return Demote(state, volume, demote.SuccessorOf(id));
    }

    private static Change Demote(ClusterState state, VolumeRecord volume, string? successor)
    {
        if (volume.Attachment is { IsTemporary: false, IsReadOnly: false })
        {
            return StillAttached(volume);
        }

        if (volume.Role == SiteRole.Demoted && volume.Successor != successor)
        {
            return Change.Not(
                CommandStatus.Refused, StandbyRules.DemotedFor(volume.Name, volume.Successor),
                Reasons.Demoted);
        }

        return To(state, volume with { Role = SiteRole.Demoted, Successor = successor });
    }

    private static Change? RefusalToLosePoint(ClusterState state, VolumeRecord volume, SnapshotKey key) =>
        state.StandbyOf(volume.Id)?.Point is { } point &&
        volume.Readable(point.Name, state)?.Id == key.Snapshot
        ? Change.Not(CommandStatus.Refused,
            $"snapshot {volume.Name}@{point.Name} " + (point.IsFallback
                ? "is the only complete state of a standby, and stays until the standby has a recovery point"
                : "is the newest point of a standby, and stays until the standby has a newer one"))
        : null;

    private static Change NoPoint(ClusterState state, StandbyRecord standby) =>
        Change.Not(CommandStatus.Refused, StandbyRules.NoPoint(standby.VolumesIn(state)[0].Name));

    // Changes all of a standby's volumes and its record, or nothing.
    private static Change WithMembers(
        ClusterState state, StandbyRecord? former, StandbyRecord? next,
        Func<VolumeRecord, int, Change?> refusalOf, Func<VolumeRecord, int, VolumeRecord> change)
    {
        foreach ((int index, StandbyMember member) in (former ?? next)!.Members.Index())
        {
            if ((FindById(state, member.Volume, out VolumeRecord volume) ?? refusalOf(volume, index))
                is { } refusal)
            {
                return refusal;
            }

            state = To(state, change(volume, index)).State!;
        }

        return Change.To(WithStandby(state, former, next));
    }

    private static ClusterState WithStandby(ClusterState state, StandbyRecord? former, StandbyRecord? next) =>
        state with
        {
            RecordedStandbys = [.. state.Standbys.Where(one => one != former)
                .Concat(next is null ? [] : [next with { Version = state.Revision + 1 }])],
        };

    private static Change? Find(ClusterState state, string id, ulong version, out StandbyRecord standby)
    {
        standby = state.Standbys.FirstOrDefault(one => one.Id == id)!;
        return standby?.Version == version ? null
            : Change.Not(CommandStatus.Conflict, "the standby has changed meanwhile");
    }
}
