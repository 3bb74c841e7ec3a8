namespace Ublk.Node.Drills.History;

/// <summary>The figures of a history. Times are on the coordinator's clock.</summary>
internal sealed class LoadSummary(IReadOnlyList<Request> requests)
{
    private const double Second = DrillRules.Second;
    private const long ShortestSliceNs = DrillRules.Second / 10;
    private const int MostSlices = 400;

    private readonly Request[] _ended = [.. requests.Where(one => one.Outcome != EventType.Invoke)];

    public LoadFigures Between(long fromNs, long toNs)
    {
        Request[] ended = [.. _ended.Where(one => one.EndNs >= fromNs && one.EndNs < toNs)];
        double seconds = Math.Max(toNs - fromNs, 0) / Second;
        int done = ended.Count(one => one.Outcome == EventType.Ok);
        return new LoadFigures(
            Math.Round(seconds, 3), seconds > 0 ? Math.Round(done / seconds, 1) : 0,
            ended.Count(one => one.IsAcknowledged && one.StartNs >= fromNs), LatencyMs(ended, 0.5),
            LatencyMs(ended, 0.99), ended.Length - done);
    }

    /// <summary>The longest time in a span without an acknowledged write.</summary>
    public double LongestStallSeconds(long fromNs, long toNs)
    {
        long[] moments =
        [
            fromNs,
            .. _ended.Where(one => one.IsAcknowledged && one.EndNs > fromNs && one.EndNs < toNs)
                .Select(one => one.EndNs).Order(),
            Math.Max(fromNs, toNs),
        ];
        return Math.Round(moments.Zip(moments.Skip(1), (one, next) => next - one).Max() / Second, 3);
    }

    /// <summary>The slices of a span in which a request ended.</summary>
    public IReadOnlyList<LatencySlice> Slices(long fromNs, long toNs)
    {
        long sliceNs = Math.Max(ShortestSliceNs, (toNs - fromNs) / MostSlices);
        return
        [
            .. _ended.Where(one => one.EndNs >= fromNs && one.EndNs < toNs)
                .GroupBy(one => (one.EndNs - fromNs) / sliceNs).OrderBy(slice => slice.Key)
                .Select(slice => new LatencySlice(
                    Math.Round(slice.Key * sliceNs / Second, 3), slice.Count(one => one.IsAcknowledged),
                    LatencyMs(slice, 0.5), LatencyMs(slice, 1),
                    slice.Count(one => one.Outcome != EventType.Ok))),
        ];
    }

    private static double? LatencyMs(IEnumerable<Request> ended, double quantile)
    {
        long[] all = [.. ended.Where(one => one.IsAcknowledged)
            .Select(one => one.EndNs - one.StartNs).Order()];
        return all.Length == 0 ? null
            : Math.Round(all[(int)Math.Ceiling(quantile * all.Length) - 1] / 1e6, 3);
    }
}
