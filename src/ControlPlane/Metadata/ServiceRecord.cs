using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Metadata;

/// <summary>That a service is to leave its host. The host stops it, and the leader then places it.</summary>
internal sealed record ServiceDeparture
{
    /// <summary>Its next host; null for any.</summary>
    public uint? Node { get; init; }

    /// <summary>Whether it gets no next host.</summary>
    public bool Stops { get; init; }

    /// <summary>Whether it leaves even if its stop fails.</summary>
    public bool IsForced { get; init; }

    /// <summary>How the service has failed; null if the departure is planned.</summary>
    public string? Failure { get; init; }
}

/// <summary>
/// Volumes, units and an address that stay together. The volumes' attachments say which node is its host
/// (<see cref="AttachmentRecord.Service"/>).
/// </summary>
internal sealed record ServiceRecord
{
    public required string Name { get; init; }

    public required ServiceDefinition Definition { get; init; }

    /// <summary>Revision of the last change of its definition.</summary>
    public required ulong DefinedAt { get; init; }

    /// <summary>Revision at which it last got a host or other parts. Each needs a new start.</summary>
    public required ulong PlacedAt { get; init; }

    /// <summary>Whether the cluster neither checks it nor moves it by itself.</summary>
    public bool IsPaused { get; init; }

    /// <summary>
    /// The node whose command brings its volumes to a host, or was interrupted at that; null for none.
    /// </summary>
    public uint? ReservedBy { get; init; }

    public ServiceDeparture? Departure { get; init; }

    /// <summary>Why its last departure was called off; null if it was not.</summary>
    public string? Refusal { get; init; }

    /// <summary>Whether its last host has stopped it and no earlier one can still have the address.</summary>
    public bool HasLeftInOrder { get; init; }

    /// <summary>The nodes on which it has failed since its last planned move.</summary>
    public IReadOnlyList<uint> FailedHosts { get; set; } = [];

    /// <summary>When it last left a host because it had failed there, in Unix milliseconds.</summary>
    public long FailedAtMs { get; init; }

    /// <summary>Revision of the last change.</summary>
    public required ulong Version { get; init; }

    /// <summary>The volume under whose name the controller reports on it.</summary>
    [JsonIgnore]
    public string FirstVolume => Definition.Volumes[0].Volume;

    /// <summary>Null while it is stopped.</summary>
    public uint? HostIn(ClusterState state) =>
        state.Volume(FirstVolume)?.Attachment is { Service: not null } attachment ? attachment.Node : null;

    public VolumeRecord[] VolumesIn(ClusterState state) =>
        [.. Definition.Volumes.Select(one => state.Volume(one.Volume)!)];

    /// <summary>Failures count for as long as they lengthen the pause between failovers.</summary>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public IReadOnlyList<uint> FailedHostsAt(long nowMs) =>
        nowMs - FailedAtMs < FailoverRules.QuietMs ? FailedHosts : [];
}

/// <summary>Adds a service, or replaces the definition of one.</summary>
/// <param name="Version">The expected version of the record; 0 for a new one.</param>
internal sealed record DefineService(string Service, ulong Version, ServiceDefinition Definition)
    : ClusterCommand
{
    /// <inheritdoc cref="ServiceRecord.ReservedBy"/>
    public uint? ReservedBy { get; init; }

    /// <summary>Whether a new service is started too. The logs of release 0.5 have this.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Starts { get; init; }
}

/// <summary>Makes the node that has all volumes of a stopped service its host.</summary>
internal sealed record StartService(string Service, ulong Version) : ClusterCommand;

/// <summary>Changes a service; null properties stay unchanged.</summary>
internal sealed record ChangeService(string Service, ulong Version) : ClusterCommand
{
    public bool? IsPaused { get; init; }

    public ServiceDeparture? Departure { get; init; }

    /// <summary>Calls the departure off, for this reason.</summary>
    public string? Refusal { get; init; }
}

/// <summary>Gives all volumes of a service to one node, or none of them.</summary>
/// <param name="Parts">One for each volume, in their order; none to detach them.</param>
internal sealed record PlaceService(string Service, ulong Version, IReadOnlyList<AttachVolume> Parts)
    : ClusterCommand
{
    /// <inheritdoc cref="ServiceRecord.HasLeftInOrder"/>
    public bool HasLeftInOrder { get; init; }
}

/// <summary>Removes the record of a stopped service. Its volumes stay.</summary>
internal sealed record DeleteService(string Service, ulong Version) : ClusterCommand;
