using System.Text.Json.Serialization;
using Ublk.Node.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Contracts;

/// <summary>A replica of a volume, by the names that replicas know.</summary>
/// <param name="Volume">32 hexadecimal digits.</param>
/// <param name="Replica">Its number within the volume.</param>
internal readonly record struct ReplicaName(string Volume, uint Replica)
{
    /// <inheritdoc/>
    public override string ToString() => $"replica {Replica} of volume {Volume}";
}

/// <summary>A replica that a node is to make.</summary>
internal sealed record ReplicaOrder
{
    public required ReplicaName Name { get; init; }

    /// <summary>This life of it, 32 hexadecimal digits.</summary>
    public required string Incarnation { get; init; }

    public required long SizeBytes { get; init; }

    public required int BlockBytes { get; init; }

    public bool HasChecksums { get; init; }

    /// <summary>
    /// Whether it is one of those that begin with the volume, all zeros; otherwise it knows nothing and is
    /// brought everything.
    /// </summary>
    public bool IsFirst { get; init; }
}

/// <summary>Room that a replica is to have before its volume grows.</summary>
/// <param name="Name">The replica.</param>
/// <param name="SizeBytes">The size that is to be possible.</param>
internal sealed record RoomOrder(ReplicaName Name, long SizeBytes);

/// <summary>A volume that a node is to attach.</summary>
internal sealed record AttachOrder
{
    /// <summary>Its name.</summary>
    public required string Volume { get; init; }

    /// <summary>Whether it is to be a ublk device.</summary>
    public bool IsDevice { get; init; }

    /// <summary>Where NBD clients are to find it; empty for the usual socket; null for nowhere.</summary>
    public string? Nbd { get; init; }

    /// <summary>In place of <see cref="Nbd"/> where clients have to use TLS.</summary>
    public SecureNbd? SecureNbd { get; init; }

    /// <summary>Whether another node, or another life of this one, may have it.</summary>
    public bool TakesOver { get; init; }

    /// <summary>The order for the frontends that a volume has had.</summary>
    /// <param name="volume">Its name.</param>
    /// <param name="before">Its attachment.</param>
    public static AttachOrder As(string volume, AttachmentRecord before) => new()
    {
        Volume = volume, IsDevice = before.IsDevice, Nbd = before.Nbd, SecureNbd = before.SecureNbd,
    };
}

/// <summary>A volume that a node is to detach.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="IsForced">Also where its device is in use: who uses it gets errors.</param>
internal sealed record DetachOrder(string Volume, bool IsForced);

/// <summary>A volume that a node is to scrub, which it has attached.</summary>
/// <param name="Volume">Its name.</param>
internal sealed record ScrubOrder(string Volume);

/// <summary>The node is to show another key: in two steps, so that nobody refuses it in between.</summary>
/// <param name="Certificate">PEM of the certificate of the key that was made; null makes one.</param>
internal sealed record RenewOrder(string? Certificate);

/// <summary>The request to have a new key of a node certified.</summary>
/// <param name="Request">PEM; null when the key is shown from now on.</param>
internal sealed record RenewAnswer(string? Request)
{
    /// <summary>SHA-256 of the key that is shown now; null from an older program.</summary>
    public string? Shown { get; init; }
}

/// <summary>A replica as its node sees it.</summary>
internal sealed record ReplicaStatus
{
    public required ReplicaName Name { get; init; }

    /// <summary>Path of its image.</summary>
    public required string Image { get; init; }

    public required bool IsOpen { get; init; }

    /// <summary>Why not; null when it is.</summary>
    public string? Problem { get; init; }

    /// <summary>The kind of that.</summary>
    public ReplicaFault Fault { get; init; }

    /// <summary>What its disk did to its bytes; null when nothing is known.</summary>
    public string? Damage { get; init; }

    /// <summary>Regions of 1 MiB that it misses; 0 while it is closed.</summary>
    public long MissingRegions { get; init; }

    /// <summary>
    /// Whether it lost in a power cut what it had acknowledged and not flushed, and is not in sync since.
    /// </summary>
    public bool IsVoided { get; init; }

