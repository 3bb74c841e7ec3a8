using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <content>Which requests for stable media the replica takes.</content>
public sealed partial class ReplicaMachine
{
    private string? OnFlush(int session, in Flush flush)
    {
        if (TakesOperationsOf(flush.Epoch))
        {
            _promises.OnCommitted(flush.Committed);
            _flushes.Add(session, flush);
            return null;
        }

        // A candidate flushes what the replica has claimed, before it proposes an exclusion.
        if (flush.Epoch.Value != _promises.Current.Epoch || _promises.IsAsked ||
            flush.Through.Value != _progress.Applied)
        {
            return "a flush of an epoch that has not started here";
        }

        _flushes.AddOfClaim(session, flush);
        return null;
    }

    private string? OnSync(int session, in Sync sync)
    {
        if (!TakesOperationsOf(sync.Epoch))
        {
            return "a sync of an epoch that has not started here";
        }

        _flushes.Add(session, sync);
        return null;
    }
}
