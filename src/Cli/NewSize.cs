namespace Ublk.Cli;

/// <summary>The size that a resize asks for: 200G, or +10G.</summary>
internal readonly record struct NewSize(long Bytes, bool IsIncrease)
{
    /// <summary>The size in bytes. It does not overflow, so the usual check refuses a huge one.</summary>
    public long From(long presentBytes) =>
        IsIncrease ? presentBytes + Math.Min(Bytes, long.MaxValue - presentBytes) : Bytes;
}
