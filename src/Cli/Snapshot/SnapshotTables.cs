using Ublk.Cli.Backup;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Snapshot;

/// <summary>Prints snapshots and schedules as text.</summary>
internal static class SnapshotTables
{
    private const string NoBackup =
        "a snapshot is not a backup: it is lost with its volume; see 'qublk backup --help'";

    /// <summary>VOLUME@NAME.</summary>
    public static string NameOf(SnapshotView snapshot) => $"{snapshot.Volume}@{snapshot.Name}";

    /// <summary>The result of 'snapshot create'.</summary>
    public static void Taken(IReadOnlyList<SnapshotView> snapshots, bool isNew, Output output)
    {
        foreach (SnapshotView one in snapshots)
        {
            output.Say($"snapshot {NameOf(one)} is stored on {Places(one)}; it is {Consistency(one)}" +
                (isNew ? "" : $"; it exists already, since {one.TakenAt:u}"));
            if (one.Warning is { } warning)
            {
                output.Remark($"warning: {warning}");
            }

            if (one.State == SnapshotState.AtRisk)
            {
                output.Remark(
                    $"warning: snapshot {NameOf(one)} has fewer copies than the write quorum. The other " +
                    "replicas copy it when they are upgraded and in sync, and have space");
            }
        }
    }

    public static void List(SnapshotsView all, Output output)
    {
        if (all.Snapshots.Count == 0)
        {
            output.Say(all.Unanswered.Count > 0 ? "no snapshots on the nodes that answered"
                : "no snapshots; take one with 'qublk snapshot create VOLUME'");
        }
        else
        {
            output.Table(
                ["SNAPSHOT", "TAKEN", "NODE", "SIZE", "OWN SPACE", "CONSISTENCY", "KIND", "STATE"],
                all.Snapshots.Select(one => new[]
                {
                    NameOf(one), $"{one.TakenAt:u}", string.Join(',', NodesOf(one).DefaultIfEmpty("-")),
                    Sizes.Format(one.SizeBytes),
                    Sizes.Format(one.OwnBytes), ValueWords.Of(one.Consistency),
                    KindOf(one), StateOf(one) ?? "-",
                }));
            output.Remark(NoBackup);
        }

        foreach (string node in all.Unanswered)
        {
            output.Remark($"node {node} did not answer, so snapshots that only it knows of are not listed; " +
                "see 'qublk status'");
        }
    }

    public static void One(SnapshotView one, Output output)
    {
        output.Row("snapshot", NameOf(one));
        output.Row("taken", $"{one.TakenAt:u}, " + one switch
        {
            { IsScheduled: true } => "by a schedule; it expires only while that schedule applies",
            { ExpiresAt: { } at } => $"by a rollback; it expires at {at:u}, unless it is kept",
            _ => "by hand; it does not expire",
        });
        if (one.Group is { } group)
        {
            output.Row("group", string.Join(", ", group));
        }

        output.Row("consistency", Consistency(one));
        output.Row("node", string.Join(", ", one.Copies?.Select(
            copy => copy.Node + (copy.OwnBytes is null ? " (does not answer)" : "")).DefaultIfEmpty("none") ??
                [one.Node]));
        if (StateOf(one) is { } state)
        {
            output.Row("state", state);
        }

        output.Row("size", $"{Sizes.Format(one.SizeBytes)} ({one.SizeBytes} bytes)");
        output.Row("own space", $"{Sizes.Format(one.OwnBytes)}, " + (one.Method == SnapshotMethod.Reflink
            ? "a reflink: it shares unchanged blocks with the replica" : "a sparse copy"));
        output.Row("mark", one.Mark);
        if (one.Digest is { } digest)
        {
            output.Row("digest", digest);
        }
    }

