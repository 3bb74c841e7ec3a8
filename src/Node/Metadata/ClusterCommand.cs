using System.Text.Json.Serialization;

namespace Ublk.Node.Metadata;

/// <summary>
/// A change of the cluster's state, in the order of the log. What was looked at to decide it is named by its
/// version: where that has changed meanwhile, nothing is done, and the proposer is told.
/// </summary>
[JsonPolymorphic(TypeDiscriminatorPropertyName = "command")]
[JsonDerivedType(typeof(MakeCluster), "make-cluster")]
[JsonDerivedType(typeof(AddToken), "add-token")]
[JsonDerivedType(typeof(RevokeToken), "revoke-token")]
[JsonDerivedType(typeof(AdmitNode), "admit-node")]
[JsonDerivedType(typeof(ChangeNode), "change-node")]
[JsonDerivedType(typeof(CreateVolume), "create-volume")]
[JsonDerivedType(typeof(ChangeVolume), "change-volume")]
[JsonDerivedType(typeof(DeleteVolume), "delete-volume")]
[JsonDerivedType(typeof(AttachVolume), "attach-volume")]
[JsonDerivedType(typeof(DetachVolume), "detach-volume")]
[JsonDerivedType(typeof(AddReplica), "add-replica")]
[JsonDerivedType(typeof(DropReplica), "drop-replica")]
[JsonDerivedType(typeof(Configure), "configure")]
[JsonDerivedType(typeof(ConfirmConfiguration), "confirm-configuration")]
[JsonDerivedType(typeof(SkipRevisions), "skip-revisions")]
[JsonDerivedType(typeof(ReplaceAuthority), "replace-authority")]
[JsonDerivedType(typeof(ChangeCluster), "change-cluster")]
internal abstract record ClusterCommand;

/// <summary>The first command: the cluster, and its first node.</summary>
/// <param name="Cluster">32 hexadecimal digits.</param>
/// <param name="Authority">Issues the certificates of nodes.</param>
/// <param name="First">The node that makes it; its number is 1.</param>
internal sealed record MakeCluster(string Cluster, AuthorityRecord Authority, NodeSpecification First)
    : ClusterCommand;

/// <summary>What a node says of itself when it joins.</summary>
/// <param name="Name">What people call it.</param>
/// <param name="Address">Where other nodes reach it: HOST:PORT.</param>
/// <param name="Domain">What fails together with it; empty for its own.</param>
/// <param name="Key">SHA-256 of its public key, 64 hexadecimal digits.</param>
internal sealed record NodeSpecification(string Name, string Address, string Domain, string Key);

/// <summary>A new leave to join.</summary>
/// <param name="Token">The token.</param>
internal sealed record AddToken(TokenRecord Token) : ClusterCommand;

/// <summary>A leave to join is void from now on.</summary>
/// <param name="Token">Its name.</param>
internal sealed record RevokeToken(string Token) : ClusterCommand;

/// <summary>
/// A node joins by a token, one use of which is taken. Asked again with the same key, it is the same node.
/// </summary>
/// <param name="Token">Name of the token.</param>
/// <param name="SecretHash">SHA-256 of the secret that the node has shown.</param>
/// <param name="NowMs">Unix time in milliseconds, by who proposes this.</param>
/// <param name="Node">The node.</param>
internal sealed record AdmitNode(string Token, string SecretHash, long NowMs, NodeSpecification Node)
    : ClusterCommand;

/// <summary>A node changes; what is null stays.</summary>
/// <param name="Node">Its number.</param>
/// <param name="Version">Of the record that was looked at.</param>
internal sealed record ChangeNode(uint Node, ulong Version) : ClusterCommand
{
    public NodeStanding? Standing { get; init; }

    public string? Domain { get; init; }

    public IReadOnlyList<string>? Keys { get; init; }
}

/// <summary>A new volume, whose replicas are to be made.</summary>
/// <param name="Name">What people call it.</param>
/// <param name="Id">32 hexadecimal digits, chosen at random.</param>
/// <param name="SizeBytes">A multiple of the block.</param>
/// <param name="BlockBytes">512 or 4096.</param>
/// <param name="WriteQuorum">W, 1 to the number of replicas.</param>
/// <param name="Replicas">Where they are to lie, and the life of each; number and place follow the order.
/// </param>
internal sealed record CreateVolume(
    string Name, string Id, long SizeBytes, int BlockBytes, int WriteQuorum,
    IReadOnlyList<ReplicaSpecification> Replicas) : ClusterCommand
{
    public bool HasChecksums { get; init; }

    public Acknowledgement Acknowledges { get; init; }

    public QuorumLossPolicy OnQuorumLoss { get; init; }

    public FailoverPolicy Failover { get; init; }
}

/// <summary>A replica that is to be made.</summary>
/// <param name="Node">Where.</param>
/// <param name="Incarnation">32 hexadecimal digits, chosen at random.</param>
internal sealed record ReplicaSpecification(uint Node, string Incarnation);

/// <summary>A volume changes; what is null stays.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Version">Of the record that was looked at.</param>
internal sealed record ChangeVolume(string Volume, ulong Version) : ClusterCommand
{
    /// <summary>Creating becomes ready; what is not attached becomes deleting; nothing else.</summary>
    public VolumeStanding? Standing { get; init; }

    public Acknowledgement? Acknowledges { get; init; }

    public QuorumLossPolicy? OnQuorumLoss { get; init; }

    public FailoverPolicy? Failover { get; init; }
}

/// <summary>A volume whose replicas are gone is forgotten.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Version">Of the record that was looked at; it is being deleted.</param>
internal sealed record DeleteVolume(string Volume, ulong Version) : ClusterCommand;

