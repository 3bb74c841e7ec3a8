using System.Globalization;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>The space of a node's disk, as last reported.</summary>
/// <param name="FreeBytes">Free bytes on the disk.</param>
/// <param name="PromisedBytes">Bytes by which its replicas may still grow.</param>
/// <param name="DiskProblem">Why the disk takes no new replicas; null if it does.</param>
internal readonly record struct NodeCapacity(
    uint Node, long FreeBytes, long PromisedBytes = 0, string? DiskProblem = null)
{
    /// <summary>The disk's name.</summary>
    public string Disk { get; init; } = DiskRecord.FirstName;

    public string? Class { get; init; }

    /// <summary>Null if that is unknown.</summary>
    public bool? IsEncrypted { get; init; }

    /// <summary>Why it is not meant for a new replica, as said of its node; null if it is.</summary>
    public string? Refusal { get; init; }

    /// <summary>Why it takes no replica whatever its room, as said of its node; null if it does.</summary>
    public string? Obstacle =>
        Refusal ?? (DiskProblem is null ? null : $"has a disk that takes no new replicas ({DiskProblem})");

    private long KeptBytes { get; init; }

    /// <summary>The same disk without the space of the setting 'keep-free'.</summary>
    public NodeCapacity Keeping(long bytes) =>
        this with { FreeBytes = Math.Max(0, FreeBytes - bytes), KeptBytes = bytes };

    /// <summary>Bytes available for new replicas; negative if too many were promised.</summary>
    /// <param name="overcommit">The overcommit factor (<see cref="ClusterState.Overcommit"/>).</param>
    public long LeftBytes(double overcommit) => (long)(FreeBytes * overcommit) - PromisedBytes;

    /// <summary>A message that says why the space is not available; null if it is.</summary>
    /// <param name="bytes">The space needed.</param>
    /// <param name="overcommit">The overcommit factor.</param>
    public string? ProblemOf(long bytes, double overcommit) => bytes <= LeftBytes(overcommit) ? null
        : $"has {Sizes.Format(FreeBytes)} free" +
            (KeptBytes > 0 ? $" beyond the {Sizes.Format(KeptBytes)} of its setting 'keep-free'" : "") +
        (PromisedBytes > 0 ? $", and its volumes may still grow by {Sizes.Format(PromisedBytes)}" : "");

    /// <summary>The smallest overcommit that makes the space available, rounded up to a tenth.</summary>
    /// <param name="bytes">The space needed.</param>
    /// <returns>Null if even the maximum is not enough.</returns>
    public double? OvercommitFor(long bytes)
    {
        double wanted = Math.Ceiling((PromisedBytes + bytes) * 10.0 / FreeBytes) / 10;
        return wanted <= ClusterRules.MaxOvercommit ? wanted : null;
    }

    /// <summary>Advice for an operator on a lack of space.</summary>
    /// <param name="overcommit">A sufficient overcommit factor; null if there is none.</param>
    public static string Remedy(double? overcommit) => overcommit is not { } factor
        ? "free some space, or add a node"
        : "free some space, add a node, or allow volumes to overcommit disk space: qublk cluster set " +
        $"--overcommit {factor.ToString(CultureInfo.InvariantCulture)}";
}
