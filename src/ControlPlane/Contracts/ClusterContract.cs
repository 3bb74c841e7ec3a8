using System.ComponentModel.DataAnnotations;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to change cluster-wide settings.</summary>
/// <param name="Overcommit">The multiple of free space that may be promised to volumes.</param>
internal sealed record ClusterChange([property: Range(1.0, ClusterRules.MaxOvercommit)] double Overcommit);

/// <summary>The cluster at a glance.</summary>
internal sealed record ClusterView
{
    /// <summary>The cluster ID, 32 hexadecimal digits; null if the node belongs to no cluster.</summary>
    public string? Cluster { get; init; }

    /// <summary>Name of the node that was asked; null for one that belongs to no cluster.</summary>
    public string? Node { get; init; }

    /// <summary>Version of the program.</summary>
    public required string Version { get; init; }

    /// <summary>Revision of the metadata that this node has.</summary>
    public ulong Revision { get; init; }

    /// <summary>The cluster's level.</summary>
    public int Level { get; init; }

    /// <summary>Name of the metadata leader; null while there is none.</summary>
    public string? Leader { get; init; }

    /// <summary>The multiple of free space that may be promised to volumes; 1 for no overcommit.</summary>
    public double Overcommit { get; set; } = 1;

    /// <summary>What is wrong with it now; absent from release 0.5, and without a cluster.</summary>
    public HealthView? Health { get; init; }

    /// <summary>Its nodes.</summary>
    public required IReadOnlyList<NodeView> Nodes { get; init; }

    /// <summary>Its volumes.</summary>
    public required IReadOnlyList<VolumeView> Volumes { get; init; }

    /// <summary>Its services; absent for none.</summary>
    public IReadOnlyList<ServiceView>? Services { get; init; }

    /// <summary>The accesses that expire soon; absent for none.</summary>
    public IReadOnlyList<ExpiringAccess>? ExpiringAccesses { get; init; }

    /// <summary>This node's running and recently finished jobs.</summary>
    public required IReadOnlyList<JobView> Jobs { get; init; }

    /// <summary>The node that was asked; null if it belongs to no cluster.</summary>
    public NodeView? OwnNode() => Nodes.FirstOrDefault(node => node.Name == Node);
}

/// <summary>What is left to do after the authority was replaced.</summary>
/// <param name="Accesses">The accesses whose files still trust the old authorities.</param>
/// <param name="Standbys">The standbys whose access files every voter has stored.</param>
/// <param name="NvmeVolumes">The volumes whose NVMe secrets every node has stored.</param>
internal sealed record RotationView(
    IReadOnlyList<string> Accesses, IReadOnlyList<string> Standbys, IReadOnlyList<string> NvmeVolumes);