/// <summary>
/// A node is to have a volume, or makes another attempt to: it is given epochs above all that were given
/// before. Another node has it no more by that, whether it knows or not: the replicas see to it.
/// </summary>
/// <param name="Volume">Its name.</param>
/// <param name="Node">Who.</param>
/// <param name="Nonce">The life of the node's daemon.</param>
/// <param name="After">
/// The epoch that was given out last, as far as who asks knows; it is refused where there was another one
/// since, unless that was of the same life.
/// </param>
/// <param name="Above">An epoch that replicas have promised; the one given is above it, too.</param>
internal sealed record AttachVolume(string Volume, uint Node, ulong Nonce, ulong After, ulong Above)
    : ClusterCommand
{
    /// <summary>Whether it may be attached elsewhere now, or to another life of this node.</summary>
    public bool TakesOver { get; init; }

    /// <summary>Whether it is a ublk device there.</summary>
    public bool IsDevice { get; init; }

    /// <summary>Where NBD clients find it there; null for nowhere.</summary>
    public string? Nbd { get; init; }

    /// <summary>In place of <see cref="Nbd"/> where clients have to use TLS.</summary>
    public SecureNbd? SecureNbd { get; init; }

    /// <summary>Why the cluster does this by itself (<see cref="FailoverRules"/>); null for an operator.
    /// </summary>
    public string? Reason { get; init; }

    /// <summary>With a reason: Unix time in milliseconds, by who proposes this.</summary>
    public long NowMs { get; init; }
}

/// <summary>A volume is attached no more.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Epoch">Of the attachment that ends.</param>
internal sealed record DetachVolume(string Volume, ulong Epoch) : ClusterCommand;

/// <summary>A volume gets one more replica, which learns and does not decide yet.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Version">Of the record that was looked at.</param>
/// <param name="Replica">Where, and its life.</param>
internal sealed record AddReplica(string Volume, ulong Version, ReplicaSpecification Replica)
    : ClusterCommand;

/// <summary>A replica that does not decide is forgotten.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Version">Of the record that was looked at.</param>
/// <param name="Replica">Its number.</param>
internal sealed record DropReplica(string Volume, ulong Version, uint Replica) : ClusterCommand;

/// <summary>
/// The next configuration of a volume: larger, or with others who decide. Who decide change in two steps:
/// first both groups must agree, then the new one alone.
/// </summary>
/// <param name="Volume">Its name.</param>
/// <param name="Version">Of the record that was looked at; its configuration is in force.</param>
/// <param name="Next">The configuration; its number is the next one.</param>
internal sealed record Configure(string Volume, ulong Version, ConfigurationRecord Next) : ClusterCommand;

/// <summary>A configuration has come into force on the replicas.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Number">Its number.</param>
internal sealed record ConfirmConfiguration(string Volume, ulong Number) : ClusterCommand;

/// <summary>
/// The metadata has forgotten commands, or may have: it was recovered, or restored from a copy. Revisions go
/// on above all that were given out before, so none of them ever names two states, and who had seen what is
/// forgotten follows again. Nothing else changes.
/// </summary>
/// <param name="Above">
/// The highest revision that may have been given out; at most <see cref="Farthest"/> above the one now.
/// </param>
internal sealed record SkipRevisions(ulong Above) : ClusterCommand
{
    /// <summary>More than are ever forgotten; 2^21 such steps fit into what JSON holds exactly.</summary>
    public const ulong Farthest = 1ul << 32;
}

/// <summary>
/// Another authority issues certificates from now on. Of <see cref="ClusterRules.AuthorityLevel"/>: who keeps
/// the metadata has to know it before it may be proposed.
/// </summary>
/// <param name="Former">What was looked at: certificates of the authorities so far.</param>
/// <param name="Next">The authorities from now on, and the key of the one that issues.</param>
internal sealed record ReplaceAuthority(string Former, AuthorityRecord Next) : ClusterCommand;

/// <summary>
/// What holds for all nodes changes. Of <see cref="ClusterRules.SettingsLevel"/>, as above.
/// </summary>
/// <param name="Overcommit">See <see cref="ClusterState.Overcommit"/>.</param>
internal sealed record ChangeCluster(double Overcommit) : ClusterCommand;

/// <summary>How a command ended.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<CommandStatus>))]
internal enum CommandStatus
{
    /// <summary>It was carried out, or had been before.</summary>
    Done,
    /// <summary>What it was decided by has changed; look again.</summary>
    Conflict,
    /// <summary>What it names does not exist.</summary>
    NotFound,
    /// <summary>What it makes exists.</summary>
    Exists,
    /// <summary>It must not be.</summary>
    Refused,
    /// <summary>It makes no sense: a value is out of its range.</summary>
    Invalid,
}

/// <summary>The answer to a command.</summary>
internal sealed record CommandAnswer
{
    public required CommandStatus Status { get; init; }

    /// <summary>What is wrong, for people; null when it was done.</summary>
    public string? Problem { get; init; }

    /// <summary>Revision of the state after it.</summary>
    public ulong Revision { get; init; }

    /// <summary>Number of the node that was admitted, or of the replica that was added; else 0.</summary>
    public uint Number { get; init; }

    /// <summary>
    /// The first of <see cref="ClusterRules.EpochsAtOnce"/> epochs that were given; 0 otherwise.
    /// </summary>
    public ulong Epoch { get; init; }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(ClusterCommand))]
[JsonSerializable(typeof(CommandAnswer))]
[JsonSerializable(typeof(ClusterState))]
[JsonSerializable(typeof(SavedState))]
[JsonSerializable(typeof(MetadataView))]
internal sealed partial class MetadataJson : JsonSerializerContext;
