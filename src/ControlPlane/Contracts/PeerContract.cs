using System.Text.Json.Serialization;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Identifies a replica by volume ID and replica number.</summary>
/// <param name="Volume">32 hexadecimal digits.</param>
/// <param name="Replica">Its number within the volume.</param>
internal readonly record struct ReplicaName(string Volume, uint Replica)
{
    /// <inheritdoc/>
    public override string ToString() => $"replica {Replica} of volume {Volume}";
}

/// <summary>A request to create a replica on a node.</summary>
internal sealed record PeerReplicaRequest
{
    public required ReplicaName Name { get; init; }

    /// <summary>Its incarnation, 32 hexadecimal digits.</summary>
    public required string Incarnation { get; init; }

    public required long SizeBytes { get; init; }

    public required int BlockBytes { get; init; }

    /// <inheritdoc cref="VolumeRecord.WasCreatedWithChecksums"/>
    public bool HasChecksums { get; init; }

    /// <summary>Whether the cluster's level allows files that release 0.5 refuses.</summary>
    public bool? MayUpgrade { get; init; }

    /// <summary>
    /// Whether it is created with the volume, all zeros; otherwise it starts with no valid data and needs a
    /// full resync.
    /// </summary>
    public bool IsFirst { get; init; }

    /// <summary>The snapshot whose copy on the same disk it is a clone of; null for none.</summary>
    public SnapshotKey? CloneOf { get; init; }
}

/// <summary>A request to make space for a replica before its volume grows.</summary>
/// <param name="Name">The replica.</param>
/// <param name="SizeBytes">The new size of the volume.</param>
internal sealed record PeerSpaceRequest(ReplicaName Name, long SizeBytes);

/// <summary>A request to scrub a volume that is attached to the node.</summary>
/// <param name="Volume">Its name.</param>
internal sealed record PeerScrubRequest(string Volume);

/// <summary>Asks for a report without orphans, and without other volumes' replicas and writers.</summary>
/// <param name="Volume">The volume's ID; empty for none.</param>
internal sealed record ReportScope(string Volume);

/// <summary>A request to rotate a node's key, in two steps so that peers accept it throughout.</summary>
/// <param name="Certificate">PEM certificate for the new key; null generates the key.</param>
internal sealed record PeerRenewRequest(string? Certificate);

/// <summary>The certificate signing request for a node's new key.</summary>
/// <param name="Request">PEM; null once the node uses the new key.</param>
internal sealed record PeerRenewResponse(string? Request)
{
    /// <summary>SHA-256 of the key that the node presents now.</summary>
    public string? Shown { get; init; }
}

/// <summary>A replica as its node sees it.</summary>
internal sealed record ReplicaStatus
{
    public required ReplicaName Name { get; init; }

    /// <summary>Path of its image.</summary>
    public required string Image { get; init; }

    public required bool IsOpen { get; init; }

    /// <summary>Why it is not open; null if it is open.</summary>
    public string? Problem { get; init; }

    /// <summary>The kind of problem.</summary>
    public ReplicaFault Fault { get; init; }

    /// <summary>Corruption found on its disk; null if none is known.</summary>
    public string? Damage { get; init; }

    /// <summary>Whether a scrub has filled in its checksums; null while it is closed or keeps none.</summary>
    public bool? HasAllChecksums { get; init; }

    /// <summary>The room that its snapshots take; null if it has none.</summary>
    public long? SnapshotBytes { get; init; }

    /// <summary>Whether each of its snapshots is known to be a full copy.</summary>
    public bool CopiesFully { get; init; }

    /// <summary>Number of 1 MiB regions that it is missing; 0 while it is closed.</summary>
    public long MissingRegions { get; init; }

    /// <summary>
    /// Whether it lost acknowledged, unflushed writes in a power cut and has not been in sync since.
    /// </summary>
    public bool IsVoided { get; init; }

    /// <summary>True if it is voided, or its disk has failed since it was last in sync; else null.</summary>
    public bool? IsInDoubt { get; init; }

    /// <summary>Number of the newest configuration that it has recorded; 0 if unknown.</summary>
    public ulong Configuration { get; init; }

    /// <summary>The newest epoch that it took part in; null if closed.</summary>
    public ulong? Epoch { get; init; }

    /// <summary>The sequence up to which it has applied that epoch's operations.</summary>
    public ulong? Applied { get; init; }

    /// <summary>Bytes allocated to its image on disk; null if unknown.</summary>
    public long? AllocatedBytes { get; init; }

