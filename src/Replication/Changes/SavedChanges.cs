using System.Runtime.InteropServices;
using Ublk.Replication.Store;
using Ublk.Wire;

namespace Ublk.Replication.Changes;

/// <summary>
/// The stored form of a <see cref="ChangeRecord"/> (docs/internals/disk-format.md, "Changed blocks"). It may
/// be lost at any time, so it is never synced, and a file that cannot be used counts as none.
/// </summary>
/// <param name="Position">A replica's last record of its ring, or a snapshot's last operation.</param>
/// <param name="Checksum">The checksum of that record of the ring; 0 for a snapshot.</param>
/// <param name="Clearable">
/// The replica's bound of the I-rule, which its live page would forget in a reboot.
/// </param>
internal sealed record SavedChanges(
    ChangeRecord Record, ulong Position, uint Checksum = 0, ulong Clearable = 0)
{
    private const int MaxTableNumber =
        (int)(StoreFormat.MaxVolumeBytes / StoreFormat.RegionBytes / ChangeRecord.TableRegions) - 1;

    private static readonly ulong s_magic = BitConverter.ToUInt64("UBLKCHG1"u8);

    /// <summary>The file of a replica's image, or of a snapshot's.</summary>
    public static string PathOf(string image) => image + StoreFormat.ChangesEnding;

    /// <summary>Reads the file of an image; null if there is none that can be used. Blocks.</summary>
    public static SavedChanges? Load(string image)
    {
        try
        {
            using FileStream? file = File.Exists(PathOf(image)) ? File.OpenRead(PathOf(image)) : null;
            return file is null ? null : Read(file);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Null if the bytes are damaged, cut short or of another format.</summary>
    public static SavedChanges? Read(Stream stream)
    {
        uint crc = 0;
        ulong[]? ReadWords(int count)
        {
            ulong[] words = new ulong[count];
            Span<byte> bytes = MemoryMarshal.AsBytes(words.AsSpan());
            int length = stream.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false);
            crc = Crc32C.Append(crc, bytes);
            return length == bytes.Length ? words : null;
        }

        if (ReadWords(6) is not
            [var magic, var position, var checksum, var clearable, var start, var count] ||
            magic != s_magic || count > ChangeRecord.MaxTables)
        {
            return null;
        }

        List<(int Number, ulong[] Entries)> tables = [];
        while (tables.Count < (int)count)
        {
            if (ReadWords(1) is not [<= MaxTableNumber and var number] ||
                ReadWords(ChangeRecord.TableEntries) is not { } entries)
            {
                return null;
            }

            tables.Add(((int)number, entries));
        }

        uint expected = crc;
        return ReadWords(1) is [var found] && found == expected
            ? new(ChangeRecord.Of(start, tables), position, (uint)checksum, clearable) : null;
    }

    /// <summary>Writes the file of an image, if its disk takes it. Blocks.</summary>
    public void Save(string image)
    {
        try
        {
            using var file = new FileStream(PathOf(image), new FileStreamOptions
            {
                Mode = FileMode.Create, Access = FileAccess.Write, BufferSize = 1 << 16,
                UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
            });
            Write(file);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // What was written lacks its checksum.
        }
    }

    public void Write(Stream stream)
    {
        uint crc = 0;
        void WriteWords(params ReadOnlySpan<ulong> words)
        {
            crc = Crc32C.Append(crc, MemoryMarshal.AsBytes(words));
            stream.Write(MemoryMarshal.AsBytes(words));
        }

        WriteWords(s_magic, Position, Checksum, Clearable, Record.Base, (ulong)Record.TableCount);
        ulong[] copy = new ulong[ChangeRecord.TableEntries];
        foreach ((int number, ulong[] entries) in Record.Tables)
        {
            // Backwards, as in ChangeRecord.Since: the replica may be adding changes.
            for (int at = copy.Length - 1; at >= 0; at--)
            {
                copy[at] = Volatile.Read(ref entries[at]);
            }

            WriteWords((ulong)number);
            WriteWords(copy);
        }

        WriteWords(crc);
    }
}
