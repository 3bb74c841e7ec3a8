using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

// A member with a default uses 'set': the generated reader always assigns 'init' members, and would overwrite
// the default if the JSON omits the member.

/// <summary>A request to create a join token.</summary>
/// <param name="TtlSeconds">How long it is valid, 1 s to 30 days.</param>
/// <param name="Uses">How many nodes it admits, 1 to 1000.</param>
internal sealed record TokenRequest(long TtlSeconds = TokenRequest.UsualTtlSeconds, int Uses = 1)
{
    /// <summary>An hour.</summary>
    public const long UsualTtlSeconds = 3600;
}

/// <summary>A join token.</summary>
/// <param name="Id">Its name.</param>
/// <param name="ExpiresAt">When it expires.</param>
/// <param name="UsesLeft">How many more nodes can join with it.</param>
/// <param name="Token">The secret text for the new node; null except in the reply that creates it.</param>
internal sealed record TokenView(string Id, DateTimeOffset ExpiresAt, int UsesLeft, string? Token = null);

/// <summary>A planned move of a replica to a node that is less full.</summary>
/// <param name="Volume">Name of the volume.</param>
/// <param name="Replica">The replica to replace.</param>
/// <param name="From">Its node.</param>
/// <param name="To">The node of the new replica.</param>
/// <param name="SizeBytes">Size of the volume.</param>
internal sealed record ReplicaMoveView(string Volume, uint Replica, string From, string To, long SizeBytes)
{
    /// <summary>The disk that it leaves; null for the node's data directory.</summary>
    public string? FromDisk { get; init; }

    /// <summary>The disk that it moves to; null for the node's data directory.</summary>
    public string? ToDisk { get; init; }

    /// <summary>True if the volume is attached to the node that it leaves, so reads become remote.</summary>
    public bool? LeavesHost { get; init; }
}

/// <summary>A request to create a volume.</summary>
internal sealed record VolumeRequest : PolicySettings
{
    /// <summary>Its name: 1 to 63 lowercase letters, digits, "-" and ".", beginning with a letter.</summary>
    public required string Name { get; init; }

    /// <summary>Size in bytes, a multiple of the block size, up to 64 TiB.</summary>
    public required long SizeBytes { get; init; }

    /// <summary>
    /// Number of replicas; 0 for one on each named node, or else 3 (fewer if fewer nodes are active).
    /// </summary>
    public int Replicas { get; init; }

    /// <summary>The write quorum W; 0 for a majority.</summary>
    public int WriteQuorum { get; init; }

    /// <summary>Logical block size in bytes, 512 or 4096.</summary>
    public int BlockBytes { get; set; } = 4096;

    /// <summary>Whether every read is verified, so that none is zero-copy.</summary>
    public bool HasChecksums { get; init; }

    /// <summary>When a write is acknowledged; the default is applied.</summary>
    public Acknowledgement Acknowledges { get; init; }

    /// <summary>What happens while fewer than W replicas are available; the default is suspend.</summary>
    public QuorumLossPolicy OnQuorumLoss { get; init; }

    /// <summary>How the volume moves if its attached node fails; the default is manual.</summary>
    public FailoverPolicy Failover { get; init; }

    /// <summary>
    /// Whether it may go on without absent replicas; the default is auto for two replicas in a cluster with a
    /// witness, else never.
    /// </summary>
    public DegradePolicy? Degrade { get; init; }

    /// <summary>Whether each replica must be in a different failure domain.</summary>
    public bool RequiresDomains { get; init; }

    /// <summary>Names of the nodes for the replicas; empty lets the cluster choose.</summary>
    public IReadOnlyList<string> Nodes { get; set; } = [];

    /// <summary>A node that gets one of the replicas if the cluster chooses, and it can take one.</summary>
    public string? PreferredNode { get; init; }

    /// <summary>
    /// Names the source from which the caller is going to fill it; null for an empty volume. It cannot be
    /// used before endFill.
    /// </summary>
    public string? Filling { get; init; }

    /// <summary>
    /// The snapshot that it is a clone of, as VOLUME@NAME; null for none. Unless the reply has a restore, the
    /// clone can be used at once.
    /// </summary>
    public string? From { get; init; }

    /// <summary>
    /// Whether it may begin with fewer replicas, if they make its write quorum; the cluster adds the others
    /// when it can. Not with named nodes.
    /// </summary>
    public bool? AllowsDegraded { get; init; }

    /// <summary>True if its data comes from encrypted disks, which only a plain class may leave.</summary>
    public bool? WasEncrypted { get; init; }

    /// <summary>True to get the hashed serial number, as the volume that it restores had.</summary>
    public bool? HasHashedSerial { get; init; }

    /// <summary>Its labels, at most 64.</summary>
    public IReadOnlyDictionary<string, string>? Labels { get; init; }
}

