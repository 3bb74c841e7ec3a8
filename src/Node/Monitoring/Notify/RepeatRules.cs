using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Monitoring.Notify;

/// <summary>
/// Keeps a receiver from hearing every attempt of an action that the cluster retries every few seconds. No
/// clock and no I/O.
/// </summary>
internal sealed class RepeatRules
{
    private static readonly TimeSpan s_quiet = TimeSpan.FromMinutes(15);

    private readonly Dictionary<(string Subject, string Words), DateTimeOffset> _told = [];

    /// <summary>Whether a record is news; call once for each, in order.</summary>
    public bool IsNews(AuditRecord record)
    {
        if (record.Kind != EventKinds.ControlFailed.Name && record.Kind != EventKinds.JobFailed.Name)
        {
            return true;
        }

        foreach ((string, string) old in _told.Where(one => (record.At - one.Value).Duration() >= s_quiet)
            .Select(one => one.Key).ToArray())
        {
            _ = _told.Remove(old);
        }

        // Each attempt has new numbers for its job and its replica.
        return _told.TryAdd(
            (record.Subject, string.Concat(record.Text.Where(one => !char.IsAsciiDigit(one)))), record.At);
    }
}
