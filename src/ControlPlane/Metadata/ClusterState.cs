using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Metadata;

/// <summary>What a node may be used for.</summary>
/// <remarks>openapi.json explains each word.</remarks>
[JsonConverter(typeof(JsonStringEnumConverter<NodeStanding>))]
internal enum NodeStanding
{
    /// <summary>No restrictions.</summary>
    Active,
    /// <summary>Gets no new replicas or attachments.</summary>
    Cordoned,
    /// <summary>Cordoned, and its replicas and attachments are being moved away.</summary>
    Draining,
    /// <summary>No longer a member; its certificates are refused and its number is never reused.</summary>
    Removed,
}

/// <summary>When a write is acknowledged.</summary>
/// <remarks>openapi.json explains each word.</remarks>
[JsonConverter(typeof(JsonStringEnumConverter<Acknowledgement>))]
internal enum Acknowledgement
{
    /// <summary>W replicas have applied the write.</summary>
    Applied,
    /// <summary>The write is on stable media on W replicas.</summary>
    Durable,
}

/// <summary>What a volume does while fewer than W replicas are reachable.</summary>
/// <remarks>openapi.json explains each word.</remarks>
[JsonConverter(typeof(JsonStringEnumConverter<QuorumLossPolicy>))]
internal enum QuorumLossPolicy
{
    /// <summary>Requests wait.</summary>
    Suspend,
    /// <summary>Writes fail.</summary>
    Error,
}

/// <summary>How a volume fails over when its host is lost.</summary>
/// <remarks>openapi.json explains each word.</remarks>
[JsonConverter(typeof(JsonStringEnumConverter<FailoverPolicy>))]
internal enum FailoverPolicy
{
    /// <summary>An operator attaches the volume to another node.</summary>
    Manual,
    /// <summary>The cluster does so automatically.</summary>
    Auto,
    /// <summary>The cluster detaches it, and a scheduler such as Kubernetes chooses the next node.</summary>
    Release,
}

/// <summary>The lifecycle stage of a volume.</summary>
/// <remarks>openapi.json explains each word.</remarks>
[JsonConverter(typeof(JsonStringEnumConverter<VolumeStanding>))]
internal enum VolumeStanding
{
    /// <summary>Its replicas are being created.</summary>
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

    /// <summary>Its name; unique among the nodes that were not removed.</summary>
    public required string Name { get; init; }

    /// <summary>
    /// Its first address, HOST:PORT, which names it in the log. <see cref="AddressBook"/> has the current
    /// one.
    /// </summary>
    public required string Address { get; init; }

    /// <summary>Its failure domain (a rack, a room); empty if it shares none.</summary>
    public string Domain { get; init; } = "";

    public NodeStanding Standing { get; init; }

    /// <summary>Whether it only votes on the metadata: it stores no replica and serves no volume.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsWitness { get; init; }

    /// <summary>Whether it may get new replicas and volumes.</summary>
    [JsonIgnore]
    public bool TakesData => Standing == NodeStanding.Active && !IsWitness;

    /// <summary>Whether it may get new replicas: it also has a disk for them.</summary>
    [JsonIgnore]
    public bool TakesReplicas => TakesData && HasDisk;

    /// <summary>Whether it has a disk that is not being drained.</summary>
    [JsonIgnore]
    public bool HasDisk => Disks.Any(disk => !disk.IsDraining);

    [JsonIgnore]
    public IReadOnlyList<DiskRecord> Disks => StoredDisks ?? DiskRecord.Usual;

    /// <summary>The disks as they are stored; null if it has only its data directory.</summary>
    [JsonPropertyName("disks")]
    public IReadOnlyList<DiskRecord>? StoredDisks { get; init; }

    /// <summary>The replaced node whose disks it has inherited; null for none.</summary>
    public uint? Predecessor { get; init; }

    /// <summary>Its planned absence, during which it is never active; null for none.</summary>
    public MaintenanceRecord? Maintenance { get; init; }

    /// <summary>
    /// SHA-256 of the public keys it may show, 64 hexadecimal digits each: one, and two during a rotation.
    /// </summary>
    public required IReadOnlyList<string> Keys { get; init; }

