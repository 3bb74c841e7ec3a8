using System.Text.Json.Serialization;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Contracts;

// A member with a default uses 'set': the generated reader always assigns 'init' members, and would overwrite
// the default if the JSON omits the member.

/// <summary>A replica as the cluster sees it.</summary>
internal sealed record ReplicaView
{
    /// <summary>Its number within the volume.</summary>
    public required uint Id { get; init; }

    /// <summary>Name of its node.</summary>
    public required string Node { get; init; }

    /// <summary>Whether it counts toward the quorum; false for a learner.</summary>
    public required bool Decides { get; init; }

    /// <summary>True if the volume goes on without it, and expects it back; else absent.</summary>
    public bool? IsExcluded { get; init; }

    /// <summary>
    /// closed, behind, resyncing or in-sync, as the writer sees it. In a detached volume, a usable replica is
    /// behind if it is stale, and otherwise open. Unknown if no node reports its stage.
    /// </summary>
    [JsonConverter(typeof(StageConverter<ReplicaStage>))]
    [JsonIgnore(Condition = JsonIgnoreCondition.Never)]
    public required ReplicaStage? Stage { get; init; }

    /// <summary>Number of 1 MiB regions that it is missing; null if unknown.</summary>
    public long? MissingRegions { get; init; }

    /// <summary>Recent resync rate in bytes per second; null if not resyncing or not yet known.</summary>
    public long? CopiedBytesPerSecond { get; init; }

    /// <summary>Seconds until the resync finishes at that rate; null if unknown.</summary>
    public long? SecondsLeft { get; init; }

    /// <summary>Why it is not in sync; null if it is in sync or the reason is unknown.</summary>
    public string? Problem { get; init; }

    /// <summary>The name of its disk; null for the node's data directory.</summary>
    public string? Disk { get; init; }

    /// <summary>Corruption found on its disk; null if there is none.</summary>
    public string? Damage { get; init; }

    /// <summary>The space that its image takes, with shared blocks; null if unknown.</summary>
    public long? AllocatedBytes { get; init; }

    /// <summary>Whether it is in sync or, in a detached volume, known to lack nothing.</summary>
    public bool IsWell() =>
        this is { Stage: ReplicaStage.InSync } or { Stage: ReplicaStage.Open, Problem: null };

    /// <summary>Whether its node answers, and it has every write.</summary>
    public bool IsWhole() => IsWell() && MissingRegions == 0;

    public bool IsSound() => IsWhole() && Damage is null;

    public bool IsOn(DiskView disk) => Node == disk.Node && (Disk ?? DiskRecord.FirstName) == disk.Name;

    /// <summary>Whether it votes, or will again when it is back.</summary>
    public bool IsWanted() => Decides || IsExcluded == true;
}

/// <summary>Where a volume is attached.</summary>
internal sealed record AttachmentView
{
    /// <summary>Name of the node.</summary>
    public required string Node { get; init; }

    /// <summary>The number of the last attempt to serve it.</summary>
    public required ulong Epoch { get; init; }

    /// <summary>
    /// The stage of its writer: claiming to starting are startup stages; ended and failed serve no I/O;
    /// unknown if the node does not answer.
    /// </summary>
    [JsonConverter(typeof(StageConverter<PrimaryStage>))]
    [JsonIgnore(Condition = JsonIgnoreCondition.Never)]
    public required PrimaryStage? Stage { get; init; }

    /// <summary>Path of the device; null for none.</summary>
    public string? Device { get; init; }

    /// <summary>
    /// The device's size, if the kernel could not grow it with the volume; otherwise null. The next attach
    /// makes a device of the volume's size.
    /// </summary>
    public long? DeviceSizeBytes { get; init; }

    /// <summary>The address for NBD clients; null for none.</summary>
    public string? Nbd { get; init; }

    /// <summary>The path of the vhost-user socket; null for none.</summary>
    public string? VhostUser { get; init; }

    /// <summary>Its export over NVMe/TCP; null for none.</summary>
    public NvmeView? Nvme { get; init; }

