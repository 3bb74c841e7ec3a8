using System.Runtime.InteropServices;
using Ublk.Replication.Store;
using Ublk.Wire;

namespace Ublk.Replication.Changes;

/// <summary>
/// The stored form of a <see cref="ChangeRecord"/> (docs/internals/disk-format.md, "Changed blocks"). It may
/// be lost at any time, and a file that cannot be used counts as none.
/// </summary>
/// <param name="Position">A replica's last record of its ring, or a snapshot's last operation.</param>
/// <param name="Checksum">The checksum of that record of the ring; 0 for a snapshot.</param>
/// <param name="Clearable">
/// The replica's bound of the I-rule, which its live page would forget in a reboot.
/// </param>
internal sealed record SavedChanges(
    ChangeRecord Record, ulong Position, uint Checksum = 0, ulong Clearable = 0)
{
    /// <summary>How much of the file is read or written at once.</summary>
    public const int PieceBytes = 1 << 16;

    /// <summary>The file of a replica's image, or of a snapshot's.</summary>
    public static string PathOf(string image) => image + StoreFormat.ChangesEnding;

    /// <summary>Reads the file of an image; null if there is none that can be used. Blocks.</summary>
    public static SavedChanges? Load(string image) => ChangesFile.Use(image, file => file.Load());

    /// <summary>Writes the file of an image, if its disk takes it. Blocks.</summary>
    public void Save(string image)
    {
        try
        {
            using var file = new FileStream(PathOf(image), new FileStreamOptions
            {
                Mode = FileMode.Create, Access = FileAccess.Write, BufferSize = 0,
                UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
            });
            Write(file.Write, earlierNumbers: []);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // What was written lacks its checksum.
        }
    }

    /// <summary>Produces the bytes of the file.</summary>
    /// <param name="put">Gets them in pieces of <see cref="PieceBytes"/>; the last may be shorter.</param>
    /// <param name="earlierNumbers">
    /// The tables of an earlier file. They keep their places, so that the two files differ little.
    /// </param>
    public void Write(Action<ReadOnlySpan<byte>> put, IEnumerable<int> earlierNumbers)
    {
        ulong[] piece = new ulong[PieceBytes / sizeof(ulong)];
        (int filled, uint crc) = (0, 0);
        void WriteWords(params ReadOnlySpan<ulong> words)
        {
            crc = Crc32C.Append(crc, MemoryMarshal.AsBytes(words));
            while (!words.IsEmpty)
            {
                if (filled == piece.Length)
                {
                    put(MemoryMarshal.AsBytes(piece.AsSpan()));
                    filled = 0;
                }

                int count = Math.Min(words.Length, piece.Length - filled);
                words[..count].CopyTo(piece.AsSpan(filled));
                words = words[count..];
                filled += count;
            }
        }

        WriteWords(ChangesFile.Magic, Position, Checksum, Clearable, Record.Base, (ulong)Record.TableCount);
        ulong[] copy = new ulong[ChangeRecord.TableEntries];
        foreach (int number in Arrange([.. earlierNumbers.Take(Record.TableCount)]))
        {
            // Backwards, as in ChangeRecord.Since: the replica may be adding changes.
            ulong[] entries = Record.TableAt(number)!;
            for (int at = copy.Length - 1; at >= 0; at--)
            {
                copy[at] = Volatile.Read(ref entries[at]);
            }

            WriteWords((ulong)number);
            WriteWords(copy);
        }

        WriteWords(crc);
        put(MemoryMarshal.AsBytes(piece.AsSpan(0, filled)));
    }

    // A table without a place takes that of one which is gone, or else goes to the end.
    private IEnumerable<int> Arrange(int[] earlier)
    {
        var unplaced = new Queue<int>(Record.Numbers.Except(earlier));
        for (int place = 0; place < Record.TableCount; place++)
        {
            bool isKept = place < earlier.Length && Record.TableAt(earlier[place]) is not null;
            yield return isKept ? earlier[place] : unplaced.Dequeue();
        }
    }
}