    /// <summary>Whether it can take part. A replaced node has no key, but may still have replicas.</summary>
    [JsonIgnore]
    public bool IsMember => Standing != NodeStanding.Removed && Keys.Count > 0;

    /// <summary>Revision of the last change.</summary>
    public required ulong Version { get; init; }

    /// <summary>A disk by its name; null if it has none.</summary>
    public DiskRecord? Disk(string name) => Disks.FirstOrDefault(disk => disk.Name == name);
}

/// <summary>The authority that issues node certificates.</summary>
/// <param name="CertificatePem">
/// Its certificate, and those of former ones.
/// </param>
/// <param name="KeyPem">
/// Its private key. Only voters, which are fully trusted, hold it; empty in the state sent to other nodes.
/// </param>
internal sealed record AuthorityRecord(string CertificatePem, string KeyPem);

/// <summary>A join token. Only its holder knows the secret.</summary>
/// <param name="Id">Its name, 16 hexadecimal digits.</param>
/// <param name="SecretHash">SHA-256 of the secret, 64 hexadecimal digits.</param>
/// <param name="ExpiresAtMs">When it expires, as Unix time in milliseconds.</param>
/// <param name="UsesLeft">Nodes that it still admits; 0 for none.</param>
internal sealed record TokenRecord(string Id, string SecretHash, long ExpiresAtMs, int UsesLeft);

/// <summary>A login that may read metrics and the status page. Only its holder knows the password.</summary>
/// <param name="Name">Its unique name.</param>
/// <param name="PasswordHash">
/// SHA-256 of the password, 64 hexadecimal digits. Every node has it, because every node checks passwords.
/// </param>
/// <param name="CreatedAtMs">When it was created, as Unix time in milliseconds.</param>
internal sealed record LoginRecord(string Name, string PasswordHash, long CreatedAtMs);

/// <summary>
/// The cluster metadata: everything except volume data. Immutable; each command produces the next state.
/// </summary>
internal sealed record ClusterState
{
    /// <summary>The state before the cluster is created.</summary>
    public static ClusterState Empty { get; } = new();

    /// <summary>The cluster's identifier, 32 hexadecimal digits; empty before it is created.</summary>
    public string Cluster { get; init; } = "";

    /// <summary>The certificate authority; null before the cluster is created.</summary>
    public AuthorityRecord? Authority { get; init; }

    /// <summary>
    /// Increases with every change, and by a large step if commands may have been lost
    /// (<see cref="SkipRevisions"/>). The state with the higher revision is always the newer one.
    /// </summary>
    public ulong Revision { get; init; }

    /// <summary>
    /// The highest level that a command has named. No program of a lower level runs in the cluster. Each
    /// release has one level, to which <see cref="RaiseLevel"/> leads.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Level { get; init; }

    [JsonIgnore]
    public bool HasChecksumLevel => Level >= ClusterRules.ChecksumLevel;

    /// <summary>
    /// The multiple of a disk's free space that may be promised to volumes: 1 to
    /// <see cref="ClusterRules.MaxOvercommit"/>.
    /// </summary>
    [JsonIgnore]
    public double Overcommit => OvercommitSet ?? 1;

    /// <summary>The overcommit factor set by an operator; null if unset.</summary>
    [JsonPropertyName("overcommit")]
    public double? OvercommitSet { get; init; }

    /// <summary>Sorted by number.</summary>
    public IReadOnlyList<NodeRecord> Nodes { get; init; } = [];

    public IReadOnlyList<TokenRecord> Tokens { get; init; } = [];

    /// <summary>Sorted by name.</summary>
    public IReadOnlyList<VolumeRecord> Volumes { get; init; } = [];

    /// <summary>Running and recently ended jobs, sorted by number.</summary>
    [JsonIgnore]
    public IReadOnlyList<JobRecord> Jobs => RecordedJobs ?? [];

    /// <summary>The jobs as they are stored; null if there never was one.</summary>
    [JsonPropertyName("jobs")]
    public IReadOnlyList<JobRecord>? RecordedJobs { get; init; }

    /// <summary>Sorted by name.</summary>
    [JsonIgnore]
    public IReadOnlyList<LoginRecord> Logins => RecordedLogins ?? [];

