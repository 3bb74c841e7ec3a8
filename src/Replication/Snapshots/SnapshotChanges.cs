using Ublk.Replication.Changes;
using Ublk.Uring.Native;

namespace Ublk.Replication.Snapshots;

/// <summary>
/// Saves a snapshot's record of changed blocks. It begins as a clone of the predecessor's, and only the
/// blocks that differ are written. A snapshot is whole without it, and then lists its changes by regions, so
/// the record gives way if space is short. All calls block.
/// </summary>
/// <param name="hasRoom">Takes room for bytes. It refuses with false or an <see cref="IOException"/>.</param>
internal sealed class SnapshotChanges(string imagePath, Func<long, bool> hasRoom)
{
    private readonly string _path = SavedChanges.PathOf(imagePath);

    // The room that was taken for the file, and the part of it that nothing has used yet.
    private long _takenBytes, _unusedBytes;

    /// <summary>Comes before the data, because the replica goes on adding later changes.</summary>
    public void TrySave(ChangeTable table, SavedImage? earlier)
    {
        try
        {
            if (table.Blocks.TableCount > 0)
            {
                Save(new SavedChanges(table.Blocks, table.Sequence), earlier);
            }
        }
        catch (IOException)
        {
            GiveUp();
        }
    }

    /// <summary>Takes room for the snapshot's other files; at last that of the record.</summary>
    public bool HasRoomForData(long bytes)
    {
        try
        {
            if (TryUse(bytes) || hasRoom(bytes))
            {
                return true;
            }
        }
        catch (IOException) when (_takenBytes >= bytes)
        {
            // The record's room suffices.
        }

        GiveUp();
        return TryUse(bytes);
    }

    private void Save(SavedChanges changes, SavedImage? earlier)
    {
        using FileHandle file = SnapshotWriter.Create(_path, []);
        _ = Xfs.LimitReservations(file);
        int[] numbers = earlier is not null && TryClone(file, SavedChanges.PathOf(earlier.ImagePath))
            ? ChangesFile.Use(imagePath, cloned => cloned.Numbers.ToArray()) ?? [] : [];

        // The room by which the file grows is taken at once, so that no part is written in vain.
        long length = ChangesFile.LengthOf(changes.Record.TableCount), offset = 0;
        if (!TryTake(Math.Max(0, length - ChangesFile.LengthOf(numbers.Length))))
        {
            throw new SnapshotException("there is no room for the record of changed blocks");
        }

        _unusedBytes = _takenBytes;
        SnapshotWriter.Check(file.Truncate(length), "extend");
        var writer = new SnapshotWriter(file, file, bytes => TryUse(bytes) || TryTake(bytes));
        changes.Write(Put, numbers);

        // Until the sync, a block that was written still counts as shared.
        SnapshotWriter.Check(file.Sync(), "sync");

        void Put(ReadOnlySpan<byte> piece)
        {
            writer.Put(offset, piece);
            offset += piece.Length;
        }
    }

    private static bool TryClone(FileHandle file, string sourcePath)
    {
        _ = FileHandle.TryOpen(sourcePath, FileAccess.Read, OpenOptions.None, out FileHandle? source);
        using (source)
        {
            return source is not null && SnapshotWriter.TryClone(file, source, new ByteRange(0, 0));
        }
    }

    private bool TryTake(long bytes)
    {
        bool isTaken = hasRoom(bytes);
        _takenBytes += isTaken ? bytes : 0;
        return isTaken;
    }

    private bool TryUse(long bytes)
    {
        bool isEnough = bytes <= _unusedBytes;
        _unusedBytes -= isEnough ? bytes : 0;
        return isEnough;
    }

    private void GiveUp()
    {
        File.Delete(_path);
        (_unusedBytes, _takenBytes) = (Math.Max(_unusedBytes, _takenBytes), 0);
    }
}
