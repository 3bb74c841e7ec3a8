using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The part of a long ring that is allocated, but was never written. The first durable write to such a block
/// also commits the filesystem's journal. So a record that enters this part takes the zeros of the next slots
/// along, and their records only overwrite. A crash cannot tear those slots: they read as zeros until the
/// filesystem has stored the new ones.
/// </summary>
internal sealed class UnwrittenRing : IDisposable
{
    private const int StepBytes = 64 * MetadataRecord.Bytes;

    private readonly MemoryMapping? _memory;
    private readonly long _end;
    private long _start;

    /// <summary>Asks the filesystem where that part is. Blocks.</summary>
    public UnwrittenRing(BlockImage metadata, RingLayout layout, LogPosition position)
    {
        // Only in the first round are the slots after the last record known to be unused.
        ulong next = position.LastRecord + 1;
        if (layout.IsLong && next < (ulong)layout.Records)
        {
            _start = metadata.NextHole(RingLayout.OffsetOfSlot((int)next));
            long data = metadata.NextData(_start);
            _end = Math.Min(data - data % MetadataRecord.Bytes, layout.OffsetOfVaultSlot(0));
            _memory = _start < _end ? MemoryMapping.Allocate(StepBytes) : null;
        }
    }

    /// <summary>The bytes to write for a record; valid until the next call.</summary>
    /// <param name="offsetBytes">The record's offset in the metadata file.</param>
    /// <param name="record">The record. Every record that is written must pass through here.</param>
    public IoBuffer Padded(long offsetBytes, in IoBuffer record)
    {
        if (offsetBytes < _start || offsetBytes >= _end)
        {
            return record;
        }

        IoBuffer padded = _memory!.Slice(0, (int)Math.Min(StepBytes, _end - offsetBytes));
        record.Span.CopyTo(padded.Span);
        _start = offsetBytes + padded.LengthBytes;
        return padded;
    }

    /// <summary>Frees its memory; no write may be in flight.</summary>
    public void Dispose() => _memory?.Dispose();
}
