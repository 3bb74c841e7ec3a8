using System.Buffers.Binary;
using System.Text;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Snapshot;

/// <summary>
/// Writes the format "rbd diff v1", with marks as the names of its two snapshots. Source:
/// doc/dev/rbd-diff.rst of Ceph.
/// </summary>
internal sealed class DiffFile
{
    private readonly Stream _file;
    private readonly IReadOnlyList<ByteRange> _changed;

    // The changed ranges before this one, and all bytes before this offset, are in the file.
    private int _range;
    private long _doneBytes;

    private DiffFile(Stream file, IReadOnlyList<ByteRange> changed) => (_file, _changed) = (file, changed);

    /// <summary>Writes a diff. Its last record is written only if all others were.</summary>
    /// <param name="changes">What has changed; null for a diff against an image of zeros.</param>
    /// <returns>The bytes of data in it.</returns>
    public static async Task<long> WriteAsync(
        IFrozenImage image, Changes? changes, Stream file, CancellationToken cancellationToken)
    {
        IReadOnlyList<ByteRange> data = await image.DataAsync(cancellationToken);
        var diff = new DiffFile(file, changes?.Ranges ?? []);
        diff.Begin(changes?.Since, image);
        long dataBytes = 0;
        IEnumerable<ByteRange> pieces = ImagePieces.Of(
            changes is null ? data : DataRanges.Common(changes.Ranges, data), image.SizeBytes);
        await foreach ((long offset, ReadOnlyMemory<byte> bytes) in
            ImagePieces.ReadAsync(image, pieces, cancellationToken))
        {
            dataBytes += diff.Add(offset, bytes.Span);
        }

        diff.End(image.SizeBytes);
        return dataBytes;
    }

    private void Begin(ChangeMark? since, IFrozenImage image)
    {
        _file.Write("rbd diff v1\n"u8);
        if (since is { } from)
        {
            Name('f', from);
        }

        Name('t', image.Mark);
        Record('s', image.SizeBytes);
    }

    private long Add(long offsetBytes, ReadOnlySpan<byte> piece)
    {
        long dataBytes = 0;
        List<ByteRange> data = ImagePieces.DataIn(piece)
            .ConvertAll(run => new ByteRange(offsetBytes + run.OffsetBytes, run.LengthBytes));

        // A piece also has the unchanged blocks between the changed ones.
        IEnumerable<ByteRange> runs =
            _changed.Count == 0 ? data : DataRanges.Common(data, _changed.Skip(_range));
        foreach ((long start, long length) in runs)
        {
            ZeroUpTo(start);
            Record('w', start, length);
            _file.Write(piece.Slice((int)(start - offsetBytes), (int)length));
            _doneBytes += length;
            dataBytes += length;
        }

        return dataBytes;
    }

    private void End(long sizeBytes)
    {
        ZeroUpTo(sizeBytes);
        Record('e');
    }

    // What has changed, and holds no data now.
    private void ZeroUpTo(long offsetBytes)
    {
        for (; _range < _changed.Count; _range++)
        {
            long start = Math.Max(_changed[_range].OffsetBytes, _doneBytes);
            long end = Math.Min(_changed[_range].EndBytes, offsetBytes);
            if (start < end)
            {
                Record('z', start, end - start);
            }

            if (_changed[_range].EndBytes > offsetBytes)
            {
                break;
            }
        }

        _doneBytes = offsetBytes;
    }

    private void Name(char tag, ChangeMark mark)
    {
        byte[] name = Encoding.ASCII.GetBytes(mark.ToString());
        Span<byte> length = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(length, name.Length);
        _file.Write([(byte)tag, .. length, .. name]);
    }

    private void Record(char tag, params ReadOnlySpan<long> numbers)
    {
        Span<byte> record = stackalloc byte[1 + (numbers.Length * sizeof(long))];
        record[0] = (byte)tag;
        for (int i = 0; i < numbers.Length; i++)
        {
            BinaryPrimitives.WriteInt64LittleEndian(record[(1 + (i * sizeof(long)))..], numbers[i]);
        }

        _file.Write(record);
    }
}
