using Ublk.Common;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// Why holds have ended, for the rest of their leases, so that their users learn it. It keeps nothing else of
/// them, because their tables and lists may have many MiB. The store's lock guards it.
/// </summary>
internal sealed class EndedHolds(TimeProvider time)
{
    private readonly Dictionary<string, (string Refusal, long RenewedAt)> _holds =
        new(StringComparer.Ordinal);

    public int Count => _holds.Count;

    public void Add(SnapshotLease ended) => _holds[ended.Facts.Id] = (ended.Refusal!, ended.RenewedAt);

    public bool Has(string id) => _holds.ContainsKey(id);

    /// <summary>The answer to a request for a hold that does not last.</summary>
    public CommandException FailureOf(string id, string node) =>
        _holds.TryGetValue(id, out (string Refusal, long) hold) ? new(ExitCode.NotFound, hold.Refusal) : new(
            ExitCode.NotFound,
            $"node {node} does not have that cut or reading any more: it was closed, its lease ran out, or " +
            "the daemon has restarted",
            "begin again");

    public void RemoveExpired()
    {
        foreach ((string id, (_, long renewedAt)) in _holds)
        {
            if (time.GetElapsedTime(renewedAt) > SnapshotRpcs.Lease)
            {
                _ = _holds.Remove(id);
            }
        }
    }
}
