namespace Ublk.Replication.Pacing;

/// <summary>How long one kind of request takes on one volume without bulk writes: a moving average.</summary>
internal struct UsualLatency
{
    private const int Undisturbed = 8, Disturbed = 256;

    private long _ns;

    /// <summary>Takes a measurement.</summary>
    /// <param name="latencyNs">What the request took.</param>
    /// <param name="hadBulk">Whether bulk writes ran meanwhile.</param>
    /// <returns>The time that it lost to them; 0 if that is within ordinary variation.</returns>
    public long Add(long latencyNs, bool hadBulk)
    {
        long lost = latencyNs - _ns;
        bool isDelayed = hadBulk && lost > _ns / 2;

        // Disturbed requests count a little, or a volume that is slow anyway would blame others for ever.
        _ns += lost / (hadBulk ? Disturbed : Undisturbed);
        return isDelayed ? lost : 0;
    }
}
