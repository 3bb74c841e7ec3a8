using Ublk.Replication.Snapshots;
using Ublk.Replication.State;

namespace Ublk.ControlPlane.Control;

/// <summary>Decides which cuts of a volume become the copies of one snapshot. No I/O.</summary>
internal static class CutAgreement
{
    /// <summary>
    /// The most cuts that are at one position. A replica that was asked too late has cut at a later one.
    /// </summary>
    public static T[] AtOnePoint<T>(IEnumerable<T> cuts, Func<T, StreamPoint> pointOf) =>
        [.. cuts.GroupBy(pointOf).MaxBy(equal => equal.Count()) ?? Enumerable.Empty<T>()];

    /// <summary>
    /// The saved cuts that have the digest of the majority; none if there is no majority. A replica whose
    /// image has rotted has another.
    /// </summary>
    public static T[] OfOneDigest<T>(IReadOnlyList<T> cuts, Func<T, string?> digestOf) =>
    [
        .. cuts.GroupBy(digestOf, StringComparer.Ordinal)
            .Where(equal => equal.Count() >= QuorumRule.MajorityOf(cuts.Count))
            .SelectMany(equal => equal),
    ];
}
