using System.Numerics;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <summary>
/// Lets spare replicas, which the quorum does not need, get a run of short writes in batches. A message costs
/// both nodes more than its 4 KiB do. To the protocol this is a delay in the network, so no promise depends
/// on it (docs/internals/loops.md#batches-for-spare-replicas).
/// </summary>
/// <param name="alarm">Ends a batch that no write ends.</param>
internal sealed class WriteBatching(
    VolumeOptions options, ReplicaTable replicas, VolumeAlarm alarm, IVolumeEffects effects)
{
    // Longer batches save no more, and hold up the write that follows them.
    private const int BatchBytes = 64 << 10, ShortWriteBytes = BatchBytes / 4;

    // The writes of a deeper queue share their messages anyway.
    private const int MaxDepth = 8;

    // For each replica, in which of the last 16 quorums it was.
    private readonly ushort[] _quorums = new ushort[ReplicaMask.Places];
    private readonly BatchingTrial _trial = new();
    private long _runEndsAt;
    private long _runWrites;
    private int _bytes;
    private int _depth;

    private bool IsInRun => _runWrites > options.WritesBeforeBatches;

    /// <summary>An operation is about to be sent.</summary>
    /// <param name="isCommit">Whether a sync follows it.</param>
    public void OnSequenced(in WindowOperation operation, bool isCommit)
    {
        // Batches of one save nothing. And if the pause came from a replica that stalls, the writes at the
        // start of the next run find a better quorum.
        bool isLate = operation.SequencedAt >= _runEndsAt;
        _runEndsAt = operation.SequencedAt + options.BatchDelay;
        _depth++;
        if (isCommit || isLate || _depth > MaxDepth ||
            operation is not { Operation: BlockOperation.Write, LengthBytes: <= ShortWriteBytes })
        {
            EndRun();
            return;
        }

        _runWrites++;
        _bytes += operation.PayloadBytes;
        if (!IsInRun || !_trial.WantsBatches || _bytes >= BatchBytes)
        {
            Send();
        }
        else if (alarm.BatchDueAt == VolumeAlarm.Never && Spares() is { IsEmpty: false } spares)
        {
            alarm.BatchDueAt = operation.SequencedAt + options.BatchDelay;
            effects.Cork(spares);
        }
    }

    /// <summary>An operation has its quorum.</summary>
    public void OnAcknowledged(in WindowOperation operation, long now)
    {
        _depth--;
        foreach (int place in replicas.InStream)
        {
            _quorums[place] = (ushort)(_quorums[place] << 1 | (operation.AppliedBy.Has(place) ? 1 : 0));
        }

        if (IsInRun)
        {
            _trial.Add(now - operation.SequencedAt);
        }
    }

    /// <summary>A spare replica may be needed: the next writes go to all replicas at once.</summary>
    public void EndRun()
    {
        _runWrites = 0;
        Send();
    }

    /// <summary>Sends a batch that is due.</summary>
    public void Step(long now)
    {
        if (now >= alarm.BatchDueAt)
        {
            Send();
        }
    }

    private void Send()
    {
        _bytes = 0;
        if (alarm.BatchDueAt != VolumeAlarm.Never)
        {
            alarm.BatchDueAt = VolumeAlarm.Never;
            effects.Cork(default);
        }
    }

    // Takes the fastest peers until they are a quorum; one at least, so that every write leaves this host
    // at once. Replicas in a resync are never spare: their copies wait for their writes.
    private ReplicaMask Spares()
    {
        ReplicaMask spares = replicas.Peers(replicas.Counting);
        while (!spares.IsEmpty)
        {
            spares = spares.Without(FastestOf(spares));
            if (replicas.Configuration.HasWriteQuorum(replicas.Counting.Outside(spares)))
            {
                break;
            }
        }

        return spares;
    }

    private int FastestOf(ReplicaMask peers)
    {
        int fastest = -1, most = -1;
        foreach (int place in peers)
        {
            int quorums = BitOperations.PopCount(_quorums[place]);
            if (quorums > most)
            {
                (fastest, most) = (place, quorums);
            }
        }

        return fastest;
    }
}
