using System.Text.Json;
using System.Text.Json.Serialization;
using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// A change of the cluster state, applied in log order. A command names the version of the record it is based
/// on. If that record has changed meanwhile, nothing is done and the proposer gets a conflict.
/// </summary>
[JsonPolymorphic(TypeDiscriminatorPropertyName = "command")]
[JsonDerivedType(typeof(MakeCluster), "make-cluster")]
[JsonDerivedType(typeof(RaiseLevel), "raise-level")]
[JsonDerivedType(typeof(AddToken), "add-token")]
[JsonDerivedType(typeof(RevokeToken), "revoke-token")]
[JsonDerivedType(typeof(AdmitNode), "admit-node")]
[JsonDerivedType(typeof(ChangeNode), "change-node")]
[JsonDerivedType(typeof(CreateVolume), "create-volume")]
[JsonDerivedType(typeof(ChangeVolume), "change-volume")]
[JsonDerivedType(typeof(DeleteVolume), "delete-volume")]
[JsonDerivedType(typeof(AttachVolume), "attach-volume")]
[JsonDerivedType(typeof(DetachVolume), "detach-volume")]
[JsonDerivedType(typeof(RecordNvmeMachine), "record-nvme-machine")]
[JsonDerivedType(typeof(ReleaseVolume), "release-volume")]
[JsonDerivedType(typeof(FailOverVolumes), "fail-over-volumes")]
[JsonDerivedType(typeof(ShareVolume), "share-volume")]
[JsonDerivedType(typeof(UnshareVolume), "unshare-volume")]
[JsonDerivedType(typeof(WantTurn), "want-turn")]
[JsonDerivedType(typeof(PassTurn), "pass-turn")]
[JsonDerivedType(typeof(AddReplica), "add-replica")]
[JsonDerivedType(typeof(DropReplica), "drop-replica")]
[JsonDerivedType(typeof(Configure), "configure")]
[JsonDerivedType(typeof(ConfirmConfiguration), "confirm-configuration")]
[JsonDerivedType(typeof(SkipRevisions), "skip-revisions")]
[JsonDerivedType(typeof(ReplaceAuthority), "replace-authority")]
[JsonDerivedType(typeof(ChangeCluster), "change-cluster")]
[JsonDerivedType(typeof(BeginJob), "begin-job")]
[JsonDerivedType(typeof(EndJobStep), "end-job-step")]
[JsonDerivedType(typeof(AcceptLoss), "accept-loss")]
[JsonDerivedType(typeof(ReplaceNode), "replace-node")]
[JsonDerivedType(typeof(AddAccess), "add-access")]
[JsonDerivedType(typeof(RevokeAccess), "revoke-access")]
[JsonDerivedType(typeof(BeginMaintenance), "begin-maintenance")]
[JsonDerivedType(typeof(EndMaintenance), "end-maintenance")]
[JsonDerivedType(typeof(AddLogin), "add-login")]
[JsonDerivedType(typeof(RevokeLogin), "revoke-login")]
[JsonDerivedType(typeof(ScheduleSnapshots), "schedule-snapshots")]
[JsonDerivedType(typeof(ScheduleBackups), "schedule-backups")]
[JsonDerivedType(typeof(RecordBackup), "record-backup")]
[JsonDerivedType(typeof(EndFilling), "end-filling")]
[JsonDerivedType(typeof(ExcludeReplicas), "exclude-replicas")]
[JsonDerivedType(typeof(UnlatchVolume), "unlatch-volume")]
[JsonDerivedType(typeof(SetPolicies), "set-policies")]
[JsonDerivedType(typeof(RenameVolume), "rename-volume")]
[JsonDerivedType(typeof(SetDisks), "set-disks")]
[JsonDerivedType(typeof(RecordSnapshots), "record-snapshots")]
[JsonDerivedType(typeof(ReportCopies), "report-copies")]
[JsonDerivedType(typeof(DeleteSnapshot), "delete-snapshot")]
[JsonDerivedType(typeof(ChangeExpiry), "change-expiry")]
[JsonDerivedType(typeof(BeginRollback), "begin-rollback")]
[JsonDerivedType(typeof(EndRestore), "end-restore")]
[JsonDerivedType(typeof(RecordRestore), "record-restore")]
[JsonDerivedType(typeof(ReportDamage), "report-damage")]
[JsonDerivedType(typeof(SetSchedule), "set-schedule")]
[JsonDerivedType(typeof(MoveBackups), "move-backups")]
[JsonDerivedType(typeof(BeginStandby), "begin-standby")]
[JsonDerivedType(typeof(ChangeStandby), "change-standby")]
[JsonDerivedType(typeof(BeginRound), "begin-round")]
[JsonDerivedType(typeof(EndRound), "end-round")]
[JsonDerivedType(typeof(PromoteStandby), "promote-standby")]
[JsonDerivedType(typeof(AbandonStandby), "abandon-standby")]
[JsonDerivedType(typeof(DemoteVolumes), "demote-volumes")]
[JsonDerivedType(typeof(PauseVolumes), "pause-volumes")]
[JsonDerivedType(typeof(ResolveVolumes), "resolve-volumes")]
[JsonDerivedType(typeof(DefineService), "define-service")]
[JsonDerivedType(typeof(StartService), "start-service")]
[JsonDerivedType(typeof(ChangeService), "change-service")]
[JsonDerivedType(typeof(PlaceService), "place-service")]
[JsonDerivedType(typeof(DeleteService), "delete-service")]
internal abstract record ClusterCommand
{
    /// <summary>
    /// The cluster has at least this level afterwards. A program that does not know the command can thus tell
    /// it from an invalid one. Set by <see cref="CommandLevels.At"/>.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Level { get; init; }