    /// <summary>Bytes that its image takes on disk; null where that is not known.</summary>
    public long? AllocatedBytes { get; init; }
}

/// <summary>A place of an attached volume as its node sees it.</summary>
/// <param name="Place">Which.</param>
/// <param name="Stage">How far its replica is; null for what an older program does not know.</param>
/// <param name="Problem">Why it is not in sync; null when nothing is known.</param>
/// <param name="Damage">What its disk did to its bytes; null when nothing is known.</param>
internal sealed record PlaceReport(
    int Place, [property: JsonConverter(typeof(StageConverter<ReplicaStage>))] ReplicaStage? Stage,
    string? Problem, string? Damage)
{
    /// <summary>
    /// Whether the volume can go on with it although it misses something; false from an older program, which
    /// cannot.
    /// </summary>
    public bool CountsWhereWhole { get; init; }

    /// <summary>Regions of 1 MiB that it misses; null where nothing is copied to it.</summary>
    public long? MissingRegions { get; init; }

    /// <summary>Bytes that became whole there each second, lately; null where that is not known.</summary>
    public long? CopiedBytesPerSecond { get; init; }
}

/// <summary>A scrub as the node that makes it sees it.</summary>
internal sealed record ScrubState
{
    public required bool IsRunning { get; init; }

    public required DateTimeOffset BeganAt { get; init; }

    /// <summary>How it ended, for people; null while it runs.</summary>
    public string? Result { get; init; }

    /// <summary>Whether it ended with everything in order.</summary>
    public bool IsClean { get; init; }

    // What the last one found that has ended: what is wrong stays so while the next one runs.

    /// <summary>Regions of 1 MiB that were not compared.</summary>
    public long RegionsNotCompared { get; init; }

    /// <summary>Blocks of 4 KiB that differed and do no more.</summary>
    public long BlocksRepaired { get; init; }

    /// <summary>Blocks of 4 KiB that still differ.</summary>
    public long BlocksNotRepaired { get; init; }

    /// <summary>Whether it did not come to its end.</summary>
    public bool IsBrokenOff { get; init; }
}

/// <summary>An attachment as its node sees it.</summary>
internal sealed record AttachmentReport
{
    /// <summary>Name of the volume.</summary>
    public required string Volume { get; init; }

    public required ulong Epoch { get; init; }

    /// <summary>How far its writer is; null for what an older program does not know.</summary>
    [JsonConverter(typeof(StageConverter<PrimaryStage>))]
    public required PrimaryStage? Stage { get; init; }

    /// <summary>Why it is not served; null when it is.</summary>
    public string? Problem { get; init; }

    public string? Device { get; init; }

    public string? Nbd { get; init; }

    /// <summary>Number of the configuration in force; 0 before it is served.</summary>
    public required ulong Configuration { get; init; }

    /// <summary>Whether a joint configuration may be followed by the one of its new group.</summary>
    public required bool IsSettled { get; init; }

    public required long SizeBytes { get; init; }

    public required IReadOnlyList<PlaceReport> Places { get; init; }

    public ScrubState? Scrub { get; init; }

    /// <summary>Whether it is taken up again after the daemon was started anew, and not served yet.</summary>
    public bool IsResuming { get; init; }

    /// <summary>Whether reads wait for a lease although it is served.</summary>
    public bool LacksLease { get; init; }
}

/// <summary>A volume that a node had, and did not give back: it may have a device of it still.</summary>
/// <param name="Id">What replicas call it.</param>
/// <param name="Reason">How it was lost, for people.</param>
internal sealed record LostVolume(string Id, string Reason);

/// <summary>What a node says of itself.</summary>
internal sealed record NodeReport
{
    public required uint Node { get; init; }

    public required string Version { get; init; }

    public required long FreeBytes { get; init; }

    /// <summary>Bytes that its replicas may still come to take; null from an older program.</summary>
    public long? PromisedBytes { get; init; }

    public required long TotalBytes { get; init; }