    /// <summary>The logins as they are stored; null if there never was one.</summary>
    [JsonPropertyName("logins")]
    public IReadOnlyList<LoginRecord>? RecordedLogins { get; init; }

    /// <summary>The remote clients, sorted by name.</summary>
    [JsonIgnore]
    public IReadOnlyList<AccessRecord> Accesses => RecordedAccesses ?? [];

    /// <summary>The accesses as they are stored; null if there never was one.</summary>
    [JsonPropertyName("accesses")]
    public IReadOnlyList<AccessRecord>? RecordedAccesses { get; init; }

    /// <summary>The named schedules, sorted by name.</summary>
    [JsonIgnore]
    public IReadOnlyList<ScheduleRecord> Schedules => RecordedSchedules ?? [];

    /// <summary>The named schedules as they are stored; null if there never was one.</summary>
    [JsonPropertyName("schedules")]
    public IReadOnlyList<ScheduleRecord>? RecordedSchedules { get; init; }

    /// <summary>The volumes that follow those of other clusters, in no order.</summary>
    [JsonIgnore]
    public IReadOnlyList<StandbyRecord> Standbys => RecordedStandbys ?? [];

    /// <summary>The standbys as they are stored; null if there never was one.</summary>
    [JsonPropertyName("standbys")]
    public IReadOnlyList<StandbyRecord>? RecordedStandbys { get; init; }

    /// <summary>Sorted by name.</summary>
    [JsonIgnore]
    public IReadOnlyList<ServiceRecord> Services => RecordedServices ?? [];

    /// <summary>The services as they are stored; null if there never was one.</summary>
    [JsonPropertyName("services")]
    public IReadOnlyList<ServiceRecord>? RecordedServices { get; init; }

    /// <summary>The state without the secrets that only voters may hold.</summary>
    public ClusterState WithoutSecrets() => this with
    {
        Authority = Authority is { } authority ? authority with { KeyPem = "" } : null,
        Tokens = [.. Tokens.Select(token => token with { SecretHash = "" })],
        RecordedStandbys = RecordedStandbys?.Select(standby => standby with { Access = "" }).ToArray(),
    };

    /// <summary>A node that was not removed; null if there is none.</summary>
    public NodeRecord? Node(uint id) =>
        Nodes.FirstOrDefault(node => node.Id == id && node.Standing != NodeStanding.Removed);

    /// <summary>A volume by its name; null if there is none.</summary>
    public VolumeRecord? Volume(string name)
    {
        for (int low = 0, end = Volumes.Count; low < end;)
        {
            int middle = (low + end) / 2;
            int order = string.CompareOrdinal(Volumes[middle].Name, name);
            if (order == 0)
            {
                return Volumes[middle];
            }

            (low, end) = order < 0 ? (middle + 1, end) : (low, middle);
        }

        return null;
    }

    /// <summary>A volume by its ID; null if there is none.</summary>
    public VolumeRecord? VolumeWithId(string? id) => Volumes.FirstOrDefault(volume => volume.Id == id);

    /// <summary>A snapshot that is not deleted; null if there is none.</summary>
    public SnapshotRecord? Snapshot(SnapshotKey key) =>
        VolumeWithId(key.Volume)?.Snapshots.FirstOrDefault(one => one.Id == key.Snapshot);

    /// <summary>A service by its name; null if there is none.</summary>
    public ServiceRecord? Service(string name) => Services.FirstOrDefault(service => service.Name == name);

    /// <summary>The service that names a volume, also a stopped one; null if there is none.</summary>
    public ServiceRecord? ServiceOf(string volume)
    {
        // Asked for each volume of the cluster, so it allocates nothing.
        for (int at = 0; at < Services.Count; at++)
        {
            IReadOnlyList<ServiceVolume> parts = Services[at].Definition.Volumes;
            for (int part = 0; part < parts.Count; part++)
            {
                if (parts[part].Volume == volume)
                {
                    return Services[at];
                }
            }
        }

        return null;
    }

    /// <summary>An access by its name; null if there is none.</summary>
    public AccessRecord? Access(string name) => Accesses.FirstOrDefault(access => access.Name == name);

    /// <summary>A login by its name; null if there is none.</summary>
    public LoginRecord? Login(string name) => Logins.FirstOrDefault(login => login.Name == name);
}
