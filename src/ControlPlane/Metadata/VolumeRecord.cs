using System.Text.Json.Serialization;
using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.ControlPlane.Metadata;

/// <summary>A replica of a volume.</summary>
/// <param name="Id">Its number within the volume, never given out twice.</param>
/// <param name="Incarnation">The incarnation of its store, 32 hexadecimal digits.</param>
/// <param name="Node">The node that stores it.</param>
/// <param name="Place">Its place among the volume's replicas, 0 to 13; free when it was removed.</param>
internal sealed record ReplicaRecord(uint Id, string Incarnation, uint Node, int Place)
{
    /// <summary>The name of its disk.</summary>
    [JsonIgnore]
    public string Disk => StoredDisk ?? DiskRecord.FirstName;

    /// <summary>That name as it is stored; null for the node's first disk.</summary>
    [JsonPropertyName("disk")]
    public string? StoredDisk { get; init; }

    /// <summary>
    /// What it shared with a snapshot when it was cloned. Writing there takes room, as writing to holes does.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long SharedBytes { get; init; }

    public bool IsOn(uint node, string disk) => Node == node && Disk == disk;
}

/// <summary>Where a volume is attached.</summary>
internal sealed record AttachmentRecord
{
    public required uint Node { get; init; }

    /// <summary>Identifies the node's daemon process.</summary>
    public required ulong Nonce { get; init; }

    /// <summary>The first of the epochs that it was given last; there are
    /// <see cref="ClusterRules.EpochsAtOnce"/> of them.</summary>
    public required ulong Epoch { get; init; }

    /// <summary>Whether it is a ublk device there.</summary>
    public bool IsDevice { get; init; }

    /// <summary>Its NBD address: a path or HOST:PORT; empty for the default socket; null for none.</summary>
    public string? Nbd { get; init; }

    /// <summary>Replaces <see cref="Nbd"/> if clients must use TLS.</summary>
    public SecureNbd? SecureNbd { get; init; }

    /// <summary>The path of its vhost-user socket; empty for the default one; null for none.</summary>
    public string? VhostUser { get; init; }

    /// <summary>The NQN of the host that uses it over NVMe/TCP; null for none.</summary>
    public string? Nvme { get; init; }

    /// <summary>Whether its frontends refuse writes.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsReadOnly { get; init; }

    /// <summary>Where NBD clients find it, with TLS or without.</summary>
    [JsonIgnore]
    public string? NbdAddress => SecureNbd?.Address ?? Nbd;

    /// <summary>Whether it has no frontend, because it only serves a change of the volume.</summary>
    [JsonIgnore]
    public bool IsTemporary => !IsDevice && (NbdAddress ?? VhostUser ?? Nvme) is null;

    /// <summary>The reason for the automatic failover to this node; null if an operator chose it.</summary>
    public string? Reason { get; init; }

    /// <summary>The service with which the volume comes and goes; null for none.</summary>
    public string? Service { get; init; }

    /// <summary>
    /// Writes up to this epoch are no news to its clients, because it shared the volume with their writer;
    /// null if it never shared it.
    /// </summary>
    public ulong? SharedUpTo { get; init; }
}

/// <summary>A volume.</summary>
internal sealed record VolumeRecord
{
    /// <summary>Its unique name.</summary>
    public required string Name { get; init; }

    /// <summary>Its name before the last rename; see <see cref="NameSuccession"/>.</summary>
    public string? FormerName { get; init; }

    /// <summary>The identifier that replicas use, 32 hexadecimal digits.</summary>
    public required string Id { get; init; }

    /// <summary>Whether its name has the second form of <see cref="SerialNumbers"/>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HasHashedSerial { get; init; }

    /// <summary>Logical block in bytes.</summary>
    public required int BlockBytes { get; init; }

    /// <summary>Whether it was created with --checksums, which gave it a physical block of 4 KiB.</summary>
    [JsonPropertyName("hasChecksums")]
    public bool WasCreatedWithChecksums { get; init; }

    /// <summary>The setting 'checksums' if it was changed later.</summary>
    [JsonPropertyName("verifiesEveryRead")]
    public bool? StoredVerifiesEveryRead { get; init; }

    /// <summary>Whether no read is zero-copy, not even of a block that was just verified.</summary>
    [JsonIgnore]
    public bool VerifiesEveryRead => StoredVerifiesEveryRead ?? WasCreatedWithChecksums;

    /// <summary>Whether its replicas have checksums of all their data; null if nobody has said so.</summary>
    public bool? IsConverted { get; init; }

    /// <summary>False for a volume of release 0.5, or after a loss of checksums, until a scrub.</summary>
    [JsonIgnore]
    public bool HasChecksums => IsConverted ?? WasCreatedWithChecksums;

    public Acknowledgement Acknowledges { get; init; }

    public QuorumLossPolicy OnQuorumLoss { get; init; }

