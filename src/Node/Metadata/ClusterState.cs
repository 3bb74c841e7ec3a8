using System.Text.Json.Serialization;

namespace Ublk.Node.Metadata;

/// <summary>What a node may be used for.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<NodeStanding>))]
internal enum NodeStanding
{
    /// <summary>For everything.</summary>
    Active,
    /// <summary>New replicas and attachments go elsewhere.</summary>
    Cordoned,
    /// <summary>As cordoned, and what it has is to move away.</summary>
    Draining,
    /// <summary>No more: its certificates are refused, its number is not given out again.</summary>
    Removed,
}

/// <summary>When a write is acknowledged.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<Acknowledgement>))]
internal enum Acknowledgement
{
    /// <summary>W replicas have applied it.</summary>
    Applied,
    /// <summary>It is on stable media of W replicas.</summary>
    Durable,
}

/// <summary>What a volume does while fewer than W replicas are there.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<QuorumLossPolicy>))]
internal enum QuorumLossPolicy
{
    /// <summary>Requests wait.</summary>
    Suspend,
    /// <summary>Writes fail.</summary>
    Error,
}

/// <summary>Who attaches a volume elsewhere when the node that has it is gone.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<FailoverPolicy>))]
internal enum FailoverPolicy
{
    /// <summary>An operator.</summary>
    Manual,
    /// <summary>The cluster, by itself.</summary>
    Auto,
}

/// <summary>How far a volume's replicas exist.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<VolumeStanding>))]
internal enum VolumeStanding
{
    /// <summary>Its replicas are being made.</summary>
    Creating,
    /// <summary>It can be attached.</summary>
    Ready,
    /// <summary>Its replicas are being removed.</summary>
    Deleting,
}

/// <summary>A node of the cluster.</summary>
internal sealed record NodeRecord
{
    /// <summary>Its number, 1 and up, never given out twice.</summary>
    public required uint Id { get; init; }

    /// <summary>What people call it; unique among those that were not removed.</summary>
    public required string Name { get; init; }

    /// <summary>Where other nodes reach it: HOST:PORT.</summary>
    public required string Address { get; init; }

    /// <summary>What fails together with it (a rack, a room); empty for its own.</summary>
    public string Domain { get; init; } = "";

    public NodeStanding Standing { get; init; }

    /// <summary>
    /// SHA-256 of the public keys it may show, 64 hexadecimal digits each: one, and two during a rotation.
    /// </summary>
    public required IReadOnlyList<string> Keys { get; init; }

    /// <summary>Revision of the last change.</summary>
    public required ulong Version { get; init; }
}

/// <summary>Who issues the certificates of nodes.</summary>
/// <param name="CertificatePem">
/// Its certificate, and those of former ones.
/// </param>
/// <param name="KeyPem">
/// Its key, for those only who keep the state, and are trusted with all of it; empty in what others are told.
/// </param>
internal sealed record AuthorityRecord(string CertificatePem, string KeyPem);

/// <summary>A leave to join the cluster. Its secret is known to who was given it only.</summary>
/// <param name="Id">Its name, 16 hexadecimal digits.</param>
/// <param name="SecretHash">SHA-256 of the secret, 64 hexadecimal digits.</param>
/// <param name="ExpiresAtMs">Unix time in milliseconds from which on it is void.</param>
/// <param name="UsesLeft">Nodes that it still admits; 0 for none.</param>
internal sealed record TokenRecord(string Id, string SecretHash, long ExpiresAtMs, int UsesLeft);

/// <summary>A replica of a volume.</summary>
/// <param name="Id">Its number within the volume, never given out twice.</param>
/// <param name="Incarnation">This life of its store, 32 hexadecimal digits.</param>
/// <param name="Node">Where it lies.</param>
/// <param name="Place">Its place among the volume's replicas, 0 to 13; free when it was removed.</param>
internal sealed record ReplicaRecord(uint Id, string Incarnation, uint Node, int Place);

/// <summary>Replicas that decide together.</summary>
/// <param name="Replicas">Their numbers, rising.</param>
/// <param name="WriteQuorum">W, 1 to their count.</param>
internal sealed record GroupRecord(IReadOnlyList<uint> Replicas, int WriteQuorum)
{
    /// <inheritdoc/>
    public bool Equals(GroupRecord? other) =>
        other is not null && WriteQuorum == other.WriteQuorum && Replicas.SequenceEqual(other.Replicas);

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(Replicas.Count, WriteQuorum);
}

/// <summary>Who decides for a volume, and how large it is.</summary>
internal sealed record ConfigurationRecord
{
    /// <summary>Its number, rising.</summary>
    public required ulong Number { get; init; }

    /// <summary>Who decides.</summary>
    public required GroupRecord Group { get; init; }

    /// <summary>Who must agree, too, because they are to decide alone next; null otherwise.</summary>
    public GroupRecord? Next { get; init; }

    public required long SizeBytes { get; init; }
}

/// <summary>Where a volume is attached.</summary>
internal sealed record AttachmentRecord
{
    public required uint Node { get; init; }