/// <summary>A request to attach a volume.</summary>
internal sealed record AttachRequest
{
    /// <summary>Name of the node; null for the node that receives the request.</summary>
    public string? Node { get; init; }

    /// <summary>Whether to create a block device on that node: of ublk, or else of kernel NBD.</summary>
    public bool Ublk { get; init; }

    /// <summary>
    /// The NBD address: a path or HOST:PORT; empty for the default socket; null for no NBD.
    /// </summary>
    public string? Nbd { get; init; }

    /// <summary>
    /// The path of a vhost-user-blk socket for one guest; empty for the default one; null for none. It
    /// excludes the other frontends.
    /// </summary>
    public string? VhostUser { get; init; }

    /// <summary>
    /// The NQN of the one host that may use it over NVMe/TCP; null for none. It excludes the other frontends.
    /// </summary>
    public string? Nvme { get; init; }

    /// <summary>
    /// The DH-HMAC-CHAP secret that the host must prove; empty for none; null keeps the one that it had last,
    /// and is refused if there is none.
    /// </summary>
    public string? NvmeSecret { get; init; }

    /// <summary>For NBD over TLS: the server's certificate, a PEM file on the attached node.</summary>
    public string? TlsCert { get; init; }

    /// <summary>The file with the server's private key.</summary>
    public string? TlsKey { get; init; }

    /// <summary>The file with the CA certificates that clients are verified against.</summary>
    public string? TlsCa { get; init; }

    /// <summary>Whether to serve NBD without TLS. A TCP address needs either this or the TLS files.</summary>
    public bool? IsInsecure { get; init; }

    /// <summary>
    /// Whether to take the volume over if it is still attached to a failed node. It keeps that attachment's
    /// frontends, TLS files and read-only, unless the request says otherwise.
    /// </summary>
    public bool TakesOver { get; init; }

    /// <summary>The node to take it from; the takeover is refused if a third node has the volume.</summary>
    public string? Holder { get; init; }

    /// <summary>Whether the device and the export refuse writes.</summary>
    public bool? IsReadOnly { get; init; }

    /// <summary>The request for the frontends that an attachment has.</summary>
    public static AttachRequest Of(AttachmentRecord attachment) => new()
    {
        Ublk = attachment.IsDevice, Nbd = attachment.NbdAddress, VhostUser = attachment.VhostUser,
        Nvme = attachment.Nvme, IsReadOnly = attachment.IsReadOnly ? true : null,
        TlsCert = attachment.SecureNbd?.Certificate, TlsKey = attachment.SecureNbd?.Key,
        TlsCa = attachment.SecureNbd?.Authority, IsInsecure = NbdAddress.IsTcp(attachment.Nbd) ? true : null,
    };
}

/// <summary>A request to detach a volume.</summary>
/// <param name="IsForced">Detach even if the device is in use or the attached node is unreachable.</param>
internal sealed record DetachRequest(bool IsForced = false)
{
    /// <summary>The node to detach it from; the request is refused if another node has the volume.</summary>
    public string? Holder { get; init; }
}

/// <summary>A request to move a volume's attachment to another node.</summary>
/// <param name="Node">Name of the node.</param>
internal sealed record MoveRequest(string Node);

/// <summary>A request to grow a volume.</summary>
/// <param name="SizeBytes">The new size.</param>
internal sealed record ResizeRequest(long SizeBytes);

/// <summary>A request to add, remove or replace a replica.</summary>
/// <param name="Node">Name of the node; null lets the cluster choose.</param>
/// <param name="WriteQuorum">The new write quorum; 0 for a majority, or unchanged for a replacement.</param>
internal sealed record ReplicaRequest(string? Node = null, int WriteQuorum = 0)
{
    /// <summary>Whether the snapshots on the replica that leaves may be lost.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool DropSnapshots { get; init; }

    /// <summary>Whether a lost replica may leave although only it may have the correct data.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool AcceptDamage { get; init; }
}

/// <summary>Settings of a volume; null leaves a setting unchanged.</summary>
internal sealed record VolumeSettings : PolicySettings
{
    /// <summary>When a write is acknowledged.</summary>
    public Acknowledgement? Acknowledges { get; init; }

    /// <summary>What happens while fewer than W replicas are available.</summary>
    public QuorumLossPolicy? OnQuorumLoss { get; init; }

    /// <summary>How the volume moves if its attached node fails.</summary>
    public FailoverPolicy? Failover { get; init; }

    /// <summary>Whether it may go on without absent replicas.</summary>
    public DegradePolicy? Degrade { get; init; }

    /// <summary>Whether every read is verified, so that none is zero-copy.</summary>
    public bool? HasChecksums { get; init; }

    /// <summary>The write quorum W.</summary>
    public int? WriteQuorum { get; init; }

    /// <summary>
    /// The number of replicas. The cluster adds or removes replicas afterwards, until it holds.
    /// </summary>
    public int? Replicas { get; init; }
}
