using System.Text.Json.Serialization;
using Ublk.Replication.State;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Whether a replica follows a volume to the node that it is attached to.</summary>
/// <remarks>openapi.json explains each word.</remarks>
[JsonConverter(typeof(JsonStringEnumConverter<LocalPolicy>))]
internal enum LocalPolicy
{
    /// <summary>The replicas stay where they are.</summary>
    Stay,
    /// <summary>
    /// A node that has the volume attached, but no replica, gets one of them after a while.
    /// </summary>
    Follow,
}

/// <summary>The number of replicas that the cluster keeps, and their write quorum.</summary>
internal sealed record ReplicaGoal(int Replicas, int WriteQuorum)
{
    /// <summary>Whether each new replica needs a failure domain of its own.</summary>
    public bool RequiresDomains { get; init; }

    /// <param name="writeQuorum">0 for a majority.</param>
    public static ReplicaGoal Of(int replicas, int writeQuorum) =>
        new(replicas, writeQuorum > 0 ? writeQuorum : QuorumRule.Majority(replicas).WriteQuorum);

    /// <summary>The write quorum of another number of replicas. A majority stays a majority.</summary>
    public int QuorumAt(int replicas) => WriteQuorum == QuorumRule.Majority(Replicas).WriteQuorum
        ? QuorumRule.Majority(replicas).WriteQuorum : Math.Min(WriteQuorum, replicas);
}

/// <summary>What a volume's users may ask of it each second; 0 for no limit.</summary>
/// <param name="BurstSeconds">For how long a volume saves up what it does not use.</param>
internal readonly record struct IoLimits(long Iops, long BytesPerSecond, long BurstSeconds);

/// <summary>What an operator has asked the cluster to keep for a volume.</summary>
internal sealed record VolumePolicies
{
    public static VolumePolicies None { get; } = new();

    /// <summary>Null keeps as many replicas as the volume has.</summary>
    public ReplicaGoal? Goal { get; init; }

    public LocalPolicy Local { get; init; }

    /// <summary>The class of the disks for its replicas; null for any.</summary>
    public string? Class { get; init; }

    /// <summary>Null for a volume of release 0.5 that had none. Its first scrub makes it monthly.</summary>
    public ScrubSchedule? Scrub { get; init; }

    public IoLimits Limits { get; init; }

    /// <summary>Whether its deletion is refused.</summary>
    public bool IsProtected { get; init; }

    /// <summary>Null for none. Equal policies have the same object here.</summary>
    public IReadOnlyDictionary<string, string>? Labels { get; init; }

    /// <summary>The value of a label; empty if it is absent.</summary>
    public string LabelOf(string key) => Labels?.GetValueOrDefault(key) ?? "";

    /// <summary>Null for <see cref="None"/>, which is not stored.</summary>
    public VolumePolicies? ToStore() => this == None ? null : this;
}

/// <summary>Replaces a volume's policies.</summary>
/// <param name="Version">The expected version of the record.</param>
/// <param name="Policies">Null for none.</param>
internal sealed record SetPolicies(string Volume, ulong Version, VolumePolicies? Policies) : ClusterCommand;

/// <summary>Gives a detached volume another name.</summary>
/// <param name="Version">The expected version of the record.</param>
internal sealed record RenameVolume(string Volume, ulong Version, string Name) : ClusterCommand
{
    /// <inheritdoc cref="VolumeRecord.HasHashedSerial"/>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HasHashedSerial { get; init; }
}
