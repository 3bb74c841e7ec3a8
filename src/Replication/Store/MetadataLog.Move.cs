using System.Diagnostics.CodeAnalysis;
using Ublk.Uring;

namespace Ublk.Replication.Store;

/// <content>Moving to another ring, which begins with a checkpoint of the state.</content>
public sealed partial class MetadataLog
{
    private bool _mustPause;

    /// <summary>
    /// Whether nothing is written, and <see cref="State"/> stays as it is, until it continues.
    /// </summary>
    public bool IsPaused => _mustPause && _flight == Flight.None && !_isBatchOpen;

    /// <summary>Stops writing after the record or batch in flight. Entries are still queued.</summary>
    public void Pause() => _mustPause = true;

    /// <summary>Ends a pause: the queued entries go to a ring that holds the same state.</summary>
    [MemberNotNull(nameof(_checkpoint))]
    public void Continue(RingLayout layout, LogPosition position)
    {
        _layout = layout;
        _checkpoint = new CheckpointWriter(State);
        (_lastRecord, _lastCrc, _checkpointBegin, _lastVaultRecord) = position;
        _mustCheckpoint = position.LastRecord == 0;
        (_isFirst, _mustPause) = (true, false);
    }

    /// <summary>
    /// Writes a state as the first records of an empty ring, and returns where its log ends.
    /// </summary>
    /// <param name="state">Only read, so a paused log may share it.</param>
    /// <param name="record">4096 bytes to work in.</param>
    /// <param name="write">Writes a record at an offset of the file, which the caller syncs.</param>
    internal static LogPosition WriteCheckpoint(
        MetadataState state, RingLayout layout, in IoBuffer record, Action<long, IoBuffer> write)
    {
        var log = new MetadataLog(state, layout, LogPosition.Empty, record, new DirectEffects(write));
        log.Issue();
        while (log._flight != Flight.None)
        {
            log.WriteCompleted(0);
        }

        return new LogPosition(log._lastRecord, log._lastCrc, log._checkpointBegin, log._lastVaultRecord);
    }

    private sealed class DirectEffects(Action<long, IoBuffer> write) : IMetadataLogEffects
    {
        public void WriteDurably(long offsetBytes, in IoBuffer record) => write(offsetBytes, record);

        public void RecordDurable(ulong number)
        {
        }

        public void Completed(ulong token)
        {
        }

        public void MetadataFailed(int result)
        {
        }
    }
}
