namespace Ublk.Node.Contracts;

/// <summary>What is to hold for all nodes.</summary>
/// <param name="Overcommit">How many times what is free may be promised to volumes, 1 to 100.</param>
internal sealed record ClusterChange(double Overcommit);

/// <summary>The cluster at a glance.</summary>
internal sealed record ClusterView
{
    /// <summary>32 hexadecimal digits; null for a node that belongs to none.</summary>
    public string? Cluster { get; init; }

    /// <summary>Name of the node that was asked; null for one that belongs to no cluster.</summary>
    public string? Node { get; init; }

    /// <summary>Version of the program.</summary>
    public required string Version { get; init; }

    /// <summary>Revision of the metadata that this node has.</summary>
    public ulong Revision { get; init; }

    /// <summary>Name of the node that leads the metadata; null while nobody does.</summary>
    public string? Leader { get; init; }

    /// <summary>How many times what is free may be promised to volumes; 1 for once.</summary>
    public double Overcommit { get; set; } = 1;

    public required IReadOnlyList<NodeView> Nodes { get; init; }

    public required IReadOnlyList<VolumeView> Volumes { get; init; }

    public required IReadOnlyList<JobView> Jobs { get; init; }
}
