using System.Text.Json.Serialization;
using Ublk.Node.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Contracts;

// A member with a default has 'set': the generated reader sets members with 'init' always, to nothing where
// the JSON has none.

/// <summary>Makes a cluster, or joins one.</summary>
internal sealed record NodeRequest
{
    /// <summary>What people call the node; null for the host's name.</summary>
    public string? Name { get; init; }

    /// <summary>Where other nodes reach it: HOST or HOST:PORT.</summary>
    public required string Address { get; init; }

    /// <summary>What fails together with it; empty for its own.</summary>
    public string Domain { get; set; } = "";

    /// <summary>The join token; null makes a cluster.</summary>
    public string? Token { get; init; }
}

/// <summary>A leave to join that is to be made.</summary>
/// <param name="TtlSeconds">How long it is good for, 1 s to 30 days.</param>
/// <param name="Uses">How many nodes it admits, 1 to 1000.</param>
internal sealed record TokenRequest(long TtlSeconds = TokenRequest.UsualTtlSeconds, int Uses = 1)
{
    /// <summary>An hour.</summary>
    public const long UsualTtlSeconds = 3600;
}

/// <summary>A leave to join.</summary>
/// <param name="Id">Its name.</param>
/// <param name="ExpiresAt">From when on it is void.</param>
/// <param name="UsesLeft">Nodes that it still admits.</param>
/// <param name="Token">What the new node is to be given; null but when it was made just now.</param>
internal sealed record TokenView(string Id, DateTimeOffset ExpiresAt, int UsesLeft, string? Token = null);

/// <summary>A replica that is to be made anew where more room is.</summary>
/// <param name="Volume">Name of the volume.</param>
/// <param name="Replica">The replica that goes.</param>
/// <param name="From">Its node.</param>
/// <param name="To">The node of the one that takes its place.</param>
/// <param name="SizeBytes">Size of the volume.</param>
internal sealed record ReplicaMoveView(string Volume, uint Replica, string From, string To, long SizeBytes);

/// <summary>A volume that is to be made.</summary>
internal sealed record VolumeRequest
{
    public required string Name { get; init; }

    public required long SizeBytes { get; init; }

    /// <summary>
    /// Number of replicas; 0 for as many as nodes are named, or else 3, or as many as there are nodes.
    /// </summary>
    public int Replicas { get; init; }

    /// <summary>W; 0 for a majority.</summary>
    public int WriteQuorum { get; init; }

    /// <summary>Logical block, 512 or 4096.</summary>
    public int BlockBytes { get; set; } = 4096;

    /// <summary>Whether replicas keep checksums.</summary>
    public bool HasChecksums { get; init; }

    public Acknowledgement Acknowledges { get; init; }

    public QuorumLossPolicy OnQuorumLoss { get; init; }

    public FailoverPolicy Failover { get; init; }

    /// <summary>Whether no two replicas may be in one failure domain.</summary>
    public bool RequiresDomains { get; init; }

    /// <summary>Names of the nodes that are to have the replicas; empty lets the cluster choose.</summary>
    public IReadOnlyList<string> Nodes { get; set; } = [];
}

/// <summary>A volume is to be attached.</summary>
internal sealed record AttachRequest
{
    /// <summary>Name of the node; null for the one that is asked.</summary>
    public string? Node { get; init; }

    /// <summary>Whether it is to be a ublk device there.</summary>
    public bool Ublk { get; init; }

    /// <summary>
    /// Where NBD clients are to find it there: a path or HOST:PORT; empty for the usual socket; null for
    /// nowhere.
    /// </summary>
    public string? Nbd { get; init; }

    /// <summary>For NBD over TLS: the server's certificate, a PEM file on the node that has it.</summary>
    public string? TlsCert { get; init; }

    /// <summary>The file with its key.</summary>
    public string? TlsKey { get; init; }

    /// <summary>The file with the certificates of those whose clients may connect.</summary>
    public string? TlsCa { get; init; }

    /// <summary>Whether it may be attached elsewhere now, by a node that is gone.</summary>
    public bool TakesOver { get; init; }
}

/// <summary>A volume is to be detached.</summary>
/// <param name="IsForced">
/// Also where its device is in use, or the node that has it does not answer.
/// </param>
internal sealed record DetachRequest(bool IsForced = false);

/// <summary>A volume is to move to another node.</summary>
/// <param name="Node">Name of the node.</param>
internal sealed record MoveRequest(string Node);

/// <summary>A volume is to be larger.</summary>
/// <param name="SizeBytes">The new size.</param>
internal sealed record ResizeRequest(long SizeBytes);

