namespace Ublk.Replication.State;

/// <summary>The time of the event that a volume's primary is handling.</summary>
internal sealed class VolumeClock
{
    /// <summary>In ticks of the machine's clock.</summary>
    public long Now { get; set; } = long.MinValue;
}
