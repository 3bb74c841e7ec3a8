namespace Ublk.Wire;

/// <summary>A pause that doubles with each failure in a row. It has no state and no clock.</summary>
/// <param name="First">The pause after the first failure.</param>
/// <param name="Longest">The pause at which the doubling ends.</param>
public readonly record struct Backoff(TimeSpan First, TimeSpan Longest)
{
    /// <summary>The pause after so many failures in a row; the first pause for fewer than one.</summary>
    public TimeSpan After(int failures) =>
        new((long)Math.Min(Longest.Ticks, Math.ScaleB(First.Ticks, Math.Max(failures, 1) - 1)));
}