/// <summary>A volume is to get a replica, or one in the place of another.</summary>
/// <param name="Node">Name of the node; null lets the cluster choose.</param>
/// <param name="WriteQuorum">W from then on; 0 for a majority, or with a replacement for what it was.</param>
internal sealed record ReplicaRequest(string? Node = null, int WriteQuorum = 0);

/// <summary>What is to be known of a node.</summary>
/// <param name="Domain">What fails together with it, such as a rack; empty where nothing else does.</param>
internal sealed record NodeChange(string Domain);

/// <summary>Options of a volume; what is null stays.</summary>
internal sealed record VolumeSettings
{
    public Acknowledgement? Acknowledges { get; init; }

    public QuorumLossPolicy? OnQuorumLoss { get; init; }

    public FailoverPolicy? Failover { get; init; }

    public int? WriteQuorum { get; init; }
}

/// <summary>A node as the cluster sees it.</summary>
internal sealed record NodeView
{
    public required uint Id { get; init; }

    public required string Name { get; init; }

    public required string Address { get; init; }

    public required string Domain { get; init; }

    public required NodeStanding Standing { get; init; }

    /// <summary>Whether it answers.</summary>
    public required bool IsReachable { get; init; }

    /// <summary>Why not; null when it does.</summary>
    public string? Problem { get; init; }

    /// <summary>Whether it keeps the cluster's metadata.</summary>
    public required bool IsVoter { get; init; }

    /// <summary>Whether it leads them.</summary>
    public required bool IsLeader { get; init; }

    /// <summary>Version of its program; null while it does not answer.</summary>
    public string? Version { get; init; }

    /// <summary>Bytes left in its data directory; 0 while it does not answer.</summary>
    public long FreeBytes { get; init; }

    /// <summary>Size of the filesystem of its data directory; 0 while it does not answer.</summary>
    public long TotalBytes { get; init; }

    /// <summary>Bytes of it that are used, by whatever; null while it does not answer.</summary>
    public long? UsedBytes { get; init; }

    /// <summary>
    /// Bytes that its replicas may still come to take; null while it does not answer, or from an older
    /// program.
    /// </summary>
    public long? PromisedBytes { get; init; }

    /// <summary>Replicas that it has, by the cluster's metadata.</summary>
    public required int Replicas { get; init; }

    /// <summary>Volumes that are attached there, by the cluster's metadata.</summary>
    public required int Attachments { get; init; }

    /// <summary>When its certificate expires; null while it does not answer.</summary>
    public DateTimeOffset? CertificateExpiresAt { get; init; }

    /// <summary>Why its certificate has not been renewed for long; null while nothing is wrong.</summary>
    public string? CertificateProblem { get; init; }

    /// <summary>Files of replicas there that no volume of the cluster has.</summary>
    public IReadOnlyList<string> Orphans { get; set; } = [];

    /// <summary>What its disk was found to do when it joined; null while it does not answer.</summary>
    public string? Disk { get; init; }
}

/// <summary>A replica as the cluster sees it.</summary>
internal sealed record ReplicaView
{
    public required uint Id { get; init; }

    /// <summary>Name of its node.</summary>
    public required string Node { get; init; }

    /// <summary>Whether it decides, or learns.</summary>
    public required bool Decides { get; init; }

    /// <summary>
    /// closed, behind, resyncing, or in-sync, as who has the volume attached sees it; open while it is
    /// attached nowhere and the replica is well; unknown where nobody answers.
    /// </summary>
    [JsonConverter(typeof(StageConverter<ReplicaStage>))]
    [JsonIgnore(Condition = JsonIgnoreCondition.Never)]
    public required ReplicaStage? Stage { get; init; }

    /// <summary>Regions of 1 MiB that it misses; null where it is not known.</summary>
    public long? MissingRegions { get; init; }

    /// <summary>
    /// Bytes of them that are brought to it each second, lately; null where nothing is copied, or it is not
    /// known yet.
    /// </summary>
    public long? CopiedBytesPerSecond { get; init; }

    /// <summary>Seconds until it misses nothing, at that rate; null where that is not known.</summary>
    public long? SecondsLeft { get; init; }

    /// <summary>Why it is not in sync; null when it is, or nothing is known.</summary>
    public string? Problem { get; init; }

    /// <summary>What its disk did to its bytes; null for nothing.</summary>
    public string? Damage { get; init; }
}

/// <summary>Where a volume is attached.</summary>
internal sealed record AttachmentView
{
    /// <summary>Name of the node.</summary>
    public required string Node { get; init; }

    public required ulong Epoch { get; init; }

