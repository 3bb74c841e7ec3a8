using System.Text.Json.Serialization;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>The status that a node sends to the metadata voters several times a second.</summary>
internal sealed record Heartbeat
{
    /// <summary>The file in the run directory that sets <see cref="IsRestartSlow"/>.</summary>
    public const string SlowRestartFile = "slow-restart";

    /// <summary>Its number.</summary>
    public required uint Node { get; init; }

    /// <summary>Identifies this run of its daemon.</summary>
    public required ulong Nonce { get; init; }

    /// <summary>Whether the node can create ublk devices.</summary>
    public required bool HasDevices { get; init; }

    /// <summary>
    /// Whether its daemon is restarting while its devices wait: it is shutting down cleanly, or has started
    /// and does not serve yet.
    /// </summary>
    public required bool IsPausing { get; init; }

    /// <summary>True if it stops for a restart that may take as long as a boot; else null.</summary>
    public bool? IsRestartSlow { get; init; }

    /// <summary>The level of its program.</summary>
    public int Level { get; init; }

    /// <summary>The names of its disks that do not work; null for none.</summary>
    public IReadOnlyList<string>? BadDisks { get; init; }

    /// <summary>How often this daemon has opened a replica again, which may leave that in doubt.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Reopenings { get; init; }

    /// <summary>Why its log does not run, if it is a voter; otherwise null.</summary>
    public LogFault? LogFault { get; init; }

    /// <summary>Null unless it is a voter whose log runs.</summary>
    public LogProgress? Log { get; init; }

    /// <summary>The volumes whose NVMe host is connected to it; null if it does not serve NVMe/TCP.</summary>
    public HashSet<string>? NvmePaths { get; init; }

    /// <summary>The nodes it has received heartbeats from, if it is a voter.</summary>
    public required IReadOnlyList<HeardNode> Heard { get; init; }

    /// <summary>Those of <see cref="Heard"/> that do not answer its calls; null for none.</summary>
    public IReadOnlyList<uint>? Unanswered { get; init; }

    /// <summary>Its news of each service; null for none.</summary>
    public IReadOnlyList<ServiceStatus>? Services { get; init; }

    /// <summary>The volumes attached to it.</summary>
    public required IReadOnlyList<HeldVolume> Volumes { get; init; }

    /// <summary>
    /// If set, <see cref="Volumes"/> omits each volume that this revision of the metadata gives to the node,
    /// and that it serves with all replicas in sync.
    /// </summary>
    public ulong? Revision { get; init; }

    public static HashSet<string>? VolumesOf(IEnumerable<NvmePathReport>? paths) =>
        paths?.Select(path => path.Volume).ToHashSet(StringComparer.Ordinal);

    /// <summary>The same news, in short.</summary>
    public Heartbeat WithoutHealthy(ClusterState state)
    {
        ILookup<string, HeldVolume> held = Volumes.ToLookup(one => one.Volume, StringComparer.Ordinal);
        List<HeldVolume> unwell = [];
        foreach (VolumeRecord volume in state.Volumes.Where(volume => volume.Attachment?.Node == Node))
        {
            HeldVolume one = held[volume.Name].FirstOrDefault() ?? new(volume.Name, IsServed: false, []);
            if (!one.IsServed || !volume.Replicas.All(replica => one.InSync.Contains(replica.Place)))
            {
                unwell.Add(one);
            }
        }

        return this with { Volumes = unwell, Revision = state.Revision };
    }

    /// <summary>What it says of a volume that is attached to its node; null for nothing.</summary>
    public HeldVolume? Of(VolumeRecord volume) => Volumes.FirstOrDefault(one => one.Volume == volume.Name) ??
        (volume.Version <= Revision
            ? new(volume.Name, IsServed: true, [.. volume.Replicas.Select(replica => replica.Place)]) : null);
}

/// <summary>A node whose heartbeat was received.</summary>
/// <param name="Node">Its number.</param>
/// <param name="AgeMs">Milliseconds since then.</param>
internal readonly record struct HeardNode(uint Node, long AgeMs);

/// <summary>A volume as reported by the node it is attached to.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="IsServed">Whether it is served.</param>
/// <param name="InSync">Places of the replicas that are in sync.</param>
internal sealed record HeldVolume(string Volume, bool IsServed, IReadOnlyList<int> InSync)
{
    /// <summary>True if the node gets nowhere with serving it, or with its start hook; else null.</summary>
    public bool? IsStuck { get; init; }
}

/// <param name="Revision">That of the answering node's metadata; null from release 0.5.</param>
internal sealed record HeartbeatReply(ulong? Revision = null);
