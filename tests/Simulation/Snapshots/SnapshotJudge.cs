using Ublk.Replication.Snapshots;
using Ublk.Tests.Simulation.Cluster;
using Ublk.Tests.Simulation.Judge;

namespace Ublk.Tests.Simulation.Snapshots;

/// <summary>
/// Holds each confirmed cut against all earlier ones (invariant B3 of docs/internals/replication.md).
/// </summary>
internal sealed class SnapshotJudge(ClusterWorld world)
{
    private readonly List<SimulatedCut> _confirmed = [];

    /// <summary>Snapshots so far.</summary>
    public int Count => _confirmed.Count;

    /// <summary>A writer has confirmed a cut that was open.</summary>
    public void Add(SimulatedCut cut)
    {
        StreamPoint point = cut.Cut.Point;
        if (!world.Watch.IsSynced(point.Epoch, point.Sequence))
        {
            throw new HistoryException($"the cut at {point} is confirmed, but not durable on W");
        }

        Check(cut, [], cut.Table.Written(), "the start");
        foreach (SimulatedCut other in _confirmed)
        {
            Compare(cut, other);
            Compare(other, cut);
        }

        ChangeMark mark = cut.Table.Mark;
        ClusterHistory.Expect(
            cut.Table.ChangedSince(mark with { First = mark.First - 1 }) is null,
            "a mark of another history with the same epoch is refused");
        ClusterHistory.Expect(
            cut.Table.ChangedSince(mark with { First = mark.First ^ 1ul << 62 }) is null,
            "a mark of another writer of the same epoch is refused");
        _confirmed.Add(cut);
    }

    private void Compare(SimulatedCut cut, SimulatedCut since)
    {
        StreamPoint now = cut.Cut.Point, then = since.Cut.Point;
        if (cut.Table.ChangedSince(since.Table.Mark) is { } changed)
        {
            Check(cut, since.Expected, changed, then.ToString());
        }
        else
        {
            ClusterHistory.Expect(
                now.Epoch != then.Epoch || now.Sequence < then.Sequence, "a mark of the same epoch is known");
        }
    }

    private void Check(SimulatedCut cut, ulong[] before, List<ByteRange> changed, string since)
    {
        ulong[] after = cut.Expected;
        for (int block = 0; block < after.Length; block++)
        {
            ulong old = block < before.Length ? before[block] : 0;
            long offset = (long)block * world.Options.BlockBytes;
            if (old != after[block] && old != StreamLog.Unknown && after[block] != StreamLog.Unknown &&
                !Covers(changed, offset))
            {
                throw new HistoryException(
                    $"the cut of replica {cut.Replica.Place} at {cut.Cut.Point} does not list {offset} as " +
                    $"changed since {since}: {old:x}, then {after[block]:x}");
            }
        }
    }

    private static bool Covers(List<ByteRange> ranges, long offset) =>
        ranges.Exists(range => range.OffsetBytes <= offset && offset < range.EndBytes);
}
