namespace Ublk.Node.Drills;

/// <summary>The range in which the coordinator's clock minus a node's clock lies.</summary>
internal readonly record struct ClockOffset(long LeastNs, long MostNs)
{
    // NTP slews each of two clocks by at most 500 ppm.
    private const int DriftDivisor = 1000;

    public long MiddleNs => LeastNs + UncertaintyNs;

    public long UncertaintyNs => (MostNs - LeastNs + 1) / 2;

    /// <summary>From a node's reading of its clock, between two of the coordinator's.</summary>
    public static ClockOffset Of(long sentNs, long nodeNs, long receivedNs) =>
        new(sentNs - nodeNs, receivedNs - nodeNs);

    /// <summary>The range for the time between this measurement and another.</summary>
    public ClockOffset With(ClockOffset other) =>
        new(Math.Min(LeastNs, other.LeastNs), Math.Max(MostNs, other.MostNs));

    /// <summary>
    /// The range for a span of time with this measurement at one end, and none at the other.
    /// </summary>
    public ClockOffset Over(long spanNs) =>
        new(LeastNs - (spanNs / DriftDivisor), MostNs + (spanNs / DriftDivisor));
}