    /// <summary>The number of its image's extents; null unless that is on XFS.</summary>
    public long? Extents { get; init; }

    /// <summary>When its image was last written; null if unknown.</summary>
    public DateTimeOffset? WrittenAt { get; init; }
}

/// <summary>A place of an attached volume as its node sees it.</summary>
/// <param name="Place">Index of the place.</param>
/// <param name="Stage">The stage of its replica; null if only a newer release knows that stage.</param>
/// <param name="Problem">Why it is not in sync; null when nothing is known.</param>
/// <param name="Damage">Corruption found on its disk; null if none is known.</param>
internal sealed record PlaceReport(
    int Place, [property: JsonConverter(typeof(StageConverter<ReplicaStage>))] ReplicaStage? Stage,
    string? Problem, string? Damage)
{
    /// <summary>Whether the writer can use it for the regions that it is not missing.</summary>
    public bool CountsWhereWhole { get; init; }

    /// <summary>Number of 1 MiB regions that it is missing; null if it is not resyncing.</summary>
    public long? MissingRegions { get; init; }

    /// <summary>Regions that its resync has skipped as holes.</summary>
    public long? SkippedRegions { get; init; }

    /// <summary>Recent resync rate in bytes per second; null if unknown.</summary>
    public long? CopiedBytesPerSecond { get; init; }

    /// <inheritdoc cref="VolumePlaceStatus.SlowLinkBytesPerSecond"/>
    public long? SlowLinkBytesPerSecond { get; init; }
}

/// <summary>A scrub as reported by the node that runs it.</summary>
internal sealed record ScrubState
{
    public required bool IsRunning { get; init; }

    public required DateTimeOffset BeganAt { get; init; }

    /// <summary>The human-readable result; null while it runs.</summary>
    public string? Result { get; init; }

    /// <summary>Whether it finished with no problems left.</summary>
    public bool IsClean { get; init; }

    // Results of the last finished scrub: its problems stay visible while the next one runs.

    /// <summary>Regions of 1 MiB that were not compared.</summary>
    public long RegionsNotCompared { get; init; }

    /// <summary>Blocks of 4 KiB that differed and were repaired.</summary>
    public long BlocksRepaired { get; init; }

    /// <summary>Blocks of 4 KiB that still differ.</summary>
    public long BlocksNotRepaired { get; init; }

    /// <summary>Whether it was interrupted.</summary>
    public bool IsBrokenOff { get; init; }

    /// <summary>Offset of the first block that differed; null for none.</summary>
    public long? FirstDifferenceBytes { get; init; }
}

/// <summary>An attachment as its node sees it.</summary>
internal sealed record AttachmentReport
{
    /// <summary>Name of the volume.</summary>
    public required string Volume { get; init; }

    public required ulong Epoch { get; init; }

    /// <summary>The stage of its writer; null if only a newer release knows that stage.</summary>
    [JsonConverter(typeof(StageConverter<PrimaryStage>))]
    public required PrimaryStage? Stage { get; init; }

    /// <summary>Why it is not served; null when it is.</summary>
    public string? Problem { get; init; }

    /// <summary>Why the last start hook has failed; null if it has not.</summary>
    public string? HookProblem { get; init; }

    public string? Device { get; init; }

    /// <inheritdoc cref="AttachmentView.DeviceSizeBytes"/>
    public long? DeviceSizeBytes { get; init; }

    public string? Nbd { get; init; }

    public string? VhostUser { get; init; }

    /// <inheritdoc cref="NvmeView.RefusedAddress"/>
    public string? RefusedNvmeAddress { get; init; }

    /// <inheritdoc cref="NvmeView.SecretRefusal"/>
    public NvmeSecretRefusal? NvmeSecretRefusal { get; init; }

    /// <summary>Number of the configuration in force; 0 before it is served.</summary>
    public required ulong Configuration { get; init; }

    /// <summary>Whether a joint configuration may be followed by the one of its new group.</summary>
    public required bool IsSettled { get; init; }

    public required long SizeBytes { get; init; }

    public required IReadOnlyList<PlaceReport> Places { get; init; }

    public ScrubState? Scrub { get; init; }

    /// <summary>Whether it is being resumed after a daemon restart, and is not served yet.</summary>
    public bool IsResuming { get; init; }

    /// <summary>In the answer to an attach: whether that request has made the attachment.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsNew { get; init; }

    /// <summary>Whether reads wait for a lease although it is served.</summary>
    public bool LacksLease { get; init; }