    /// <summary>The ID of the volume that an <see cref="INamesVolume"/> is for; null for any.</summary>
    public string? VolumeId { get; init; }

    /// <summary>The command, for no other volume than that of this ID.</summary>
    public ClusterCommand For(string volumeId) => this with { VolumeId = volumeId };

    /// <summary>The command's bytes in the log.</summary>
    public byte[] Encode() => JsonSerializer.SerializeToUtf8Bytes(this, MetadataJson.Default.ClusterCommand);

    /// <summary>Null if the bytes are no command that this program knows.</summary>
    public static ClusterCommand? Decode(ReadOnlySpan<byte> command)
    {
        try
        {
            return JsonSerializer.Deserialize(command, MetadataJson.Default.ClusterCommand);
        }
        catch (Exception failure) when (failure is JsonException or NotSupportedException)
        {
            return null;
        }
    }
}

/// <summary>
/// A command that names a volume, whose name may be another volume's by now. One that also names a record's
/// version is safe without this, because a namesake never has that version.
/// </summary>
internal interface INamesVolume
{
    string Volume { get; }
}

/// <summary>The first command: the cluster, and its first node.</summary>
/// <param name="Cluster">32 hexadecimal digits.</param>
/// <param name="First">The node that creates the cluster; its number is 1.</param>
internal sealed record MakeCluster(string Cluster, AuthorityRecord Authority, NodeSpecification First)
    : ClusterCommand;

/// <summary>The details that a node supplies when it joins.</summary>
/// <param name="Address">Where other nodes reach it: HOST:PORT.</param>
/// <param name="Domain">Its failure domain; empty if it shares none.</param>
/// <param name="Key">SHA-256 of its public key, 64 hexadecimal digits.</param>
internal sealed record NodeSpecification(string Name, string Address, string Domain, string Key)
{
    /// <summary>See <see cref="NodeRecord.IsWitness"/>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsWitness { get; init; }
}

/// <summary>Adds a join token.</summary>
internal sealed record AddToken(TokenRecord Token) : ClusterCommand;

/// <summary>Revokes a join token.</summary>
internal sealed record RevokeToken(string Token) : ClusterCommand;