    /// <summary>Why it is not served; null when it is.</summary>
    public string? Problem { get; init; }

    /// <summary>The frontends that were asked for, whether they run or not; none for a job's.</summary>
    public AttachRequest? Requested { get; init; }

    /// <summary>When its writer acknowledges a write now; absent if its node does not tell.</summary>
    public Acknowledgement? Acknowledges { get; init; }

    /// <summary>What its writer does now without a quorum; absent if its node does not tell.</summary>
    public QuorumLossPolicy? OnQuorumLoss { get; init; }
}

/// <summary>That the cluster has detached a volume from a silent node.</summary>
/// <param name="Node">Name of that node.</param>
/// <param name="At">When it did.</param>
internal sealed record ReleaseView(string Node, DateTimeOffset At);

/// <summary>A volume as the cluster sees it.</summary>
internal sealed record VolumeView : PolicySettings
{
    /// <summary>Its name.</summary>
    public required string Name { get; init; }

    /// <summary>The volume ID, 32 hexadecimal digits.</summary>
    public required string Id { get; init; }

    /// <summary>Size in bytes.</summary>
    public required long SizeBytes { get; init; }

    /// <summary>Logical block size in bytes.</summary>
    public required int BlockBytes { get; init; }

    /// <summary>Whether every read is verified, so that none is zero-copy.</summary>
    public required bool HasChecksums { get; init; }

    /// <summary>When a write is acknowledged, as it is set; its attachment tells what holds now.</summary>
    public required Acknowledgement Acknowledges { get; init; }

    /// <summary>What happens while fewer than W replicas are available, as it is set.</summary>
    public required QuorumLossPolicy OnQuorumLoss { get; init; }

    /// <summary>How the volume moves if its attached node fails.</summary>
    public required FailoverPolicy Failover { get; init; }

    /// <summary>Whether it may go on without absent replicas.</summary>
    public DegradePolicy? Degrade { get; init; }

    /// <summary>True if it excludes no replica until all have been in sync together; else absent.</summary>
    public bool? IsLatched { get; init; }

    /// <summary>Whether it is being created, ready, or being deleted.</summary>
    public required VolumeStanding Standing { get; init; }

    /// <summary>The write quorum W.</summary>
    public required int WriteQuorum { get; init; }

    /// <summary>The write quorum once the excluded replicas are back; absent if none is excluded.</summary>
    public int? WantedQuorum { get; init; }

    /// <summary>Number of the newest configuration.</summary>
    public required ulong Configuration { get; init; }

    /// <summary>Whether a configuration change, such as of membership, is in progress.</summary>
    public required bool IsChanging { get; init; }

    /// <summary>
    /// healthy, degraded, suspended, detached, creating, deleting or unknown: the most severe that applies.
    /// </summary>
    public required string Health { get; init; }

    /// <summary>
    /// The effect of losing one more replica: goes-on, goes-on-slower, stands-still or loses-data; null while
    /// the volume is not served.
    /// </summary>
    public string? NextLoss { get; init; }

    /// <summary>
    /// Human-readable summary of missing data, the time to resync, and the risk until then; null if all
    /// replicas are in sync or the volume is not served.
    /// </summary>
    public string? Outlook { get; init; }

    /// <summary>Its replicas, including those that do not count toward the quorum.</summary>
    public required IReadOnlyList<ReplicaView> Replicas { get; init; }

    /// <summary>Null while the volume is detached.</summary>
    public AttachmentView? Attachment { get; init; }

    /// <summary>The service that it belongs to; absent for none.</summary>
    public string? Service { get; init; }

    /// <summary>Its last release from a silent node, until that node has its device again.</summary>
    public ReleaseView? Released { get; init; }

    /// <summary>Null unless two nodes share the volume; the attachment is then that of the writer.</summary>
    public SharingView? Sharing { get; init; }

    /// <summary>The source from which it is being filled; null once it can be used.</summary>
    public string? Filling { get; init; }

    /// <summary>The source that it was created from; null if it began empty, or that is unknown.</summary>
    public string? Origin { get; init; }

