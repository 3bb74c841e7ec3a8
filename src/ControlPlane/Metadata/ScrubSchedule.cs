using System.Text.Json.Serialization;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>When the cluster scrubs a volume. Times are Unix time in milliseconds.</summary>
/// <param name="EverySeconds">0 for never.</param>
/// <param name="SinceMs">When the schedule was set.</param>
/// <param name="LastMs">When a scrub last went through all replicas; null if none has since then.</param>
internal sealed record ScrubSchedule(long EverySeconds, long SinceMs, long? LastMs)
{
    /// <summary>The default: monthly.</summary>
    public const long UsualSeconds = 30 * DayMs / 1000;

    private const long DayMs = 86_400_000;

    [JsonIgnore]
    public bool IsNever => EverySeconds == 0;

    /// <summary>
    /// The default schedule. It spares a volume's first hours, in which it is being filled.
    /// </summary>
    public static ScrubSchedule Usual(long nowMs) => new(UsualSeconds, nowMs + (DayMs / 2), LastMs: null);

    /// <summary>
    /// When the next scrub is due; null for never. Each volume's ID gives it a fixed moment in the period,
    /// so that volumes which were created together are not scrubbed together.
    /// </summary>
    public long? DueMs(string volumeId, long nowMs)
    {
        if (IsNever)
        {
            return null;
        }

        long periodMs = EverySeconds * 1000, slotMs = (long)(HexIds.Parse(volumeId) % (ulong)periodMs);

        // A time from a clock that was far ahead must not put off every scrub until then.
        long afterMs = (LastMs ?? SinceMs) is var known && known < nowMs + DayMs ? known : nowMs - periodMs;
        return afterMs + periodMs - ((afterMs + periodMs - slotMs) % periodMs);
    }

    /// <summary>Whether the next scrub is late by a day, or by a whole period if that is shorter.</summary>
    public bool IsOverdue(string volumeId, long nowMs) =>
        nowMs > DueMs(volumeId, nowMs) + Math.Min(EverySeconds * 1000, DayMs);
}
