using System.Runtime.InteropServices;
using Ublk.Replication.Store;
using Ublk.Wire;

namespace Ublk.Replication.Changes;

/// <summary>
/// Reads the file of <see cref="SavedChanges"/>, with only one of its tables in memory. One thread; all calls
/// block.
/// </summary>
internal sealed class ChangesFile : IChangedBlocks
{
    /// <summary>The first word of the file.</summary>
    public static readonly ulong Magic = BitConverter.ToUInt64("UBLKCHG1"u8);

    private const int HeaderWords = 6, TableWords = 1 + ChangeRecord.TableEntries;
    private const int MaxTableNumber =
        (int)(StoreFormat.MaxVolumeBytes / StoreFormat.RegionBytes / ChangeRecord.TableRegions) - 1;

    private readonly Stream _stream;
    private readonly ulong[] _header = new ulong[HeaderWords];
    private readonly ulong[] _table = new ulong[ChangeRecord.TableEntries];

    // For each table's number, its place in the file.
    private readonly Dictionary<int, int> _places = [];
    private int _loadedNumber = -1;

    private ChangesFile(Stream stream) => _stream = stream;

    public ulong Position => _header[1];

    /// <summary>The numbers of the tables, in the order of the file.</summary>
    public IEnumerable<int> Numbers => _places.OrderBy(one => one.Value).Select(one => one.Key);

    private ulong Base => _header[4];

    /// <summary>The length of a file with a number of tables.</summary>
    public static long LengthOf(int tables) => OffsetOf(tables) + sizeof(ulong);

    /// <summary>Uses the file of an image; returns null if there is none that can be used.</summary>
    public static T? Use<T>(string image, Func<ChangesFile, T?> use) where T : class
    {
        string path = SavedChanges.PathOf(image);
        try
        {
            using FileStream? stream = File.Exists(path) ? new(
                path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite, SavedChanges.PieceBytes) : null;
            return stream is not null && Check(stream) is { } file ? use(file) : null;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Reads all bytes once. Null if they are damaged, cut short or of another format.</summary>
    public static ChangesFile? Check(Stream stream)
    {
        uint crc = 0;
        bool TryRead(ulong[] words)
        {
            Span<byte> bytes = MemoryMarshal.AsBytes(words.AsSpan());
            int length = stream.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false);
            crc = Crc32C.Append(crc, bytes);
            return length == bytes.Length;
        }

        var file = new ChangesFile(stream);
        if (!TryRead(file._header) ||
            file._header is not [var magic, .., <= ChangeRecord.MaxTables and var count] || magic != Magic)
        {
            return null;
        }

        _ = file._places.EnsureCapacity((int)count);
        ulong[] word = new ulong[1];
        for (int place = 0; place < (int)count; place++)
        {
            if (!TryRead(word) || word[0] > MaxTableNumber || !TryRead(file._table))
            {
                return null;
            }

            file._places[(int)word[0]] = place;
        }

        uint expected = crc;
        return TryRead(word) && word[0] == expected ? file : null;
    }

    /// <inheritdoc/>
    public BlockSet Since(ulong position, int region, ulong version) => version <= position ? default
        : ChangeRecord.Since(position, region, TableAt(region / ChangeRecord.TableRegions), Base);

    /// <summary>Reads all tables into memory.</summary>
    public SavedChanges Load() => new(
        ChangeRecord.Of(Base, [.. Numbers.Select(number => (number, TableAt(number)!.ToArray()))]),
        Position, Checksum: (uint)_header[2], Clearable: _header[3]);

    private static long OffsetOf(int place) => (HeaderWords + (long)place * TableWords) * sizeof(ulong);

    // The result is valid until the next call.
    private ulong[]? TableAt(int number)
    {
        if (!_places.TryGetValue(number, out int place))
        {
            return null;
        }

        if (number != _loadedNumber)
        {
            _stream.Position = OffsetOf(place) + sizeof(ulong);
            _stream.ReadExactly(MemoryMarshal.AsBytes(_table.AsSpan()));
            _loadedNumber = number;
        }

        return _table;
    }
}