    /// <summary>The rows of 'volume show' about snapshots and backups.</summary>
    public static void Protection(VolumeView volume, Output output)
    {
        if (volume.Snapshots is { } kept)
        {
            output.Row(
                "kept snapshots", $"{kept.Count}, which take {Sizes.Format(kept.OwnBytes)}; the newest " +
                $"is of {kept.NewestAt:u}" + (kept.AtRisk > 0 ? $"; {kept.AtRisk} at risk" : "") +
                (kept.Lost > 0 ? $"; {kept.Lost} lost" : ""));
        }

        if (volume.SnapshotSchedule is { } snapshots)
        {
            output.Row("snapshots", Describe(snapshots));
        }

        if (volume.BackupSchedule is { } backups)
        {
            output.Row("backups", Describe(backups));
        }

        foreach (NamedSchedule named in volume.Schedules ?? [])
        {
            output.Row("schedule", $"{named.Name}: {Describe(named)}" +
                (named.LastRun is { } run ? $"; last run {BackupTables.Describe(run)}" : ""));
        }

        ScheduleTables.Rows(volume, output);
        BackupTables.Rows(volume, output);
    }

    /// <summary>A snapshot schedule in one line.</summary>
    public static string Describe(SnapshotScheduleSettings schedule) => "keeps " +
        Counts((schedule.Hourly, "hourly"), (schedule.Daily, "daily"), (schedule.Weekly, "weekly"),
            (schedule.Monthly, "monthly"), (schedule.Yearly, "yearly"));

    /// <summary>What a named schedule does, in one line.</summary>
    public static string Describe(NamedSchedule schedule) =>
        schedule.Backups is { } backups ? Describe(backups) : Describe(schedule.Snapshots!);

    /// <summary>A backup schedule in one line.</summary>
    public static string Describe(BackupScheduleSettings schedule)
    {
        string kept = Counts((schedule.KeepLast, "newest"), (schedule.KeepHourly, "hourly"),
            (schedule.KeepDaily, "daily"), (schedule.KeepWeekly, "weekly"), (schedule.KeepMonthly, "monthly"),
            (schedule.KeepYearly, "yearly"));
        return (schedule.IsStranded is true ? "STOPPED, as its node has left; it ran " : "") +
            $"{When(schedule)}{(schedule.Freeze ? ", frozen," : "")} " +
            $"{(schedule.Node is { } node ? $"by node {node} " : "")}to {schedule.Repository}; " +
            $"keeps {(kept.Length == 0 ? "all" : kept)}" +
            (schedule.LimitBytesPerSecond is { } limit ? $"; at most {Sizes.Format(limit)}/s" : "") +
            (schedule.TrialRestore ? "; trial restore monthly" : "");
    }

    /// <summary>How often a backup schedule runs.</summary>
    public static string When(BackupScheduleSettings schedule) => schedule.Every switch
    {
        Period.Hour => $"hourly at minute {schedule.At[^2..]}",
        null or Period.Day => $"daily at {schedule.At} {schedule.TimeZone ?? "UTC"}",
        { } period => $"{ValueWords.Of(period)}ly at {schedule.At} {schedule.TimeZone ?? "UTC"}",
    };

    private static string Counts(params (int? Count, string Kind)[] counts) =>
        string.Join(", ", counts.Where(one => one.Count > 0).Select(one => $"{one.Count} {one.Kind}"));

    private static string Consistency(SnapshotView one) => one.Consistency == SnapshotConsistency.Frozen
        ? "consistent, as its filesystem was frozen" : "crash-consistent";

    private static string KindOf(SnapshotView one) => one switch
    {
        { IsScheduled: true } => "scheduled",
        { ExpiresAt: not null } => "undo",
        _ => "manual",
    };

    private static string? StateOf(SnapshotView one)
    {
        string? state = one.State is { } known ? ValueWords.Of(known) : null;
        string[] nodes = [.. one.Copies?.Where(copy => copy.IsDamaged == true).Select(at => at.Node) ?? []];
        return nodes.Length == 0 ? state : $"{state}, damaged on {Phrase.And(nodes)}";
    }

    private static string[] NodesOf(SnapshotView one) =>
        [.. one.Copies?.Select(copy => copy.Node).Distinct(StringComparer.Ordinal) ?? [one.Node]];

    private static string Places(SnapshotView one) =>
        NodesOf(one) switch
        {
            [] => "no node",
            [var only] => $"node {only}",
            var all => $"nodes {Phrase.And(all)}",
        };
}