    /// <summary>The life of the node's daemon.</summary>
    public required ulong Nonce { get; init; }

    /// <summary>The first of the epochs that it was given last; there are
    /// <see cref="ClusterRules.EpochsAtOnce"/> of them.</summary>
    public required ulong Epoch { get; init; }

    /// <summary>Whether it is a ublk device there.</summary>
    public bool IsDevice { get; init; }

    /// <summary>
    /// Where NBD clients find it there: a path, or HOST:PORT; empty for the usual socket; null for nowhere.
    /// </summary>
    public string? Nbd { get; init; }

    /// <summary>In place of <see cref="Nbd"/> where clients have to use TLS.</summary>
    public SecureNbd? SecureNbd { get; init; }

    /// <summary>Where NBD clients find it, with TLS or without.</summary>
    [JsonIgnore]
    public string? NbdAddress => SecureNbd?.Address ?? Nbd;

    /// <summary>Why the cluster has chosen this node by itself; null where an operator has.</summary>
    public string? Reason { get; init; }
}

/// <summary>A volume.</summary>
internal sealed record VolumeRecord
{
    /// <summary>What people call it; unique.</summary>
    public required string Name { get; init; }

    /// <summary>What replicas call it, 32 hexadecimal digits.</summary>
    public required string Id { get; init; }

    /// <summary>Logical block in bytes.</summary>
    public required int BlockBytes { get; init; }

    /// <summary>Whether replicas keep checksums.</summary>
    public bool HasChecksums { get; init; }

    public Acknowledgement Acknowledges { get; init; }

    public QuorumLossPolicy OnQuorumLoss { get; init; }

    public FailoverPolicy Failover { get; init; }

    /// <summary>How often it was attached elsewhere by itself of late; null for never.</summary>
    public FailoverHistory? Failovers { get; init; }

    public VolumeStanding Standing { get; init; }

    /// <summary>All of its replicas, also those that do not decide yet, or no more.</summary>
    public required IReadOnlyList<ReplicaRecord> Replicas { get; init; }

    /// <summary>The highest number that a replica was given.</summary>
    public required uint LastReplica { get; init; }

    /// <summary>The newest configuration: who attaches the volume begins with it.</summary>
    public required ConfigurationRecord Configuration { get; init; }

    /// <summary>Number of the newest configuration that replicas are known to have in force.</summary>
    public required ulong InForce { get; init; }

    /// <summary>The highest epoch that was given out.</summary>
    public ulong Epoch { get; init; }

    /// <summary>Where it is attached; null for nowhere.</summary>
    public AttachmentRecord? Attachment { get; init; }

    /// <summary>Revision of the last change.</summary>
    public required ulong Version { get; init; }
}

/// <summary>
/// What the cluster knows: everything but data. Immutable; one follows the other, each by one command.
/// </summary>
internal sealed record ClusterState
{
    /// <summary>Before the cluster was made.</summary>
    public static ClusterState Empty { get; } = new();

    /// <summary>Names the cluster, 32 hexadecimal digits; empty before it was made.</summary>
    public string Cluster { get; init; } = "";

    /// <summary>Who issues certificates; null before the cluster was made.</summary>
    public AuthorityRecord? Authority { get; init; }

    /// <summary>
    /// Rises with every command that changes it: by 1, or far where some may have been forgotten
    /// (<see cref="SkipRevisions"/>). So of two states the one with the higher revision is the newer one.
    /// </summary>
    public ulong Revision { get; init; }

    /// <summary>
    /// The newest kind of commands that the log has had. A program that does not know one passes over it, and
    /// has another state from then on: it must not keep the log.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Level { get; init; }

    /// <summary>
    /// How many times what is free on a disk may be promised to volumes: 1 to
    /// <see cref="ClusterRules.MaxOvercommit"/>.
    /// </summary>
    [JsonIgnore]
    public double Overcommit => OvercommitSet ?? 1;

    /// <summary>What an operator has set it to; null for nothing.</summary>
    [JsonPropertyName("overcommit")]
    public double? OvercommitSet { get; init; }

    /// <summary>By rising number.</summary>
    public IReadOnlyList<NodeRecord> Nodes { get; init; } = [];

    public IReadOnlyList<TokenRecord> Tokens { get; init; } = [];

    /// <summary>By rising name.</summary>
    public IReadOnlyList<VolumeRecord> Volumes { get; init; } = [];

    /// <summary>The state without what only those may know who keep it.</summary>
    public ClusterState WithoutSecrets() => this with
    {
        Authority = Authority is { } authority ? authority with { KeyPem = "" } : null,
        Tokens = [.. Tokens.Select(token => token with { SecretHash = "" })],
    };

    /// <summary>A node that was not removed; null where there is none.</summary>
    public NodeRecord? Node(uint id) =>
        Nodes.FirstOrDefault(node => node.Id == id && node.Standing != NodeStanding.Removed);

    /// <summary>A volume by its name; null where there is none.</summary>
    public VolumeRecord? Volume(string name) => Volumes.FirstOrDefault(volume => volume.Name == name);
}