    /// <summary>Whether its limits have held a request back in the last seconds.</summary>
    public bool IsLimited { get; init; }

    /// <summary>True if it was made for a service; null otherwise, and from release 0.5.</summary>
    public bool? IsForService { get; init; }

    /// <summary>What the daemon itself has written in this attachment; null for nothing.</summary>
    public long? FilledBytes { get; init; }

    /// <inheritdoc cref="AttachmentView.Acknowledges"/>
    public Acknowledgement? Acknowledges { get; init; }

    /// <inheritdoc cref="AttachmentView.OnQuorumLoss"/>
    public QuorumLossPolicy? OnQuorumLoss { get; init; }
}

/// <summary>A volume that a node lost without detaching it: its device may still exist.</summary>
/// <param name="Id">The volume ID.</param>
/// <param name="Reason">How it was lost, human-readable.</param>
internal sealed record LostVolume(string Id, string Reason);

/// <summary>Some work needs the temporary attachment of the volume with an ID.</summary>
internal sealed record AttachmentHold(string Volume, string Holder);

/// <summary>A node's status report.</summary>
internal sealed record NodeReport
{
    public required uint Node { get; init; }

    public required string Version { get; init; }

    /// <summary>The level of its program.</summary>
    public int? Level { get; init; }

    public required long FreeBytes { get; init; }

    /// <summary>Bytes that its replicas may still allocate.</summary>
    public long? PromisedBytes { get; init; }

    public required long TotalBytes { get; init; }

    public required DateTimeOffset CertificateExpiresAt { get; init; }

    /// <summary>Why certificate renewal keeps failing; null if there is no problem.</summary>
    public string? CertificateProblem { get; init; }

    /// <inheritdoc cref="NodeView.LogProblem"/>
    public string? LogProblem { get; init; }

    /// <inheritdoc cref="Heartbeat.Log"/>
    public LogProgress? Log { get; init; }

    /// <inheritdoc cref="NodeView.SlowSyncMs"/>
    public int? SlowSyncMs { get; init; }

    /// <summary>The nodes that it sees lag, if it is a voter.</summary>
    public IReadOnlyList<Laggard>? Laggards { get; init; }

    public string? Disk { get; init; }

    /// <summary>Its disks, of which the figures above are the sums.</summary>
    public IReadOnlyList<DiskView>? Disks { get; init; }

    /// <inheritdoc cref="NodeView.DiskProblem"/>
    public string? DiskProblem { get; init; }

    /// <inheritdoc cref="NodeView.Duplicate"/>
    public string? Duplicate { get; init; }

    /// <summary>Paths of images that the metadata does not list.</summary>
    public required IReadOnlyList<string> Orphans { get; init; }

    /// <summary>Whether it can create ublk devices.</summary>
    public bool? HasDevices { get; init; }

    /// <summary>Its connected NVMe hosts; null if it does not serve NVMe/TCP.</summary>
    public IReadOnlyList<NvmePathReport>? NvmePaths { get; init; }

    /// <summary>The disk space that the orphans use.</summary>
    public long? OrphanBytes { get; init; }

    /// <summary>The most replicas that it takes.</summary>
    public int? MaxReplicas { get; init; }

    /// <summary>Release 0.5 asks a node to remove leftover files only if it says this.</summary>
    public bool DecidesRemovals { get; } = true;

    /// <summary>The progress of the jobs that this node carries out.</summary>
    public IReadOnlyList<JobProgressReport>? Jobs { get; init; }

    public IReadOnlyList<AttachmentHold>? Holds { get; init; }

    /// <summary>Its news of each service; null for none.</summary>
    public IReadOnlyList<ServiceStatus>? Services { get; init; }

    /// <summary>The IDs of the volumes of which it has a cut.</summary>
    public IReadOnlyList<string>? Cuts { get; init; }

    public required IReadOnlyList<ReplicaStatus> Replicas { get; init; }

    public required IReadOnlyList<AttachmentReport> Attachments { get; init; }

    /// <summary>Volumes that it has lost since its daemon was started.</summary>
    public IReadOnlyList<LostVolume>? Lost { get; init; }

    /// <summary>The controller's notes on volumes, if this node is the metadata leader.</summary>
    public IReadOnlyList<ControlNote>? Control { get; init; }

    /// <summary>The broken links that it knows as a voter.</summary>
    public IReadOnlyList<NodeLink>? BrokenLinks { get; init; }

    /// <summary>What scheduled snapshots may take of each disk.</summary>
    public IReadOnlyDictionary<string, long>? ScheduleSpaceBytes { get; init; }
}

