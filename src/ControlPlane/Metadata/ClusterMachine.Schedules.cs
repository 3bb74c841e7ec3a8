using Ublk.ControlPlane.Contracts;

namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for schedules, the results of backups, and the end of a filling.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, ScheduleSnapshots set) =>
        Find(state, set.Volume, out VolumeRecord volume) ??
        (ScheduleRules.ProblemOf(set.Schedule) is { } problem ? Change.Not(CommandStatus.Invalid, problem)
        : volume.SnapshotSchedule == set.Schedule ? Change.Nothing
        : To(state, volume with { SnapshotSchedule = set.Schedule }));

    private static Change Apply(ClusterState state, ScheduleBackups set)
    {
        if (Find(state, set.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        if (ScheduleRules.ProblemOf(set.Schedule) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        if (set.Schedule is { } schedule && state.Node(schedule.Node) is null)
        {
            return Change.Not(CommandStatus.NotFound, $"there is no node {schedule.Node}");
        }

        BackupResultRecord? run = volume.Backups?.LastRun;

        // On another node, the same path is another directory.
        bool isRunKept = run is { Problem: null } && run.Repository == set.Schedule?.Repository &&
            volume.BackupSchedule?.Node == set.Schedule?.Node;
        return volume.BackupSchedule == set.Schedule ? Change.Nothing : To(state, volume with
        {
            BackupSchedule = set.Schedule,
            Backups = volume.Backups is { } known
                ? known with { LastRun = isRunKept ? run : null, FailedRuns = 0 } : null,
        });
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

        BackupHistory known = volume.Backups ?? new BackupHistory();
        bool isGood = result.Problem is null;
        BackupHistory next = record.Work switch
        {
            BackupWork.Backup when isGood => known with { LastGood = result, LastFailure = null },
            BackupWork.Backup => known with { LastFailure = result },
            BackupWork.Trial => known with { LastTrial = result },

            // Not if it is sent again, or if the schedule was changed while it ran.
            BackupWork.Run when result != known.LastRun &&
                result.Repository == volume.BackupSchedule?.Repository => known with
                {
                    LastRun = result,
                    LastFailure = isGood ? known.LastFailure : result,
                    FailedRuns = isGood ? 0 : known.FailedRuns + 1,
                },
            _ => known,
        };
        return next == known ? Change.Nothing : To(state, volume with { Backups = next });
    }

    private static Change Apply(ClusterState state, EndFilling end) =>
        Find(state, end.Volume, end.Id, out VolumeRecord volume) ??
        (volume.Filling is null ? Change.Nothing
        : volume.Restore is not null ? Change.Not(CommandStatus.Refused, volume.Incompleteness!)
            : volume.Standing == VolumeStanding.Ready ? To(state, volume with { Filling = null })
        : Change.Not(CommandStatus.Refused, ClusterRules.NotReady(volume)));

    private static Change? Find(ClusterState state, string name, string id, out VolumeRecord volume) =>
        Find(state, name, out volume) ?? (volume.Id == id ? null : (Change?)Change.Not(
            CommandStatus.NotFound, $"volume {name} was deleted, and its name is another volume's now"));
}
