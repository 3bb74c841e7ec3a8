namespace Ublk.Node.Monitoring.Notify;

/// <summary>Decides how long one event is tried. No clock and no I/O.</summary>
internal sealed class RetryRules
{
    /// <summary>After this many attempts, operators are told that the receiver fails.</summary>
    private const int QuietAttempts = 3;

    // A receiver may refuse for a moment while it restarts. The failures take about an hour.
    private const int MostRefusals = 3;
    private const int MostFailures = 60;

    private static readonly TimeSpan s_shortestWish = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_longestWish = TimeSpan.FromHours(1);

    private int _attempts;
    private int _refusals;
    private int _failures;

    /// <summary>Whether the attempts have failed too often to be a hiccup.</summary>
    public bool IsLasting => _attempts >= QuietAttempts;

    public static DeliveryOutcome OutcomeOfStatus(int status) => status switch
    {
        >= 200 and < 300 => DeliveryOutcome.Delivered,
        408 or 425 or 429 or 502 or 503 or 504 => DeliveryOutcome.Absent,
        >= 500 => DeliveryOutcome.Failed,
        _ => DeliveryOutcome.Refused,
    };

    /// <summary>65 is EX_DATAERR and 75 is EX_TEMPFAIL of sysexits.h.</summary>
    public static DeliveryOutcome OutcomeOfExit(int code) => code switch
    {
        0 => DeliveryOutcome.Delivered,
        65 => DeliveryOutcome.Refused,
        75 => DeliveryOutcome.Absent,
        _ => DeliveryOutcome.Failed,
    };

    /// <summary>The pause that a receiver asks for, within reason; null for the usual one.</summary>
    public static TimeSpan? PauseOf(Delivery delivery)
    {
        if (delivery.RetryAfter is not { } wish || wish < s_shortestWish)
        {
            return null;
        }

        return wish < s_longestWish ? wish : s_longestWish;
    }

    /// <summary>Counts an attempt, and says whether another follows.</summary>
    public bool Retries(DeliveryOutcome outcome)
    {
        _attempts++;
        return outcome switch
        {
            DeliveryOutcome.Absent => true,
            DeliveryOutcome.Failed => ++_failures < MostFailures,
            DeliveryOutcome.Refused => ++_refusals < MostRefusals,
            _ => false,
        };
    }
}
