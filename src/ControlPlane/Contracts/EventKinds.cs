using System.Collections.Frozen;
using Microsoft.Extensions.Logging;

namespace Ublk.ControlPlane.Contracts;

/// <summary>What an event's kind says about it. Stored events have only the kind.</summary>
internal static class EventKinds
{
    // I/O has stopped, data may be wrong, or the cluster cannot help itself.
    private static readonly string[] s_critical =
    [
        "quorum-lost", "host-silent", "failover-waits", "resume-failed", "scrub-not-repaired",
        "replicas-differ",
        "loss-accepted", "metadata-no-leader", "disk-full", "drill-failed", "drill-stuck",
        "snapshot-lost", "host-fenced", "device-ended", "second-machine",
    ];

    // Less safe than configured, or something that was asked for has failed.
    private static readonly string[] s_warnings =
    [
        "node-silent", "daemon-died", "failover", "lost", "outdated", "replica-out-of-sync", "replica-failed",
        "replica-damaged", "scrub-repaired", "rebuild", "rebuild-waits", "disk-nearly-full",
        "certificate-not-renewed", "authority-not-renewed", "control-failed", "job-failed", "hook-failed",
        "detach-not-recorded", "volume-left", "drill-inconclusive", "audit-dropped", "notify-failed",
        "notify-skipped", "snapshot-dropped", "snapshot-unreadable",
        "snapshot-missed", "backup-failed", "backup-overdue", "backup-stranded", "trial-failed", "excluded",
        "node-duplicated", "disk-unwritable", "snapshot-damaged", "snapshot-not-copied", "backup-moved",
        "metadata-log-failed", "remote-access-expires",
        "released", "standby-failed", "standby-diverged", "standby-promoted", "volume-demoted",
        "link-broken", "metadata-resigned",
    ];

    private static readonly string[] s_notes =
    [
        "daemon-started", "daemon-stopped", "node-begun", "node-moved", "node-removed", "key-rotated",
        "orphan-removed", "request", "request-failed", "volume-created", "volume-deleted", "volume-moved",
        "volume-renamed", "disk-added", "disk-removed", "local-again", "shared", "unshared",
        "attached", "detached", "resumed", "configured", "hook", "scrubbed", "scrub-difference", "job-began",
        "job-done", "drill-refused", "drill-started", "drill-baseline", "drill-arming", "drill-armed",
        "drill-begun", "drill-proven", "drill-aborted", "drill-ended", "drill-undone", "drill-in-sync",
        "drill-verdict", "notify-test", "remote-call", "remote-refused", "snapshot-created",
        "snapshot-deleted", "snapshot-abandoned", "backup-done", "trial-passed", "snapshot-copied",
        "snapshot-adopted", "standby-created", "authority-rotated",
    ];

    // Notes that end a trouble, each with the trouble's kind.
    private static readonly Dictionary<string, string> s_endings = new(StringComparer.Ordinal)
    {
        ["node-heard"] = "node-silent",
        ["link-restored"] = "link-broken",
        ["taken-over"] = "failover",
        ["quorum-restored"] = "quorum-lost",
        ["host-back"] = "host-silent",
        ["metadata-has-leader"] = "metadata-no-leader",
        ["metadata-log-recovered"] = "metadata-log-failed",
        ["replica-in-sync"] = "replica-out-of-sync",
        ["replica-recovered"] = "replica-failed",
        ["disk-not-full"] = "disk-full",
        ["disk-writable"] = "disk-unwritable",
        ["disk-has-room"] = "disk-nearly-full",
        ["certificate-renewed"] = "certificate-not-renewed",
        ["authority-renewed"] = "authority-not-renewed",
        ["notify-resumed"] = "notify-failed",
        ["snapshot-resumed"] = "snapshot-missed",
        ["backup-resumed"] = "backup-failed",
        ["backup-current"] = "backup-overdue",
        ["backup-rescheduled"] = "backup-stranded",
        ["trial-recovered"] = "trial-failed",
        ["standby-resumed"] = "standby-failed",
        ["regrouped"] = "excluded",
    };

    private static readonly string[] s_nodePrefixes =
    [
        "node-", "daemon-", "key-", "orphan-", "metadata-", "disk-", "certificate-", "authority-", "audit-",
        "notify-", "remote-", "link-", "snapshot-unreadable",
    ];

    /// <summary>Every kind that this release emits.</summary>
    public static FrozenDictionary<string, EventSeverity> All { get; } =
        s_critical.Select(kind => (Kind: kind, Severity: EventSeverity.Critical))
            .Concat(s_warnings.Select(kind => (Kind: kind, Severity: EventSeverity.Warning)))
            .Concat(s_notes.Concat(s_endings.Keys).Select(kind => (Kind: kind, Severity: EventSeverity.Note)))
            .ToFrozenDictionary(one => one.Kind, one => one.Severity, StringComparer.Ordinal);

    /// <summary>A kind that only a newer release knows is a warning, so that nobody misses it.</summary>
    public static EventSeverity SeverityOf(string kind) => All.GetValueOrDefault(kind, EventSeverity.Warning);

    /// <summary>The level at which an event is logged.</summary>
    public static LogLevel LogLevelOf(string kind) =>
        SeverityOf(kind) == EventSeverity.Note ? LogLevel.Information : LogLevel.Warning;

    /// <summary>The kind of trouble that an event ends; null for none.</summary>
    public static string? EndedBy(string kind) => s_endings.GetValueOrDefault(kind);

    /// <summary>The kind of event that ends a trouble; null for none.</summary>
    public static string? EndOf(string trouble) => s_endings.FirstOrDefault(one => one.Value == trouble).Key;

    /// <summary>Whether an event passes a filter. Who hears of a trouble also hears of its end.</summary>
    public static bool Reaches(string kind, EventSeverity least) =>
        SeverityOf(EndedBy(kind) ?? kind) >= least;

    /// <summary>Whether the subject is a node, which may have the same name as a volume.</summary>
    public static bool IsAboutNode(string kind) =>
        s_nodePrefixes.Any(prefix => kind.StartsWith(prefix, StringComparison.Ordinal));
}