/// <summary>
/// Admits a node and consumes one use of a token. A retry with the same key returns the same node.
/// </summary>
/// <param name="SecretHash">SHA-256 of the secret that the node has shown.</param>
/// <param name="NowMs">Unix time in milliseconds, by the proposer's clock.</param>
internal sealed record AdmitNode(string Token, string SecretHash, long NowMs, NodeSpecification Node)
    : ClusterCommand
{
    /// <summary>Whether the records of removed nodes are dropped, to make room.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool ForgetsRemoved { get; init; }
}

/// <summary>Changes a node; null properties stay unchanged.</summary>
/// <param name="Version">The expected version of the record.</param>
internal sealed record ChangeNode(uint Node, ulong Version) : ClusterCommand
{
    public NodeStanding? Standing { get; init; }

    public string? Domain { get; init; }

    public IReadOnlyList<string>? Keys { get; init; }
}

/// <summary>Adds a volume whose replicas are yet to be created.</summary>
/// <param name="Id">32 hexadecimal digits, chosen at random.</param>
/// <param name="SizeBytes">A multiple of the block size.</param>
/// <param name="BlockBytes">512 or 4096.</param>
/// <param name="WriteQuorum">W, 1 to the number of replicas.</param>
/// <param name="Replicas">
/// The node and incarnation of each replica; numbers and places are assigned in this order.
/// </param>
internal sealed record CreateVolume(
    string Name, string Id, long SizeBytes, int BlockBytes, int WriteQuorum,
    IReadOnlyList<ReplicaSpecification> Replicas) : ClusterCommand
{
    /// <inheritdoc cref="VolumeRecord.WasCreatedWithChecksums"/>
    public bool HasChecksums { get; init; }

    public Acknowledgement Acknowledges { get; init; }

    public QuorumLossPolicy OnQuorumLoss { get; init; }

    public FailoverPolicy Failover { get; init; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public DegradePolicy Degrade { get; init; }

    /// <summary>See <see cref="VolumeRecord.Filling"/>.</summary>
    public string? Filling { get; init; }

    /// <summary>Null for none.</summary>
    public VolumePolicies? Policies { get; init; }

    /// <summary>The snapshot that a job is to copy into it; null for none.</summary>
    public RestoreRecord? Restore { get; init; }

    /// <summary>The snapshot that each replica clones from a copy on its disk; null for none.</summary>
    public RestoreRecord? Original { get; init; }

    /// <inheritdoc cref="VolumeRecord.HasHashedSerial"/>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HasHashedSerial { get; init; }
}

/// <summary>A replica to create.</summary>
/// <param name="Incarnation">32 hexadecimal digits, chosen at random.</param>
internal sealed record ReplicaSpecification(uint Node, string Incarnation)
{
    /// <summary>The name of its disk; null for the node's first.</summary>
    public string? Disk { get; init => field = DiskRecord.ToStore(value); }

    /// <inheritdoc cref="ReplicaRecord.SharedBytes"/>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long SharedBytes { get; init; }

    public ReplicaRecord ToRecord(uint id, int place) =>
        new(id, Incarnation, Node, place) { StoredDisk = Disk, SharedBytes = SharedBytes };
}

/// <summary>Changes a volume; null properties stay unchanged.</summary>
/// <param name="Version">The expected version of the record.</param>
internal sealed record ChangeVolume(string Volume, ulong Version) : ClusterCommand
{
    /// <summary>Only moves forward: from creating to ready, or to deleting if not attached.</summary>
    public VolumeStanding? Standing { get; init; }

    public Acknowledgement? Acknowledges { get; init; }

    public QuorumLossPolicy? OnQuorumLoss { get; init; }

    public FailoverPolicy? Failover { get; init; }

    public DegradePolicy? Degrade { get; init; }

    /// <summary>True to clear <see cref="VolumeRecord.Failovers"/>, which a wrong clock has dated.</summary>
    public bool? ForgetsFailovers { get; init; }

    public bool? VerifiesEveryRead { get; init; }

    public bool? IsConverted { get; init; }
}

/// <summary>Removes the record of a volume whose replicas have been deleted.</summary>
/// <param name="Version">The expected version of the record, which must be marked as deleting.</param>
internal sealed record DeleteVolume(string Volume, ulong Version) : ClusterCommand;

/// <summary>
/// Assigns a volume to a node, or grants it further attempts, with epochs above all earlier ones. Any
/// previous writer loses the volume, even if it does not know: the replicas fence it.
/// </summary>
/// <param name="Nonce">Identifies the node's daemon process.</param>
/// <param name="After">
/// The last allocated epoch known to the proposer. The command is refused if another was allocated since,
/// unless the volume is attached to the same process.
/// </param>
/// <param name="Above">An epoch that replicas have promised; the one given is above it, too.</param>
internal sealed record AttachVolume(string Volume, uint Node, ulong Nonce, ulong After, ulong Above)
    : ClusterCommand, INamesVolume
{
    /// <summary>Whether to proceed if it is attached to another node or daemon process.</summary>
    public bool TakesOver { get; init; }

    /// <summary>Whether it is a ublk device there.</summary>
    public bool IsDevice { get; init; }

    /// <summary>Its NBD address on that node; null for none.</summary>
    public string? Nbd { get; init; }

    /// <summary>Replaces <see cref="Nbd"/> if clients must use TLS.</summary>
    public SecureNbd? SecureNbd { get; init; }

    /// <summary>The path of its vhost-user socket; empty for the default one; null for none.</summary>
    public string? VhostUser { get; init; }

    /// <summary>Its export over NVMe/TCP; null for none.</summary>
    public NvmeOrder? Nvme { get; init; }

    /// <summary>Whether its frontends refuse writes.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsReadOnly { get; init; }

    /// <summary>
    /// The reason for an automatic failover (<see cref="FailoverRules"/>); null if an operator asked.
    /// </summary>
    public string? Reason { get; init; }

    /// <summary>For a failover: Unix time in milliseconds, by the proposer's clock.</summary>
    public long NowMs { get; init; }

    /// <summary>
    /// The expected number of the configuration; null for any. It keeps a late failover from taking the
    /// volume from a host that has just excluded the new one.
    /// </summary>
    public ulong? Configuration { get; init; }

    /// <summary>Takes an attached volume over, with the frontends that it has.</summary>
    public static AttachVolume Keeping(VolumeRecord volume, uint node, ulong nonce)
    {
        AttachmentRecord now = volume.Attachment!;
        return new(volume.Name, node, nonce, After: volume.Epoch, Above: 0)
        {
            TakesOver = true, IsDevice = now.IsDevice, IsReadOnly = now.IsReadOnly, VhostUser = now.VhostUser,
            Nvme = NvmeOrder.Continuing(now.Nvme), Nbd = now.Nbd, SecureNbd = now.SecureNbd,
        };
    }
}

/// <summary>Detaches a volume.</summary>
/// <param name="Epoch">The epoch of the attachment to end.</param>
internal sealed record DetachVolume(string Volume, ulong Epoch) : ClusterCommand, INamesVolume;

/// <summary>Adds a replica to a volume as a learner, which does not vote yet.</summary>
/// <param name="Version">The expected version of the record.</param>
internal sealed record AddReplica(string Volume, ulong Version, ReplicaSpecification Replica)
    : ClusterCommand;

/// <summary>Removes the record of a non-voting replica.</summary>
/// <param name="Version">The expected version of the record.</param>
internal sealed record DropReplica(string Volume, ulong Version, uint Replica) : ClusterCommand;

/// <summary>
/// Sets a volume's next configuration: a larger size, or other voting replicas. The voting replicas change in
/// two steps: first both groups must agree, then the new one alone.
/// </summary>
/// <param name="Version">The expected version of the record; its configuration must be in force.</param>
/// <param name="Next">The configuration; its number is the next one.</param>
internal sealed record Configure(string Volume, ulong Version, ConfigurationRecord Next) : ClusterCommand
{
    /// <summary>
    /// <see cref="VolumeRecord.Wanted"/> from now on; null keeps it. It must hold all of the new group.
    /// </summary>
    public GroupRecord? Wanted { get; init; }
}

/// <summary>A configuration has come into force on the replicas.</summary>
internal sealed record ConfirmConfiguration(string Volume, ulong Number) : ClusterCommand, INamesVolume;

/// <summary>
/// Used when the metadata may have lost commands, after a recovery or a restore from a copy. Revisions
/// continue above all earlier ones, so no revision names two states, and nodes that saw the lost commands
/// follow again. Volumes that may exclude replicas are latched (<see cref="VolumeRecord.IsLatched"/>).
/// The numbers of replicas skip too (<see cref="VolumeRecord.SkippedReplicas"/>).
/// </summary>
/// <param name="Above">
/// The highest revision that may have been given out; at most <see cref="Farthest"/> above the one now.
/// </param>
internal sealed record SkipRevisions(ulong Above) : ClusterCommand
{
    /// <summary>More revisions than are ever lost; JSON numbers hold 2^21 such steps exactly.</summary>
    public const ulong Farthest = 1ul << 32;

    /// <summary>More replicas than the lost commands have given to one volume.</summary>
    public const uint ReplicaNumbers = 1000;
}

/// <summary>Replaces the certificate authority.</summary>
/// <param name="Former">The expected certificates of the current authorities.</param>
/// <param name="Next">The authorities from now on, and the key of the one that issues.</param>
internal sealed record ReplaceAuthority(string Former, AuthorityRecord Next) : ClusterCommand;

/// <summary>Changes cluster-wide settings.</summary>
/// <param name="Overcommit">See <see cref="ClusterState.Overcommit"/>.</param>
internal sealed record ChangeCluster(double Overcommit) : ClusterCommand;

/// <summary>Records a job, or finds the running job that it repeats.</summary>
/// <param name="Job">The job; it gets a number above its own.</param>
internal sealed record BeginJob(JobRecord Job) : ClusterCommand;

/// <summary>Records the end of a job's step, unless that is recorded already.</summary>
/// <param name="Step">The number of steps before it.</param>
/// <param name="Result">What was done, or what failed and what was undone.</param>
/// <param name="ExitCode">0 on success.</param>
internal sealed record EndJobStep(ulong Job, int Step, string Result, int ExitCode) : ClusterCommand
{
    /// <summary>Unix time in milliseconds.</summary>
    public long? AtMs { get; init; }

    /// <summary>Whether the job is cancelled, so that all its later steps end too.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Cancels { get; init; }
}

/// <summary>
/// Gives up all other replicas of a detached volume without a joint configuration, and so all writes that
/// only they have.
/// </summary>
/// <param name="Version">The expected version of the record.</param>
/// <param name="Kept">The voting replicas that remain, ascending.</param>
internal sealed record AcceptLoss(string Volume, ulong Version, IReadOnlyList<uint> Kept) : ClusterCommand
{
    /// <summary>The restore that the kept replicas have not finished; null for none.</summary>
    public RestoreSpan? Unfinished { get; init; }
}

/// <summary>
/// Admits a node in place of the one that has its name, whose key is revoked, and begins the job that moves
/// that node's volumes and replicas to it.
/// </summary>
/// <param name="Steps">The steps of the job; those without a node get the new one.</param>
internal sealed record ReplaceNode(AdmitNode Admit, IReadOnlyList<JobStep> Steps) : ClusterCommand
{
    /// <summary>Whether the new node gets the old one's disks, with all that the added ones hold.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool InheritsDisks { get; init; }

    /// <summary>The title of the job.</summary>
    public static string TitleOf(string node) => $"replacement of node {node}";

    /// <summary>The name that the old node has afterwards.</summary>
    public static string NameOf(uint old) => $"replaced-{old}";
}

/// <summary>Adds a login.</summary>
internal sealed record AddLogin(LoginRecord Login) : ClusterCommand;

/// <summary>Revokes a login.</summary>
internal sealed record RevokeLogin(string Login) : ClusterCommand;

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(ClusterCommand))]
[JsonSerializable(typeof(CommandAnswer))]
[JsonSerializable(typeof(ClusterState))]
[JsonSerializable(typeof(SavedState))]
[JsonSerializable(typeof(NodeContact[]))]
[JsonSerializable(typeof(MetadataView))]
internal sealed partial class MetadataJson : JsonSerializerContext;
