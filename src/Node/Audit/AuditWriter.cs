using System.Text;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Uring.Native;

namespace Ublk.Node.Audit;

/// <summary>How much room an audit log takes.</summary>
/// <param name="SegmentBytes">A new file begins after this length.</param>
/// <param name="Segments">The oldest file is removed beyond this count.</param>
/// <param name="ReserveBytes">Space that is allocated ahead: some thousand records on a full disk.</param>
internal sealed record AuditLimits(
    long SegmentBytes = 16 << 20, int Segments = 64, long ReserveBytes = 1 << 20);

/// <summary>
/// Appends to the newest file of an audit log. After a failure it must be replaced: only the file knows what
/// was written. Blocks; one call at a time.
/// </summary>
internal sealed class AuditWriter : IDisposable
{
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    private readonly AuditSegments _segments;
    private readonly AuditLimits _limits;
    private FileHandle _file;
    private long _length;

    /// <summary>Opens the log to continue after its head, or creates it.</summary>
    public AuditWriter(AuditSegments segments, AuditHead head, AuditLimits limits)
    {
        (_segments, Head, _limits) = (segments, head, limits);
        _ = Directory.CreateDirectory(segments.Root, Private | UnixFileMode.UserExecute);
        DurableFile.SyncDirectory(Path.GetDirectoryName(segments.Root)!);
        string path = segments.PathOf(segments.Firsts.LastOrDefault(1UL));
        _file = Open(path);
        _length = new FileInfo(path).Length;
    }

    public AuditHead Head { get; private set; }

    /// <summary>Numbers, chains, writes and syncs records.</summary>
    /// <returns>The records as they are stored.</returns>
    public List<AuditRecord> Append(IEnumerable<AuditRecord> records)
    {
        // A torn line is ended and stays: truncating the file would free the space that is reserved.
        byte[] last = [(byte)'\n'];
        _ = Check(_length == 0 ? 0 : _file.ReadAt(last, _length - 1));
        var text = new StringBuilder(last[0] == '\n' ? "" : "\n");
        AuditHead head = Head;
        List<AuditRecord> stored = [];
        foreach (AuditRecord record in records)
        {
            AuditRecord chained = record with { Seq = head.Seq + 1, PreviousSha256 = head.Sha256 };
            string line = AuditChain.LineOf(chained);
            head = AuditChain.HeadOf(chained, line);
            _ = text.Append(line).Append('\n');
            stored.Add(chained);
        }

        for (Span<byte> rest = Encoding.UTF8.GetBytes(text.ToString()); !rest.IsEmpty;)
        {
            int count = Check(_file.WriteAt(rest, _length));
            _length += count;
            rest = rest[count..];
        }

        // Two steps, so that a disk with little room left still gives some. A full one gives none.
        if (_file.ReserveAhead(_length, _limits.ReserveBytes / 16) >= 0)
        {
            _ = _file.ReserveAhead(_length, _limits.ReserveBytes);
        }

        _ = Check(_file.Sync());
        Head = head;
        return stored;
    }

    /// <summary>Begins a new file if it is time and there is room for one.</summary>
    /// <returns>The last record that was removed to stay within the limit; null for none.</returns>
    public ulong? Rotate()
    {
        string path = _segments.PathOf(Head.Seq + 1);
        if (_length < _limits.SegmentBytes ||
            new DriveInfo(_segments.Root).AvailableFreeSpace < 2 * _limits.ReserveBytes)
        {
            return null;
        }

        FileHandle next = Open(path);

        // Frees what the finished file had reserved.
        _ = _file.Truncate(_length);
        _file.Dispose();
        (_file, _length) = (next, 0);
        ulong[] firsts = _segments.Firsts;
        foreach (ulong first in firsts.SkipLast(_limits.Segments))
        {
            File.Delete(_segments.PathOf(first));
        }

        return firsts.Length > _limits.Segments ? firsts[^_limits.Segments] - 1 : null;
    }

    public void Dispose() => _file.Dispose();

    private static FileHandle Open(string path)
    {
        if (!File.Exists(path))
        {
            DurableFile.Replace(path, [], Private);
        }

        return FileHandle.Open(path, FileAccess.ReadWrite);
    }

    private int Check(int result) =>
        result >= 0 ? result : throw new IOException($"{_segments.Root}: {Errno.Describe(result)}");
}