    public required DateTimeOffset CertificateExpiresAt { get; init; }

    /// <summary>Why that has not been renewed for long; null while nothing is wrong.</summary>
    public string? CertificateProblem { get; init; }

    public string? Disk { get; init; }

    /// <summary>Paths of images of which the metadata know nothing.</summary>
    public required IReadOnlyList<string> Orphans { get; init; }

    public required IReadOnlyList<ReplicaStatus> Replicas { get; init; }

    public required IReadOnlyList<AttachmentReport> Attachments { get; init; }

    /// <summary>Volumes that it has lost since its daemon was started; null from an older program.</summary>
    public IReadOnlyList<LostVolume>? Lost { get; init; }

    /// <summary>
    /// What the controller does about volumes, where this node leads the metadata; null from an older
    /// program.
    /// </summary>
    public IReadOnlyList<ControlNote>? Control { get; init; }
}

/// <summary>A node wants to join; sent by who has no certificate yet.</summary>
/// <param name="Token">Name of the token.</param>
/// <param name="Secret">Its secret.</param>
/// <param name="Name">Name of the node.</param>
/// <param name="Address">Where others reach it.</param>
/// <param name="Domain">What fails together with it.</param>
/// <param name="Request">Signing request for its key, PEM.</param>
internal sealed record JoinOrder(
    string Token, string Secret, string Name, string Address, string Domain, string Request)
{
    /// <summary>Unix time in milliseconds by its clock; 0 from an older program.</summary>
    public long NowMs { get; init; }
}

/// <summary>A node has joined.</summary>
/// <param name="Node">Its number.</param>
/// <param name="Certificate">Its certificate, PEM.</param>
/// <param name="View">What the cluster knows.</param>
internal sealed record JoinAnswer(uint Node, string Certificate, MetadataView View);

/// <summary>A key of a node is to be certified, which the metadata have as one of its keys.</summary>
/// <param name="Node">The node.</param>
/// <param name="Request">Signing request, PEM.</param>
internal sealed record CertifyOrder(uint Node, string Request);

/// <summary>A certificate of a node.</summary>
/// <param name="Certificate">PEM.</param>
internal sealed record CertifyAnswer(string Certificate)
{
    /// <summary>
    /// What the cluster knows, for a node whose certificate had ended; null for others, and from an older
    /// program.
    /// </summary>
    public MetadataView? View { get; init; }
}

/// <summary>Voters, by address.</summary>
/// <param name="Voters">Addresses of nodes.</param>
internal sealed record VoterList(IReadOnlyList<string> Voters);

/// <summary>A revision of the state.</summary>
/// <param name="Value">The revision.</param>
internal sealed record Revision(ulong Value);

/// <summary>Whoever was asked does not lead; who does, as far as is known.</summary>
/// <param name="Leader">Address of the node that leads.</param>
internal sealed record LeaderHint(string? Leader);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(ReplicaOrder))]
[JsonSerializable(typeof(ReplicaName))]
[JsonSerializable(typeof(RoomOrder))]
[JsonSerializable(typeof(AttachOrder))]
[JsonSerializable(typeof(DetachOrder))]
[JsonSerializable(typeof(ScrubOrder))]
[JsonSerializable(typeof(RenewOrder))]
[JsonSerializable(typeof(RenewAnswer))]
[JsonSerializable(typeof(AttachmentReport))]
[JsonSerializable(typeof(NodeReport))]
[JsonSerializable(typeof(JoinOrder))]
[JsonSerializable(typeof(JoinAnswer))]
[JsonSerializable(typeof(MetadataView))]
[JsonSerializable(typeof(CertifyOrder))]
[JsonSerializable(typeof(CertifyAnswer))]
[JsonSerializable(typeof(VoterList))]
[JsonSerializable(typeof(Revision))]
[JsonSerializable(typeof(LeaderHint))]
[JsonSerializable(typeof(Heartbeat))]
[JsonSerializable(typeof(Problem))]
[JsonSerializable(typeof(CommandAnswer))]
internal sealed partial class PeerJson : JsonSerializerContext;