/// <summary>A request to join the cluster, from a node that has no certificate yet.</summary>
/// <param name="Token">Name of the token.</param>
/// <param name="Name">Name of the node.</param>
/// <param name="Address">Where others reach it.</param>
/// <param name="Domain">Its failure domain.</param>
/// <param name="Request">Signing request for its key, PEM.</param>
internal sealed record PeerJoinRequest(
    string Token, string Secret, string Name, string Address, string Domain, string Request)
{
    /// <summary>Unix time in milliseconds by its clock.</summary>
    public long NowMs { get; init; }

    /// <summary>The level of its program.</summary>
    public int Level { get; init; }

    /// <summary>Whether it replaces the node of that name; an empty address then means that node's.</summary>
    public bool Replaces { get; init; }

    /// <inheritdoc cref="NodeRequest.WithoutDisks"/>
    public bool? WithoutDisks { get; init; }

    /// <summary>Whether it joins as a witness.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsWitness { get; init; }
}

/// <summary>The reply to a successful join.</summary>
/// <param name="Node">Its number.</param>
/// <param name="Certificate">Its certificate, PEM.</param>
/// <param name="View">The cluster's metadata.</param>
internal sealed record PeerJoinResponse(uint Node, string Certificate, MetadataView View)
{
    /// <summary>The current addresses of all nodes.</summary>
    public IReadOnlyList<NodeContact>? Contacts { get; init; }
}

/// <summary>A request to certify a key that the metadata lists for the node.</summary>
/// <param name="Request">Signing request, PEM.</param>
internal sealed record PeerCertifyRequest(uint Node, string Request);

/// <summary>A certificate of a node.</summary>
/// <param name="Certificate">PEM.</param>
internal sealed record PeerCertifyResponse(string Certificate)
{
    /// <summary>The cluster's metadata, for a node whose certificate had expired; else null.</summary>
    public MetadataView? View { get; init; }
}

/// <summary>Voters, by address.</summary>
/// <param name="Voters">Addresses of nodes.</param>
internal sealed record VoterList(IReadOnlyList<string> Voters);

/// <summary>A revision of the state.</summary>
/// <param name="Value">The revision.</param>
internal sealed record Revision(ulong Value);

/// <summary>The reply of a node that is not the leader.</summary>
/// <param name="Leader">Address of the leader, if known.</param>
internal sealed record LeaderHint(string? Leader);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(PeerReplicaRequest))]
[JsonSerializable(typeof(PeerRemovalRequest))]
[JsonSerializable(typeof(PeerRemovalResponse))]
[JsonSerializable(typeof(PeerSpaceRequest))]
[JsonSerializable(typeof(PeerBytesRequest))]
[JsonSerializable(typeof(PeerAttachRequest))]
[JsonSerializable(typeof(PeerDetachRequest))]
[JsonSerializable(typeof(PeerScrubRequest))]
[JsonSerializable(typeof(ReportScope))]
[JsonSerializable(typeof(PeerRenewRequest))]
[JsonSerializable(typeof(PeerRenewResponse))]
[JsonSerializable(typeof(TrustReport))]
[JsonSerializable(typeof(AttachmentReport))]
[JsonSerializable(typeof(NodeReport))]
[JsonSerializable(typeof(PeerJoinRequest))]
[JsonSerializable(typeof(PeerJoinResponse))]
[JsonSerializable(typeof(ViewReply))]
[JsonSerializable(typeof(PeerCertifyRequest))]
[JsonSerializable(typeof(PeerCertifyResponse))]
[JsonSerializable(typeof(VoterList))]
[JsonSerializable(typeof(NodeContact[]))]
[JsonSerializable(typeof(Revision))]
[JsonSerializable(typeof(LeaderHint))]
[JsonSerializable(typeof(PeerServiceRequest))]
[JsonSerializable(typeof(PeerServiceName))]
[JsonSerializable(typeof(ReservationNews))]
[JsonSerializable(typeof(ServiceFitness))]
[JsonSerializable(typeof(PeerFilesystemRequest))]
[JsonSerializable(typeof(Heartbeat))]
[JsonSerializable(typeof(HeartbeatReply))]
[JsonSerializable(typeof(Nothing))]
[JsonSerializable(typeof(AuthorityChange))]
[JsonSerializable(typeof(Problem))]
[JsonSerializable(typeof(CommandAnswer))]
internal sealed partial class PeerJson : JsonSerializerContext;
