using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>Makes the results of scheduled backups known.</summary>
internal static class BackupRecords
{
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(2);

    /// <summary>Repeats a command until it is answered. Without it, the work would be due again.</summary>
    public static Task<CommandAnswer> InsistAsync(
        this IClusterMetadata metadata, ClusterCommand command, TimeProvider time,
        CancellationToken ending) =>
        new Retry(s_pause, time).CallAsync(
            () => metadata.ExecuteAsync(command, ending), failure => failure is MetadataException, ending);

    /// <param name="before">The schedule before its run.</param>
    /// <param name="remark">Continues the event of a success.</param>
    public static ControlNote NoteOfRun(ScheduledBackup before, BackupResultRecord result, string? remark)
    {
        string volume = before.Volume.Name;
        string what = $"the scheduled backup of volume {volume} to {result.Repository}";
        if (result.Problem is not { } problem)
        {
            return before.History is { LastFailure: not null } or { LastRun.Problem: not null }
                ? new(EventKinds.BackupResumed, volume, $"{what} has succeeded again{remark}")
                : new(EventKinds.BackupDone, volume, $"{what} is done{remark}");
        }

        var next = DateTimeOffset.FromUnixTimeMilliseconds(
            BackupTimetable.NextRunMs(before.Schedule, result, before.History.FailedRuns + 1));
        return new(
            EventKinds.BackupFailed, volume, $"{what} has failed, and runs again at {next:u}: {problem}");
    }

    public static ControlNote NoteOfTrial(ScheduledBackup before, BackupResultRecord result)
    {
        string volume = before.Volume.Name;
        string what = $"the trial restore of volume {volume} from {result.Repository}";
        if (result.Problem is { } problem)
        {
            return new(EventKinds.TrialFailed, volume, $"{what} has failed: {problem}");
        }

        return before.History.LastTrial?.Problem is null
            ? new(EventKinds.TrialPassed, volume, $"{what} has passed")
            : new(EventKinds.TrialRecovered, volume, $"{what} has passed again");
    }
}
