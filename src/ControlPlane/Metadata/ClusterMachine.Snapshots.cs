namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for snapshots, their copies, and the volumes that get their bytes.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, RecordSnapshots record) =>
        ApplyAll(state, record.Snapshots, (now, one) => Add(now, one, record));

    private static Change Add(ClusterState state, NewSnapshot added, RecordSnapshots record)
    {
        if (added.Snapshot is not { Copies.Count: > 0, Digest: not null, Mark: not null } snapshot ||
            !ClusterRules.IsId(snapshot.Id) || ClusterRules.ProblemOfSnapshotName(snapshot.Name) is not null)
        {
            return Change.Not(CommandStatus.Invalid, "invalid snapshot");
        }

        if (FindById(state, added.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        if (volume.AllSnapshots.FirstOrDefault(one => one.Id == snapshot.Id) is { } known)
        {
            return WithSnapshots(state, volume, volume.AllSnapshots.Select(
                one => one != known ? one : one with { Copies = [.. one.Copies.Union(snapshot.Copies)] }));
        }

        string title = $"{volume.Name}@{snapshot.Name}";
        if (record.IsAdoption)
        {
            return Added();
        }

        if (volume.Snapshot(snapshot.Name) is not null)
        {
            return Change.Not(CommandStatus.Exists, $"snapshot {title} exists already; choose another name");
        }

        int all = state.Volumes.Sum(
            one => record.IgnoresDeleted ? one.Snapshots.Count() : one.AllSnapshots.Count);
        if (volume.Snapshots.Count() >= SnapshotRecord.MaxOfVolume || all >= SnapshotRecord.MaxOfCluster)
        {
            return Change.Not(CommandStatus.Refused,
                $"snapshot {title} was not taken: a volume has at most {SnapshotRecord.MaxOfVolume} " +
                $"snapshots, and a cluster {SnapshotRecord.MaxOfCluster}; see 'qublk snapshot list'");
        }

        return Added();

        Change Added() => WithSnapshots(state, volume, volume.AllSnapshots.Append(snapshot));
    }

    private static Change Apply(ClusterState state, ReportCopies report)
    {
        if (report is not { Held: not null, Gone: not null })
        {
            return Change.Not(CommandStatus.Invalid, "invalid report");
        }

        return FindById(state, report.Owner, out VolumeRecord volume) ??
            WithSnapshots(state, volume, volume.AllSnapshots.Select(one => AsReported(one, report)));
    }

    private static SnapshotRecord AsReported(SnapshotRecord snapshot, ReportCopies report)
    {
        if (report.Gone.Contains(snapshot.Id, StringComparer.Ordinal))
        {
            return snapshot with { Copies = [.. snapshot.Copies.Except([report.Place])] };
        }

        if (report.Held.Contains(snapshot.Id, StringComparer.Ordinal))
        {
            return snapshot with { Copies = [.. snapshot.Copies.Union([report.Place])] };
        }

        return snapshot;
    }

    // A replica may be making a copy just now, so each one must confirm the deletion.
    private static Change Apply(ClusterState state, DeleteSnapshot delete) =>
        FindById(state, delete.Snapshot.Volume, out VolumeRecord volume) ??
        (delete.ExpiresAt is null ? null : RefusalUnlessExpires(state, delete.Snapshot, delete.ExpiresAt)) ??
        RefusalToLose(state, source => source == delete.Snapshot) ??
        RefusalToLosePoint(state, volume, delete.Snapshot) ??
        WithSnapshots(state, volume, volume.AllSnapshots.Select(one =>
            one.Id != delete.Snapshot.Snapshot || one.IsDeleted ? one : one with
            {
                IsDeleted = true,
                Copies = [.. one.Copies.Union(
                    volume.Replicas.ExceptBy(delete.Absent ?? [], at => at.Id).Select(CopyPlace.Of))],
            }));

    private static Change Apply(ClusterState state, ChangeExpiry change)
    {
        if (state.Snapshot(change.Snapshot) is not { } snapshot)
        {
            return Change.Not(CommandStatus.NotFound, "the snapshot was deleted meanwhile");
        }

        VolumeRecord volume = state.VolumeWithId(change.Snapshot.Volume)!;
        return (change.To is null ? null : RefusalUnlessExpires(state, change.Snapshot, change.From)) ??
            WithSnapshots(state, volume, volume.AllSnapshots.Select(
                one => one == snapshot ? one with { ExpiresAt = change.To } : one));
    }

    private static Change? RefusalUnlessExpires(ClusterState state, SnapshotKey key, DateTimeOffset? at) =>
        state.Snapshot(key)?.ExpiresAt == at
            ? null : Change.Not(CommandStatus.Refused, "the snapshot was kept or deleted meanwhile");

    private static Change Apply(ClusterState state, BeginRollback begin) =>
        ApplyAll(state, begin.Volumes, Begin);

    private static Change Begin(ClusterState state, Rollback rollback)
    {
        if (RefusalOf(state, rollback.Restore) is { } refusal)
        {
            return refusal;
        }

        VolumeRecord volume = state.VolumeWithId(rollback.Restore.Source.Volume)!;
        if (volume.Restore?.Id == rollback.Restore.Id)
        {
            return Change.Nothing;
        }

        if (volume.Filling is not null || volume.IsPaused)
        {
            return Change.Not(CommandStatus.Refused, volume.Incompleteness!);
        }

        if (volume.Role != SiteRole.Primary)
        {
            return Change.Not(CommandStatus.Refused,
                volume.Unavailability ?? StandbyRules.Demoted(volume.Name));
        }

        if (volume.Attachment is { IsTemporary: false })
        {
            return StillAttached(volume);
        }

        if (volume.Epoch >= rollback.UndoEpoch + ClusterRules.EpochsAtOnce)
        {
            return Change.Not(CommandStatus.Refused,
                $"volume {volume.Name} was attached after the snapshot that was to undo its rollback; " +
                "repeat the command");
        }

        return To(state, volume with
        {
            Restore = rollback.Restore with { Undo = rollback.Restore.Undo ?? volume.Restore?.Undo },
        });
    }

    private static Change Apply(ClusterState state, EndRestore end) =>
        state.Volumes.FirstOrDefault(one => one.Restore is { } now && now.Id == end.Restore) is not { } volume
        ? Change.Nothing
        : To(state, end.Problem is null ? volume with { Restore = null, Filling = null }
            : volume with { Restore = volume.Restore! with { Problem = ScheduleRules.Fitted(end.Problem) } });

    private static Change? RefusalOf(ClusterState state, RestoreRecord? restore)
    {
        if (restore is not { Title: not null } || !ClusterRules.IsId(restore.Id))
        {
            return Change.Not(CommandStatus.Invalid, "invalid restore");
        }

        bool isReady = state.VolumeWithId(restore.Source.Volume) is { Standing: VolumeStanding.Ready };
        if (restore is { IsOfBackup: true, Problem: not null })
        {
            return isReady ? null : Change.Not(CommandStatus.NotFound, "the volume was deleted meanwhile");
        }

        if (!isReady || state.Snapshot(restore.Source) is not { } snapshot)
        {
            return Change.Not(CommandStatus.NotFound, $"snapshot {restore.Title} was deleted meanwhile");
        }

        if (snapshot.CopiesIn(state).Any())
        {
            return null;
        }

        return Change.Not(CommandStatus.Refused, SnapshotCopies.Lost(restore.Title));
    }

    private static Change? RefusalToLose(
        ClusterState state, Func<SnapshotKey, bool> isLost, VolumeRecord? except = null) =>
        state.Volumes.FirstOrDefault(
            volume => volume != except && volume.Standing != VolumeStanding.Deleting &&
            volume.Restore is { Problem: null } restore && isLost(restore.Source)) is { } user
        ? Change.Not(CommandStatus.Refused,
            $"volume {user.Name} is getting the contents of snapshot {user.Restore!.Title}; wait for that " +
            "job, see 'qublk status'")
        : null;

    // A manual snapshot without copies stays, so that its loss is seen.
    private static Change WithSnapshots(
        ClusterState state, VolumeRecord volume, IEnumerable<SnapshotRecord> snapshots)
    {
        SnapshotRecord[] kept =
        [
            .. snapshots.Select(one => one with { Copies = [.. one.CopiesIn(state)] })
                .Where(one => one.Copies.Count > 0 || one is { IsDeleted: false, IsScheduled: false })
                .OrderBy(one => one.TakenAt),
        ];
        return To(state, volume with { StoredSnapshots = kept.Length > 0 ? kept : null });
    }

    private static Change ApplyAll<T>(
        ClusterState state, IReadOnlyList<T?>? parts, Func<ClusterState, T, Change> apply) where T : class
    {
        foreach (T? part in parts ?? [null])
        {
            Change change = part is null
                ? Change.Not(CommandStatus.Invalid, "a part of the command is missing")
                : apply(state, part);
            if (change.Status != CommandStatus.Done)
            {
                return change;
            }

            state = change.State ?? state;
        }

        return Change.To(state);
    }

    private static Change? FindById(ClusterState state, string id, out VolumeRecord volume)
    {
        volume = state.VolumeWithId(id)!;
        return volume is null ? Change.Not(CommandStatus.NotFound, "the volume was deleted meanwhile") : null;
    }
}
