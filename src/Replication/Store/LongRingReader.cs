using Ublk.Uring.Native;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Store;

/// <summary>
/// Reads a long ring in large pieces, and skips those that were never written. It bypasses the page cache if
/// possible: a ring may take gigabytes, and a filesystem no longer reports a hole whose zeros are cached.
/// </summary>
internal sealed class LongRingReader : IMetadataReader, IDisposable
{
    private const int PieceBytes = 2 << 20;

    private readonly MemoryMapping _memory = MemoryMapping.Allocate(PieceBytes);
    private readonly FileHandle _file;
    private readonly FileHandle? _direct;
    private readonly FileMetadataReader _single;
    private readonly long _ringEnd;
    private long _start;
    private long _end;
    private Piece _piece;
    private bool _wasBlank;

    /// <summary>Begins with nothing read.</summary>
    /// <param name="path">Path of the metadata file.</param>
    /// <param name="file">That file; owned by the caller.</param>
    public LongRingReader(string path, FileHandle file, RingLayout layout)
    {
        _file = file;
        _single = new FileMetadataReader(file);
        _ringEnd = layout.OffsetOfVaultSlot(0);
        _ = FileHandle.TryOpen(path, FileAccess.Read, OpenOptions.Direct, out _direct);
    }

    private enum Piece : byte
    {
        Read,
        Hole,
        Unreadable,
    }

    public RecordVerdict Open(long offsetBytes, Incarnation identity, out OpenRecord record)
    {
        if (offsetBytes < _ringEnd && (offsetBytes < _start || offsetBytes >= _end))
        {
            Load(offsetBytes);
        }

        // One bad sector fails its whole piece, but must damage only its own record.
        if (offsetBytes >= _ringEnd || _piece == Piece.Unreadable)
        {
            _wasBlank = false;
            return _single.Open(offsetBytes, identity, out record);
        }

        record = default;
        RecordVerdict verdict = _piece == Piece.Hole ? RecordVerdict.Blank : MetadataRecord.Open(
            _memory.Slice((int)(offsetBytes - _start), MetadataRecord.Bytes).Span, identity, out record);
        _wasBlank = verdict == RecordVerdict.Blank;
        return verdict;
    }

    public void Dispose()
    {
        _direct?.Dispose();
        _memory.Dispose();
    }

    // The slot after a record is always read, so the end of the log never depends on a report of holes.
    private void Load(long offsetBytes)
    {
        int length = (int)Math.Min(PieceBytes, _ringEnd - offsetBytes);
        _start = offsetBytes;
        _end = offsetBytes + length;
        if (_wasBlank && _file.IsHole(offsetBytes, length))
        {
            _piece = Piece.Hole;
        }
        else if ((_direct ?? _file).ReadAt(_memory.Slice(0, length).Span, offsetBytes) == length)
        {
            _piece = Piece.Read;
        }
        else
        {
            _piece = Piece.Unreadable;
        }
    }
}
