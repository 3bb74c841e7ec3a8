using System.Numerics;

namespace Ublk.Replication.Primary;

/// <summary>A latency histogram with 16 buckets per power of two.</summary>
internal sealed class LatencyCounts
{
    private const int Parts = 16;

    private readonly float[] _counts = new float[64 * Parts];

    /// <summary>Total number of requests.</summary>
    public float Count { get; private set; }

    /// <summary>Records a request.</summary>
    /// <param name="latencyNs">How long it took.</param>
    public void Add(long latencyNs)
    {
        _counts[PlaceOf(Math.Max(latencyNs, Parts))]++;
        Count++;
    }

    /// <summary>Halves all counts.</summary>
    public void Halve()
    {
        Count /= 2;
        foreach (ref float count in _counts.AsSpan())
        {
            count /= 2;
        }
    }

    /// <summary>The latency that the given share of requests exceeded, in nanoseconds.</summary>
    /// <param name="share">Above 0 and below 1.</param>
    public long Above(double share)
    {
        double left = Count * share;
        int place = _counts.Length - 1;
        while (place > 0 && left >= _counts[place])
        {
            left -= _counts[place--];
        }

        int doublings = place / Parts;
        return (1L << doublings) + ((long)(place % Parts + 1) << doublings) / Parts;
    }

    private static int PlaceOf(long latencyNs)
    {
        int doublings = BitOperations.Log2((ulong)latencyNs);
        return doublings * Parts + (int)((latencyNs - (1L << doublings)) * Parts >> doublings);
    }
}
