namespace Ublk.Uring;

/// <summary>How busy a loop is. The loop's thread records, and any thread reads. Has no clock.</summary>
internal sealed class LoopLoad(long startNs)
{
    // A reading of the thread's clock is too expensive for each round.
    private const long IntervalNs = 100_000_000;

    // Work that is this old counts 1/e as much as present work.
    private const double DecayNs = 10e9;

    private long _recordedAt = startNs;
    private long _busyNs;
    private double _share;

    public long BusyNs => Volatile.Read(ref _busyNs);

    public bool IsDue(long now) => now - _recordedAt >= IntervalNs;

    /// <summary>The recent share of busy time. A loop that sleeps records nothing, so it fades.</summary>
    public double ShareAt(long now) => Volatile.Read(ref _share) * WeightAt(now);

    /// <summary>Records the total of busy time, when that is due.</summary>
    public void Record(long busyNs, long now)
    {
        double latest = (double)(busyNs - _busyNs) / (now - _recordedAt);
        Volatile.Write(ref _share, double.Lerp(latest, _share, WeightAt(now)));
        Volatile.Write(ref _busyNs, busyNs);
        Volatile.Write(ref _recordedAt, now);
    }

    private double WeightAt(long now) => Math.Exp((Volatile.Read(ref _recordedAt) - now) / DecayNs);
}
