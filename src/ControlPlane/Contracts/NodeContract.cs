using System.Text.Json.Serialization;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to create or join a cluster.</summary>
internal sealed record NodeRequest
{
    /// <summary>Name of the node; null for the host name.</summary>
    public string? Name { get; init; }

    /// <summary>Where other nodes reach it: HOST or HOST:PORT; empty for that of a replaced node.</summary>
    public required string Address { get; init; }

    /// <summary>Its host on a network for replication; null for none.</summary>
    public string? DataAddress { get; init; }

    /// <summary>The lost node whose name, domain and replicas it takes over; null for none.</summary>
    public string? Replaces { get; init; }

    /// <summary>True if that node's added disks are lost too, so that all its replicas are rebuilt.</summary>
    public bool? WithoutDisks { get; init; }

    /// <summary>Whether it joins as a witness. A node that replaces a witness is one anyway.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsWitness { get; init; }

    /// <summary>Its failure domain; empty if it shares none with other nodes.</summary>
    public string Domain { get; set; } = "";

    /// <summary>The join token; null creates a cluster.</summary>
    public string? Token { get; init; }
}

/// <summary>A request to change a node's settings.</summary>
/// <param name="Domain">Its failure domain, such as a rack; empty if it shares none.</param>
internal sealed record NodeChange(string Domain);

/// <summary>A node as the cluster sees it.</summary>
internal sealed record NodeView
{
    /// <summary>Its number.</summary>
    public required uint Id { get; init; }

    /// <summary>Its name.</summary>
    public required string Name { get; init; }

    /// <summary>Where other nodes reach it: HOST:PORT.</summary>
    public required string Address { get; init; }

    /// <summary>Where it prefers replication traffic; null for its address.</summary>
    public string? DataAddress { get; init; }

    /// <summary>Its failure domain; empty if it shares none with other nodes.</summary>
    public required string Domain { get; init; }

    /// <summary>What it may be used for.</summary>
    public required NodeStanding Standing { get; init; }

    /// <summary>When its maintenance began; absent if it is not in maintenance.</summary>
    public DateTimeOffset? MaintenanceSince { get; init; }

    /// <summary>Whether it answers.</summary>
    public required bool IsReachable { get; init; }

    /// <summary>Why it is unreachable; null if it answers.</summary>
    public string? Problem { get; init; }

    /// <summary>
    /// The running nodes to which its link is broken; absent for none. Only the links of voters are known.
    /// </summary>
    public IReadOnlyList<string>? Unreached { get; init; }

    /// <summary>Whether it keeps the cluster's metadata.</summary>
    public required bool IsVoter { get; init; }

    /// <summary>
    /// Why this voter's log does not run or keep up, and what mends it; else absent. It does not vote
    /// meanwhile.
    /// </summary>
    public string? LogProblem { get; init; }

    /// <summary>True if it misses changes of the metadata, and so gets no new work; else absent.</summary>
    public bool? IsLagging { get; init; }

    /// <summary>
    /// True if this voter has not heard the leader or got its last change yet; else absent. No other voter
    /// may be stopped meanwhile.
    /// </summary>
    public bool? IsCatchingUp { get; init; }

    /// <summary>Milliseconds of a sync of this voter's metadata, if that is too slow; else absent.</summary>
    public int? SlowSyncMs { get; init; }

    /// <summary>Whether it is the metadata leader.</summary>
    public required bool IsLeader { get; init; }

    /// <summary>Whether it only votes on the metadata: it stores no replica and serves no volume.</summary>
    public bool IsWitness { get; init; }

    /// <summary>Version of its program; null while it does not answer.</summary>
    public string? Version { get; init; }

    /// <summary>The level of its program, as last reported; absent if that is unknown.</summary>
    public int? Level { get; init; }

    /// <summary>Free bytes on its disks; 0 while it does not answer.</summary>
    public long FreeBytes { get; init; }

    /// <summary>Size of its disks; 0 while it does not answer.</summary>
    public long TotalBytes { get; init; }

    /// <summary>Bytes used on its disks by all files; null while it does not answer.</summary>
    public long? UsedBytes { get; init; }

    /// <summary>Bytes that its replicas may still allocate; null while it does not answer.</summary>
    public long? PromisedBytes { get; init; }

    /// <summary>Number of replicas on it, according to the metadata.</summary>
    public required int Replicas { get; init; }

    /// <summary>The most replicas that it takes; absent if it does not tell.</summary>
    public int? MaxReplicas { get; init; }

