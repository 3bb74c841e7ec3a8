using System.Runtime.InteropServices;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.State;

/// <summary>Ascending runs of regions with their versions, as in a search for holes. Immutable.</summary>
public sealed class RegionRuns
{
    private readonly List<VersionRun> _runs;

    internal RegionRuns(List<VersionRun> runs) => _runs = runs;

    /// <summary>No regions.</summary>
    public static RegionRuns None { get; } = new([]);

    internal bool IsEmpty => _runs.Count == 0;

    internal ReadOnlySpan<VersionRun> Runs => CollectionsMarshal.AsSpan(_runs);

    /// <summary>The region after the last one; there must be one.</summary>
    internal int End => (int)(_runs[^1].FirstRegion + _runs[^1].Count);

    /// <summary>Copies a message's list; null if it has too many regions, or any beyond the volume.</summary>
    internal static RegionRuns? Read(scoped in MessageList<VersionRun> list, int regions)
    {
        List<VersionRun> runs = [];
        long count = 0;
        foreach (VersionRun run in list)
        {
            count += run.Count;
            if (count > MessageLimits.MaxHoleRegions || run.FirstRegion + run.Count > regions)
            {
                return null;
            }

            runs.Add(run);
        }

        return new RegionRuns(runs);
    }

    /// <summary>The regions that pass a test of their number and version, in ascending order.</summary>
    public RegionRuns Where(Func<int, ulong, bool> isKept) =>
        WithVersions((region, version) => isKept(region, version) ? version : null);

    /// <summary>Gives each region another version, or leaves it out for null.</summary>
    internal RegionRuns WithVersions(Func<int, ulong, ulong?> versionOf)
    {
        List<VersionRun> kept = [];
        foreach (VersionRun run in _runs)
        {
            int first = (int)run.FirstRegion, end = (int)(first + run.Count);
            ulong? open = null;
            for (int region = first; region <= end; region++)
            {
                ulong? version = region < end ? versionOf(region, run.Version.Value) : null;
                if (version == open)
                {
                    continue;
                }

                if (open is { } ended)
                {
                    kept.Add(new VersionRun(first, region - first, new Sequence(ended)));
                }

                (first, open) = (region, version);
            }
        }

        return new RegionRuns(kept);
    }

    /// <summary>As many of the first runs as a message takes.</summary>
    internal RegionRuns Shortened() => new(_runs[..Math.Min(_runs.Count, MessageLimits.MaxHoleRuns)]);

    /// <summary>How far this reply covers a request that ends at a region: it may be shortened.</summary>
    internal int CoveredUpTo(int end) => _runs.Count < MessageLimits.MaxHoleRuns ? end : Math.Min(end, End);

    internal bool Contains(int region) => EndOfRun(region) > region;

    /// <summary>The end of the run that has a region; the region itself if none has it.</summary>
    internal int EndOfRun(int region)
    {
        int at = Runs.BinarySearch(new Within(region));
        return at < 0 ? region : (int)(_runs[at].FirstRegion + _runs[at].Count);
    }

    private readonly struct Within(int region) : IComparable<VersionRun>
    {
        public int CompareTo(VersionRun other) =>
            (int)(region - Math.Clamp(region, other.FirstRegion, other.FirstRegion + other.Count - 1));
    }
}