    /// <summary>The mark of its first contents. Only in the answer that ends its filling.</summary>
    public string? FilledMark { get; init; }

    /// <summary>True if it waits for an operator after a recovery of the metadata; else absent.</summary>
    public bool? IsPaused { get; init; }

    /// <summary>How much of its source its writer has written; null if that is unknown.</summary>
    public long? FilledBytes { get; init; }

    /// <summary>Its unfinished rollback, or the job that clones it; null for none.</summary>
    public RestoreView? Restore { get; init; }

    /// <summary>The standby that it belongs to; null for an ordinary volume.</summary>
    public StandbyView? Standby { get; init; }

    /// <summary>True if it is read-only, because its standby was to take its place; else absent.</summary>
    public bool? IsDemoted { get; init; }

    /// <summary>The snapshots that the cluster has recorded; null for none.</summary>
    public SnapshotSummary? Snapshots { get; init; }

    /// <summary>Its snapshot schedule; null for none.</summary>
    public SnapshotScheduleSettings? SnapshotSchedule { get; init; }

    /// <summary>What its snapshot schedules achieve; null if none runs.</summary>
    public ScheduledSnapshotsView? ScheduledSnapshots { get; init; }

    /// <summary>Its backup schedule; null for none.</summary>
    public BackupScheduleSettings? BackupSchedule { get; init; }

    /// <summary>The named schedules that are for it, beside its own; null for none.</summary>
    public IReadOnlyList<NamedSchedule>? Schedules { get; init; }

    /// <summary>The results of each of its backup schedules; null if it has none.</summary>
    public IReadOnlyList<ScheduledBackupsView>? ScheduledBackups { get; init; }

    /// <summary>The last good backup; null for none.</summary>
    public BackupOutcome? LastBackup { get; init; }

    /// <summary>The last backup that failed; null if there is none, or a good one has followed.</summary>
    public BackupOutcome? LastBackupFailure { get; init; }

    /// <summary>For each repository, the newest backup that is known to be damaged; null for none.</summary>
    public IReadOnlyList<BackupOutcome>? DamagedBackups { get; init; }

    /// <summary>The last trial restore, good or not; null for none.</summary>
    public BackupOutcome? LastTrialRestore { get; init; }

    /// <summary>True if it is on encrypted disks, and on none that is known to be plain.</summary>
    public bool? IsEncrypted { get; init; }

    /// <summary>True if guests see a hash of its name as its serial number; otherwise absent.</summary>
    public bool? HasHashedSerial { get; init; }

    /// <summary>The number of replicas that the cluster keeps; null for as many as it has.</summary>
    public int? WantedReplicas { get; init; }

    /// <summary>The write quorum with that many replicas; null without such a number.</summary>
    public int? WantedReplicasQuorum { get; init; }

    /// <summary>Its labels; null for none.</summary>
    public IReadOnlyDictionary<string, string>? Labels { get; init; }

    /// <summary>When the next scheduled scrub is due; null without a schedule.</summary>
    public DateTimeOffset? ScrubDueAt { get; init; }

    /// <summary>True if that scrub is overdue; else absent.</summary>
    public bool? IsScrubOverdue { get; init; }

    /// <summary>True while a backup or a snapshot makes its writes preserve old data; else absent.</summary>
    public bool? HasCut { get; init; }

    /// <summary>Whether it is attached to a node, alone or together with another.</summary>
    public bool IsAttachedTo(string node) => Sharing is { } both
        ? both.Source.Node == node || both.Destination.Node == node : Attachment?.Node == node;

    /// <summary>The space that its data takes on one replica; null if no complete replica answers.</summary>
    public long? UsedBytes() => Replicas.Where(one => one.MissingRegions == 0).Max(one => one.AllocatedBytes);
}

/// <summary>The stage of a job.</summary>
internal enum JobStage
{
    Running,
    Done,
    Failed,
}

/// <summary>A long-running job: a resync, a scrub or a replica move.</summary>
internal sealed record JobView
{
    /// <summary>Its number; numbering starts again when the daemon restarts.</summary>
    public required ulong Id { get; init; }

