using System.Globalization;
using Ublk.Node.Common;

namespace Ublk.Node.Metadata;

/// <summary>Room on a node's disk, as it said last.</summary>
/// <param name="Node">The node.</param>
/// <param name="FreeBytes">Bytes that the disk with its replicas has left.</param>
/// <param name="PromisedBytes">Bytes that these replicas may still come to take.</param>
internal readonly record struct NodeRoom(uint Node, long FreeBytes, long PromisedBytes = 0)
{
    /// <summary>Bytes that can be promised to others; below 0 where too many were.</summary>
    /// <param name="overcommit">
    /// How many times what is free may be promised (<see cref="ClusterState.Overcommit"/>).
    /// </param>
    public long LeftBytes(double overcommit) => (long)(FreeBytes * overcommit) - PromisedBytes;

    /// <summary>Why so much cannot be promised, for people; null where it can.</summary>
    /// <param name="bytes">How much.</param>
    /// <param name="overcommit">As above.</param>
    public string? ProblemOf(long bytes, double overcommit) => bytes <= LeftBytes(overcommit) ? null
        : $"has {Sizes.Format(FreeBytes)} free" +
        (PromisedBytes > 0 ? $", and its volumes may still grow by {Sizes.Format(PromisedBytes)}" : "");

    /// <summary>The smallest overcommit with which so much can be promised, in tenths.</summary>
    /// <param name="bytes">How much.</param>
    /// <returns>Null where none is enough.</returns>
    public double? OvercommitFor(long bytes)
    {
        double wanted = Math.Ceiling((PromisedBytes + bytes) * 10.0 / FreeBytes) / 10;
        return wanted <= ClusterRules.MaxOvercommit ? wanted : null;
    }

    /// <summary>What mends a lack of room, for people.</summary>
    /// <param name="overcommit">The one that would do; null for none.</param>
    public static string Remedy(double? overcommit) => overcommit is not { } factor
        ? "make room, or add a node"
        : "make room, add a node, or let volumes share what they may not all need: qublk cluster set " +
        $"--overcommit {factor.ToString(CultureInfo.InvariantCulture)}";
}