    public FailoverPolicy Failover { get; init; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public DegradePolicy Degrade { get; init; }

    /// <summary>
    /// The group that it returns to when its excluded replicas are whole again; null if none is excluded.
    /// </summary>
    public GroupRecord? Wanted { get; init; }

    /// <summary>
    /// Whether the metadata may have forgotten an exclusion: it was recovered, or <see cref="Degrade"/> was
    /// switched on later. Then no replica is excluded until all have been in sync together.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsLatched { get; init; }

    /// <summary>Whether the log accepts <see cref="ExcludeReplicas"/> for it.</summary>
    [JsonIgnore]
    public bool MayExclude => Degrade == DegradePolicy.Auto && !IsLatched;

    /// <summary>Whether its writer may change the group: replicas may leave it, or are to return.</summary>
    [JsonIgnore]
    public bool MayRegroup => Degrade == DegradePolicy.Auto || Wanted is not null;

    /// <summary>Its recent automatic failovers; null if it never had one.</summary>
    public FailoverHistory? Failovers { get; init; }

    /// <summary>
    /// Its last release, until that node attaches it again. It outlasts an attach elsewhere, because a
    /// scheduler may learn of the release only then.
    /// </summary>
    public ReleaseRecord? Released { get; init; }

    public VolumeStanding Standing { get; init; }

    /// <summary>All its replicas, including non-voting ones.</summary>
    public required IReadOnlyList<ReplicaRecord> Replicas { get; init; }

    /// <summary>Replicas that <see cref="AcceptLoss"/> has given up; null for none.</summary>
    public IReadOnlyList<uint>? GivenUp { get; init; }

    /// <summary>The highest number that a replica was given.</summary>
    public required uint LastReplica { get; init; }

    /// <summary>
    /// The numbers after which <see cref="SkipRevisions.ReplicaNumbers"/> were skipped, because lost commands
    /// may have given them out; null for none.
    /// </summary>
    public IReadOnlyList<uint>? SkippedReplicas { get; init; }

    /// <summary>Whether only a lost command can have given a replica its number.</summary>
    public bool HasForgotten(uint replica) => replica > LastReplica || (SkippedReplicas ?? []).Any(
        last => replica > last && replica <= last + SkipRevisions.ReplicaNumbers);

    /// <summary>The newest configuration; a new writer starts with it.</summary>
    public required ConfigurationRecord Configuration { get; init; }

    /// <summary>Number of the newest configuration that replicas are known to have in force.</summary>
    public required ulong InForce { get; init; }

    /// <summary>Whether its configuration is joint, or not yet in force.</summary>
    [JsonIgnore]
    public bool IsChanging => Configuration.Next is not null || InForce != Configuration.Number;

    /// <summary>The highest epoch that was given out.</summary>
    public ulong Epoch { get; init; }

    /// <summary>Where it is attached; null if detached.</summary>
    public AttachmentRecord? Attachment { get; init; }

    /// <summary>Null if it never had an NVMe host.</summary>
    public NvmeRecord? Nvme { get; init; }

    /// <summary>Its second node during a live migration; otherwise null.</summary>
    public SharingRecord? Sharing { get; init; }

    /// <summary>
    /// The source of its first data, until all of them are in it; otherwise null. While it is set, the volume
    /// gets no frontend and does not fail over.
    /// </summary>
    public string? Filling { get; init; }

    /// <summary>
    /// The source of its first data, named as in <see cref="Filling"/>; null if it began empty.
    /// </summary>
    public string? Origin { get; init; }

    /// <summary>The <see cref="Origin"/> of a clone of VOLUME@NAME.</summary>
    public static string OriginOf(string snapshot) => $"snapshot {snapshot}";

    /// <summary>
    /// Whether the metadata may have forgotten that its restore or import has ended, or that it was promoted.
    /// Then it gets no writer, until an operator decides (<see cref="ResolveVolumes"/>).
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsPaused { get; init; }

    /// <summary>Its unfinished rollback, or the job that clones it; null for none.</summary>
    public RestoreRecord? Restore { get; init; }

    /// <summary>Its last finished restores, oldest first; null for none.</summary>
    public IReadOnlyList<RestoreSpan>? Restored { get; init; }

    /// <summary>The restores that were ended with 'resolve --keep', oldest first; null for none.</summary>
    public IReadOnlyList<RestoreSpan>? Abandoned { get; init; }

    /// <summary>What was found in its replicas and snapshots, and not cleared; null for nothing.</summary>
    public IReadOnlyList<DamageRecord>? Damage { get; init; }

    /// <summary>The newest voter when its damage was found; null without damage of its images.</summary>
    public uint? LastReplicaBeforeDamage { get; init; }

    /// <summary>Says that it lacks its contents, and what mends that; null if it has them.</summary>
    [JsonIgnore]
    public string? Incompleteness => (Restore, Filling) switch
    {
        _ when IsPaused => PauseRules.Paused(Name),
        (null, null) => null,
        (null, _) => ScheduleRules.StillFilling(this),
        ({ Problem: null }, _) => $"volume {Name} is getting the contents of snapshot {Restore.Title}; " +
            "wait for that job, see 'qublk status'",
        _ => $"volume {Name} has only a part of {Restore.What}; see 'qublk volume explain {Name}'",
    };

    [JsonIgnore]
    public bool IsComplete => Restore is null && Filling is null && !IsPaused;

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public SiteRole Role { get; init; }

    /// <summary>The ID of the other cluster's volume for which it is demoted; null if unknown.</summary>
    public string? Successor { get; init; }

    /// <summary>The last point that it has received as a standby; null if it never was one.</summary>
    public CommonPoint? Common { get; init; }

    /// <summary>Says why nobody may see its contents; null if they can be used.</summary>
    [JsonIgnore]
    public string? Unavailability =>
        Role == SiteRole.Standby && !IsPaused ? StandbyRules.Following(Name) : Incompleteness;

    /// <summary>Its snapshots, oldest first.</summary>
    [JsonIgnore]
    public IEnumerable<SnapshotRecord> Snapshots => AllSnapshots.Where(one => !one.IsDeleted);

    /// <summary>The same, with those whose deletion is not confirmed yet.</summary>
    [JsonIgnore]
    public IReadOnlyList<SnapshotRecord> AllSnapshots => StoredSnapshots ?? [];

    /// <summary>The snapshots as they are stored; null for none.</summary>
    [JsonPropertyName("snapshots")]
    public IReadOnlyList<SnapshotRecord>? StoredSnapshots { get; init; }

    /// <summary>Its scheduled snapshots; null for none.</summary>
    public SnapshotScheduleRecord? SnapshotSchedule { get; init; }

    /// <summary>Its scheduled backups; null for none.</summary>
    public BackupScheduleRecord? BackupSchedule { get; init; }

    /// <summary>The results of its last backups; null if none was recorded.</summary>
    public BackupHistory? Backups { get; init; }

    /// <summary>The same for each named backup schedule that has run for it; null for none.</summary>
    public IReadOnlyDictionary<string, BackupHistory>? NamedBackups { get; init; }

    /// <summary>The damage in the repositories of its schedules, and in that of its last backup.</summary>
    public IEnumerable<BackupResultRecord> DamagedBackups(IEnumerable<ScheduledBackup> scheduled) =>
        (Backups?.Damaged ?? []).IntersectBy(
            [Backups?.LastGood?.Repository, .. scheduled.Select(one => one.Schedule.Repository)],
            damaged => damaged.Repository, StringComparer.Ordinal);

    [JsonIgnore]
    public VolumePolicies Policies => StoredPolicies ?? VolumePolicies.None;

    /// <summary>The policies as they are stored; null for none.</summary>
    [JsonPropertyName("policies")]
    public VolumePolicies? StoredPolicies { get; init; }

    /// <summary>Revision of the last change.</summary>
    public required ulong Version { get; init; }

    /// <summary>
    /// Whether a writer that has this record may confirm a cut, which must not show a half.
    /// </summary>
    /// <param name="hasRestored">Whether that writer has ever written for a restore.</param>
    public bool MayBeCut(bool hasRestored) => IsComplete && !hasRestored;

    /// <summary>The snapshot that a name means; null if there is none.</summary>
    public SnapshotRecord? Snapshot(string name) => Snapshots.LastOrDefault(one => one.Name == name);

    /// <summary>Whether a replica does not vote now, but is expected back.</summary>
    public bool IsExcluded(uint replica) =>
        Wanted?.Replicas.Contains(replica) == true && !Configuration.HasVoter(replica);

    /// <summary>Whether a replica votes, or is expected back: it is no mere learner.</summary>
    public bool IsWanted(uint replica) => Configuration.HasVoter(replica) || IsExcluded(replica);

    /// <summary>The group with its excluded replicas, which is what an operator changes.</summary>
    [JsonIgnore]
    public GroupRecord WholeGroup => Wanted ?? Configuration.Group;

    /// <summary>Whether a replica is where <see cref="LocalPolicy.Follow"/> wants one.</summary>
    public bool IsFollowedBy(ReplicaRecord replica) =>
        Policies.Local == LocalPolicy.Follow && Attachment?.Node == replica.Node;

    /// <summary>Whether a node shares it, and does not have the turn.</summary>
    public bool IsStandbyNode(uint node) => Sharing?.Standby.Node == node;

    /// <summary>Its frontends on a node, with the turn or without; null if it has none there.</summary>
    public AttachmentRecord? AttachmentOn(uint node)
    {
        if (Attachment?.Node == node)
        {
            return Attachment;
        }

        return IsStandbyNode(node) ? Sharing!.Standby : null;
    }
}