    /// <summary>Whether it can make block devices; absent if it does not tell.</summary>
    public bool? HasDevices { get; init; }

    /// <summary>Number of volumes attached to it, according to the metadata.</summary>
    public required int Attachments { get; init; }

    /// <summary>When its certificate expires; null while it does not answer.</summary>
    public DateTimeOffset? CertificateExpiresAt { get; init; }

    /// <summary>Why renewal of its certificate keeps failing; null if there is no problem.</summary>
    public string? CertificateProblem { get; init; }

    /// <summary>Why its disks take no new files, and so no new replicas; null if one does.</summary>
    public string? DiskProblem { get; init; }

    /// <summary>Names both daemons, if a second one had its identity in the last hour; else null.</summary>
    public string? Duplicate { get; init; }

    /// <summary>Whether it counts for the metadata's majority now.</summary>
    public bool Votes() => IsVoter && IsReachable && LogProblem is null;

    /// <summary>Replica files on it that belong to no volume of the cluster.</summary>
    public IReadOnlyList<string> Orphans { get; set; } = [];

    /// <summary>The disk space that the orphans use; null while it does not answer.</summary>
    public long? OrphanBytes { get; init; }

    /// <summary>Results of the disk check when it joined; null while it does not answer.</summary>
    public string? Disk { get; init; }

    /// <summary>Its disks; may be null if it has only its data directory.</summary>
    public IReadOnlyList<DiskView>? Disks { get; init; }

    /// <summary>Whether it answers, or is known to run behind a broken link.</summary>
    public bool IsRunning() => IsReachable || Unreached is not null;

    /// <summary>Whether it can be given a volume or a replica now.</summary>
    public bool TakesWork() =>
        this is { IsReachable: true, IsLagging: null, IsWitness: false, Standing: NodeStanding.Active };

    /// <summary>False if its link to a node is known to be broken.</summary>
    public bool Reaches(string node) => Unreached?.Contains(node, StringComparer.Ordinal) != true;

    /// <summary>Whether another node has taken its place, so that it never returns.</summary>
    public bool IsReplaced() => Name == ReplaceNode.NameOf(Id);

    /// <summary>Its disks, also if it does not tell them apart.</summary>
    public IReadOnlyList<DiskView> AllDisks() => Disks ??
    [
        new DiskView
        {
            Node = Name, Name = DiskRecord.FirstName, Problem = DiskProblem, Replicas = Replicas,
            State = IsReachable ? StateOfOnlyDisk() : null,
            FreeBytes = FreeBytes, TotalBytes = TotalBytes, PromisedBytes = PromisedBytes ?? 0,
        },
    ];

    /// <summary>A disk by its name; null if it has none.</summary>
    public DiskView? DiskOf(string name) => AllDisks().FirstOrDefault(disk => disk.Name == name);

    /// <summary>Its disks as places for replicas; none if it does not answer.</summary>
    public IEnumerable<NodeCapacity> Rooms() => !IsReachable ? [] : AllDisks()
        .Select(disk => new NodeCapacity(Id, disk.FreeBytes, disk.PromisedBytes, disk.Problem)
        {
            Disk = disk.Name, Class = disk.Class, IsEncrypted = disk.IsEncrypted,
            Refusal = RefusalOf(disk),
        }.Keeping(disk.KeptFreeBytes ?? 0))
        .DefaultIfEmpty(new NodeCapacity(Id, 0) { Refusal = "has no disk" });

    private DiskState StateOfOnlyDisk() => DiskProblem is null ? DiskState.Ok : DiskState.ReadOnly;

    private string? RefusalOf(DiskView disk)
    {
        if (IsLagging == true)
        {
            return Laggard.StateProblem;
        }

        if (disk.IsDraining)
        {
            return $"has a disk that is being drained ({disk.Name})";
        }

        return Replicas >= MaxReplicas ? ReplicaLimit.RefusalAt(MaxReplicas.Value) : null;
    }
}

/// <summary>A request to change a node's addresses; null leaves one unchanged.</summary>
/// <param name="Address">Where other nodes reach it: HOST or HOST:PORT.</param>
/// <param name="DataAddress">Its host on a network for replication; empty for none.</param>
internal sealed record AddressChange(string? Address = null, string? DataAddress = null);

/// <summary>A request to remove a node's orphans.</summary>
/// <param name="IsForced">Also remove those whose volume is not healthy, or is unknown.</param>
internal sealed record CleanRequest(bool IsForced = false);