    /// <summary>Human-readable title.</summary>
    public required string Title { get; init; }

    /// <summary>
    /// What it does: replica-change, replica-replacement, scrub, rollback, clone, node-drain, disk-drain,
    /// maintenance, node-replacement, balance or backup. The cluster itself begins catch-up,
    /// unfinished-change, rebuild, scheduled-scrub, policy and scheduled-backup.
    /// </summary>
    public string? Kind { get; init; }

    /// <summary>The volume that it is about, if any, and all that it still has to work on.</summary>
    public IReadOnlyList<string>? Volumes { get; init; }

    /// <summary>The node that it is about; absent for none.</summary>
    public string? Node { get; init; }

    /// <summary>The replica that leaves, if it is about one volume; otherwise absent.</summary>
    public uint? Replica { get; init; }

    /// <summary>Its stage.</summary>
    public required JobStage Stage { get; init; }

    /// <summary>The current step or the result, human-readable.</summary>
    public required string Step { get; init; }

    /// <summary>Progress from 0 to 1; null if unknown.</summary>
    public double? Progress { get; init; }

    /// <summary>Exit code of a command that waited for it; 0 while it runs.</summary>
    public required int ExitCode { get; init; }

    /// <summary>Increases with every change.</summary>
    public required ulong Version { get; init; }

    /// <summary>When it began.</summary>
    public required DateTimeOffset BeganAt { get; init; }

    /// <summary>When it ended; absent while it runs, or if an older release has ended it.</summary>
    public DateTimeOffset? EndedAt { get; init; }
}

/// <summary>One condition of a volume, and what to do about it.</summary>
/// <param name="Code">Identifies the kind, in kebab-case.</param>
/// <param name="Severity">ok, note, warning or critical.</param>
/// <param name="Text">The condition and its cause.</param>
/// <param name="Command">A safe command that fixes it or shows more; null if no action is needed.</param>
/// <param name="RunOn">The node on whose host the command must be run; null if any node will do.</param>
internal sealed record Finding(
    string Code, string Severity, string Text, string? Command = null, string? RunOn = null);

/// <summary>A volume's state, and the reasons for it.</summary>
/// <param name="Volume">The volume.</param>
/// <param name="Findings">At least one finding, most severe first.</param>
internal sealed record Explanation(VolumeView Volume, IReadOnlyList<Finding> Findings);

/// <summary>Something that happened in the cluster, or that this node did.</summary>
/// <param name="Id">Increases by one; starts again when the daemon restarts.</param>
/// <param name="At">When it happened.</param>
/// <param name="Kind">Identifies the kind, in kebab-case.</param>
/// <param name="Subject">The volume or node it is about.</param>
/// <param name="Text">Human-readable description.</param>
internal sealed record EventView(ulong Id, DateTimeOffset At, string Kind, string Subject, string Text);

/// <summary>An RFC 9457 problem document, with the matching exit code of the command line.</summary>
internal sealed record Problem
{
    /// <summary>The problem type: about:blank.</summary>
    public string Type { get; set; } = "about:blank";

    /// <summary>The status code in words.</summary>
    public required string Title { get; init; }

    /// <summary>HTTP status code.</summary>
    public required int Status { get; init; }

    /// <summary>What is wrong, where, and how to fix it.</summary>
    public required string Detail { get; init; }

    /// <summary>The matching exit code of the command line.</summary>
    public required int ExitCode { get; init; }

    /// <summary>
    /// The kind of problem, for programs: no-space, too-few-nodes, exists, attached, other-holder, protected,
    /// labels-differ, demoted or old-program; else by the status invalid, unauthenticated, forbidden,
    /// not-found, conflict, bad-data, unsupported, unavailable, timed-out or failed.
    /// </summary>
    public string? Reason { get; init; }

    /// <summary>
    /// The end of the detail that says how to fix the problem, if the daemon knows it separately.
    /// </summary>
    public string? Advice { get; init; }
}
