
namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for schedules, the results of backups, and the end of a filling.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, ScheduleSnapshots set)
    {
        if (Find(state, set.Volume, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        if (ScheduleRules.ProblemOf(set.Schedule) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        if (volume.SnapshotSchedule == set.Schedule)
        {
            return Change.Nothing;
        }

        return To(state, volume with { SnapshotSchedule = set.Schedule });
    }

    private static Change Apply(ClusterState state, ScheduleBackups set)
    {
        if ((Find(state, set.Volume, out VolumeRecord volume) ?? RefusalOf(state, set.Schedule, name: null))
            is { } refusal)
        {
            return refusal;
        }

        return volume.BackupSchedule == set.Schedule ? Change.Nothing : To(state, volume with
        {
            BackupSchedule = set.Schedule,
            Backups = volume.Backups?.After(volume.BackupSchedule, set.Schedule),
        });
    }

    private static Change Apply(ClusterState state, SetSchedule set)
    {
        ScheduleRecord? next = set.Schedule;
        ScheduleRecord? former = state.Schedules.FirstOrDefault(one => one.Is(set.Name, set.IsOfBackups));
        if (next is not null && (ScheduleRules.ProblemOf(next) ??
            (next.Is(set.Name, set.IsOfBackups) ? null : "invalid schedule")) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        if (former is null && (next is null || state.Schedules.Count >= ScheduleRecord.MaxCount))
        {
            return next is null
                ? Change.Not(CommandStatus.NotFound, ScheduleRules.Unknown(set.Name, set.IsOfBackups))
                : Change.Not(CommandStatus.Refused,
                    $"a cluster has at most {ScheduleRecord.MaxCount} named schedules");
        }

        return RefusalOf(state, next?.Backups, set.Name) ?? Change.To(state with
        {
            RecordedSchedules =
                [.. state.Schedules.Where(one => one != former).Append(next).OfType<ScheduleRecord>()
                .OrderBy(one => one.Name, StringComparer.Ordinal)],
            Volumes = [.. state.Volumes.Select(volume =>
                set.IsOfBackups && volume.NamedBackups?.GetValueOrDefault(set.Name) is { } history
                    ? WithHistory(
                        volume, set.Name, next is null ? null : history.After(former?.Backups, next.Backups))
                    : volume)],
        });
    }

    private static Change Apply(ClusterState state, MoveBackups move)
    {
        if (move.Former is null)
        {
            return Change.Not(CommandStatus.Invalid, "invalid schedule");
        }

        if (state.VolumeWithId(move.Owner) is { } volume && volume.BackupSchedule == move.Former)
        {
            return Apply(state, new ScheduleBackups(volume.Name, move.Former with { Node = move.Node }));
        }

        if (state.Schedules.FirstOrDefault(one => one.Backups == move.Former) is { } named)
        {
            return Apply(state, new SetSchedule(
                named.Name, IsOfBackups: true,
                named with { Backups = move.Former with { Node = move.Node } }));
        }

        return Change.Not(CommandStatus.Conflict, "the schedule has changed meanwhile");
    }

    private static Change? RefusalOf(ClusterState state, BackupScheduleRecord? schedule, string? name)
    {
        if (schedule is null)
        {
            return null;
        }

        if ((schedule.Name == name ? ScheduleRules.ProblemOf(schedule) : "invalid schedule") is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        if (state.Node(schedule.Node) is null)
        {
            return Change.Not(CommandStatus.NotFound, $"there is no node {schedule.Node}");
        }

        return null;
    }

    private static VolumeRecord WithHistory(VolumeRecord volume, string schedule, BackupHistory? history)
    {
        Dictionary<string, BackupHistory> all =
            volume.NamedBackups?.ToDictionary(StringComparer.Ordinal) ?? new(StringComparer.Ordinal);
        _ = all.Remove(schedule);
        _ = history is not null && all.TryAdd(schedule, history);
        return volume with { NamedBackups = all.Count > 0 ? all : null };
    }

    private static Change Apply(ClusterState state, RecordBackup record)
    {
        if (Find(state, record.Volume, record.Id, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        BackupResultRecord result = record.Result;
        if (ScheduleRules.ProblemOf(result) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        // The command that makes a backup knows its repository, but not the schedule that has begun it.
        BackupHistory known = volume.Backups ?? new BackupHistory();
        ScheduledBackup[] named = [.. volume.ScheduledBackups(state)
            .Where(one => one.Schedule.Name is { } name && (name == record.Schedule ||
                (record.Work is BackupWork.Backup or BackupWork.Check &&
                    one.Schedule.Repository == result.Repository)))];

        // A named schedule's successes must not hide that the volume's own one fails.
        bool isForeign = (record.Schedule is not null && record.Work == BackupWork.Run) ||
            (named.Length > 0 && record.Work != BackupWork.Check &&
                (volume.BackupSchedule?.Repository ?? result.Repository) != result.Repository);
        BackupHistory own = isForeign ? known : known.After(record.Work, result, volume.BackupSchedule);
        VolumeRecord next = named.Aggregate(
            own == known ? volume : volume with { Backups = own }, (changed, one) => WithHistory(
                changed, one.Schedule.Name!, one.History.After(record.Work, result, one.Schedule)));
        return ReferenceEquals(next, volume) ? Change.Nothing : To(state, next);
    }

    private static Change Apply(ClusterState state, EndFilling end)
    {
        if (Find(state, end.Volume, end.Id, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        if (volume.Filling is null)
        {
            return Change.Nothing;
        }

        if (volume.Restore is not null)
        {
            return Change.Not(CommandStatus.Refused, volume.Incompleteness!);
        }

        if (volume.Standing == VolumeStanding.Ready)
        {
            return To(state, volume with { Filling = null });
        }

        return Change.Not(CommandStatus.Refused, ClusterRules.NotReady(volume));
    }

    private static Change? Find(ClusterState state, string name, string id, out VolumeRecord volume) =>
        Find(state, name, out volume) ?? (volume.Id == id ? null : (Change?)Change.Not(
            CommandStatus.NotFound, $"volume {name} was deleted, and its name is another volume's now"));
}
