namespace Ublk.Replication.State;

/// <summary>
/// Finds out whether writes are faster with <see cref="WriteBatching"/> or without. Batches save processor
/// time, but a write can no longer take whichever peer happens to answer first. Which counts more depends on
/// the hardware and the load, so the way that is not in use gets a round of writes now and then.
/// </summary>
internal sealed class BatchingTrial
{
    // So the slower way finally gets fewer than one write in a hundred.
    private const int RoundWrites = 64, MaxRoundsBetween = 128;

    private bool _prefersBatches = true;
    private int _roundsBetween = 1;
    private int _roundsToTrial = 1;
    private int _writes;
    private long _total;
    private long _lastTotal;

    /// <summary>Whether the next write is to be batched.</summary>
    public bool WantsBatches => _prefersBatches != (_roundsToTrial == 0);

    /// <summary>Records how long a write waited for its quorum.</summary>
    public void Add(long latency)
    {
        _total += latency;
        if (++_writes == RoundWrites)
        {
            EndRound();
            (_writes, _total) = (0, 0);
        }
    }

    private void EndRound()
    {
        if (_roundsToTrial > 0)
        {
            // The last verdict says nothing about another load.
            bool hasChanged = _total > 2 * _lastTotal || _lastTotal > 2 * _total;
            _roundsToTrial = hasChanged ? Math.Min(_roundsToTrial - 1, 1) : _roundsToTrial - 1;
            _lastTotal = _total;
        }
        else if (_total < _lastTotal)
        {
            // One slow write can decide a trial, so a way that has won often must lose up to four times.
            _prefersBatches ^= _roundsBetween == 1;
            _roundsBetween = Math.Max(_roundsBetween / 8, 1);
            _roundsToTrial = 1;
        }
        else
        {
            _roundsToTrial = _roundsBetween = Math.Min(2 * _roundsBetween, MaxRoundsBetween);
        }
    }
}