    /// <summary>How far its writer is; unknown where the node does not answer.</summary>
    [JsonConverter(typeof(StageConverter<PrimaryStage>))]
    [JsonIgnore(Condition = JsonIgnoreCondition.Never)]
    public required PrimaryStage? Stage { get; init; }

    /// <summary>Path of the device; null for none.</summary>
    public string? Device { get; init; }

    /// <summary>How NBD clients reach it; null for not at all.</summary>
    public string? Nbd { get; init; }

    /// <summary>Why it is not served; null when it is.</summary>
    public string? Problem { get; init; }
}

/// <summary>A volume as the cluster sees it.</summary>
internal sealed record VolumeView
{
    public required string Name { get; init; }

    public required string Id { get; init; }

    public required long SizeBytes { get; init; }

    public required int BlockBytes { get; init; }

    public required bool HasChecksums { get; init; }

    public required Acknowledgement Acknowledges { get; init; }

    public required QuorumLossPolicy OnQuorumLoss { get; init; }

    public required FailoverPolicy Failover { get; init; }

    public required VolumeStanding Standing { get; init; }

    /// <summary>W.</summary>
    public required int WriteQuorum { get; init; }

    /// <summary>Number of the newest configuration.</summary>
    public required ulong Configuration { get; init; }

    /// <summary>Whether a change of who decides is under way.</summary>
    public required bool IsChanging { get; init; }

    /// <summary>
    /// healthy, degraded, suspended, detached, creating, deleting or unknown: the worst that is so.
    /// </summary>
    public required string Health { get; init; }

    /// <summary>
    /// What the loss of one replica more would do: goes-on, goes-on-slower, stands-still or loses-data; null
    /// while it is not served.
    /// </summary>
    public string? NextLoss { get; init; }

    /// <summary>
    /// What replicas miss, how long that lasts, and what a loss would do meanwhile, for people; null where
    /// all are in sync, or it is not served.
    /// </summary>
    public string? Outlook { get; init; }

    public required IReadOnlyList<ReplicaView> Replicas { get; init; }

    /// <summary>Null while it is attached nowhere.</summary>
    public AttachmentView? Attachment { get; init; }
}

/// <summary>How far long work is.</summary>
internal enum JobStage
{
    Running,
    Done,
    Failed,
}

/// <summary>Long work that the node does which was asked: a resync, a scrub, a move of a replica.</summary>
internal sealed record JobView
{
    public required ulong Id { get; init; }

    /// <summary>What it is about, for people.</summary>
    public required string Title { get; init; }

    public required JobStage Stage { get; init; }

    /// <summary>What it does now, or how it ended, for people.</summary>
    public required string Step { get; init; }

    /// <summary>How far it is, 0 to 1; null where that is not known.</summary>
    public double? Progress { get; init; }

    /// <summary>Exit code of a command that waited for it; 0 while it runs.</summary>
    public required int ExitCode { get; init; }

    /// <summary>Rises with every change.</summary>
    public required ulong Version { get; init; }

    public required DateTimeOffset BeganAt { get; init; }
}

/// <summary>One thing that is so, and what to do about it.</summary>
/// <param name="Code">Names the kind of it, kebab-case.</param>
/// <param name="Severity">ok, note, warning or critical.</param>
/// <param name="Text">What is so, and why.</param>
/// <param name="Command">The safe command that mends it, or shows more; null where nothing is to be done.
/// </param>
internal sealed record Finding(string Code, string Severity, string Text, string? Command = null);

/// <summary>What a volume is like, and why.</summary>
/// <param name="Volume">The volume.</param>
/// <param name="Findings">The worst first; at least one.</param>
internal sealed record Explanation(VolumeView Volume, IReadOnlyList<Finding> Findings);

/// <summary>Something that happened in the cluster, or that this node did.</summary>
/// <param name="Id">Rises by one, within one life of the daemon.</param>
/// <param name="At">When.</param>
/// <param name="Kind">Names the kind of it, kebab-case.</param>
/// <param name="Subject">The volume or node it is about.</param>
/// <param name="Text">For people.</param>
internal sealed record EventView(ulong Id, DateTimeOffset At, string Kind, string Subject, string Text);

/// <summary>An error as RFC 9457 has it, with the exit code of a command that meets it.</summary>
internal sealed record Problem
{
    /// <summary>Names the kind: about:blank.</summary>
    public string Type { get; set; } = "about:blank";

    public required string Title { get; init; }

    /// <summary>Status code of HTTP.</summary>
    public required int Status { get; init; }

    /// <summary>What is wrong, where, and what mends it.</summary>
    public required string Detail { get; init; }

    public required int ExitCode { get; init; }
}
