using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// A volume that is renamed to another's former name has replaced it, as a restored copy does. So it gets
/// that one's schedules. The other keeps them too, because it may be in use under its new name.
/// </summary>
/// <param name="state">It lacks the renamed volume.</param>
internal sealed class NameSuccession(ClusterState state, VolumeRecord renamed)
{
    private readonly VolumeRecord[] _formers =
        [.. state.Volumes.Where(one => one.FormerName == renamed.Name).OrderByDescending(one => one.Version)];

    /// <summary>Why the volume cannot get them; null if it can.</summary>
    public string? Obstacle => state.Schedules.FirstOrDefault(one => IsInherited(one) && IsFullGroup(one))
        is { } full
        ? $"backup schedule {full.Name} cannot take volume {renamed.Name} too, because at most " +
            $"{ClusterRules.MaxGroupVolumes} are backed up at one moment; first set it with the new volumes"
        : null;

    /// <summary>The volume with its own schedules, and the labels by which others select it.</summary>
    public VolumeRecord Volume => renamed with
    {
        SnapshotSchedule = renamed.SnapshotSchedule ?? InheritedSnapshots(),
        BackupSchedule = renamed.BackupSchedule ?? InheritedBackups(),
        StoredPolicies =
            (renamed.Policies with { Labels = renamed.Policies.Labels ?? InheritedLabels() }).ToStore(),
    };

    /// <summary>The state whose named schedules list the volume.</summary>
    public ClusterState State => !state.Schedules.Any(IsInherited) ? state : state with
    {
        RecordedSchedules = [.. state.Schedules.Select(
            one => IsInherited(one) ? one with { Volumes = [.. one.Volumes, renamed.Id] } : one)],
    };

    private bool IsInherited(ScheduleRecord schedule) =>
        !schedule.Volumes.Contains(renamed.Id, StringComparer.Ordinal) &&
        !HasSnapshotsOf(schedule.Name) &&
        _formers.Any(former => schedule.Volumes.Contains(former.Id, StringComparer.Ordinal));

    private bool IsFullGroup(ScheduleRecord schedule) => schedule.Backups is not null &&
        schedule.Volumes.Count(id => state.VolumeWithId(id) is not null) == ClusterRules.MaxGroupVolumes;

    // A schedule takes over the snapshots that it has left, and might delete them.
    private bool HasSnapshotsOf(string schedule) =>
        renamed.Snapshots.Any(one => one.Rules?.Any(rule => rule.Schedule == schedule) == true);

    // Not those of a claim, and not if a schedule might take over what the volume has.
    private IReadOnlyDictionary<string, string>? InheritedLabels() =>
        renamed.Backups is not null || renamed.Snapshots.Any(one => one.IsScheduled) ? null
        : _formers.Select(one => one.Policies.Labels).FirstOrDefault(
            labels => labels?.Keys.Any(ClaimLabels.IsOfDriver) == false);

    private SnapshotScheduleRecord? InheritedSnapshots() => HasSnapshotsOf("") ? null
        : _formers.Select(one => one.SnapshotSchedule).FirstOrDefault(one => one is not null);

    // Its backups may be those of a cleared schedule, which counts would take over.
    private BackupScheduleRecord? InheritedBackups() =>
        _formers.Select(one => one.BackupSchedule).FirstOrDefault(one => one is not null) is { } schedule
            ? schedule with { Keep = renamed.Backups is null ? schedule.Keep : null } : null;
}
