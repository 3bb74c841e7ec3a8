using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;
using Ublk.Uring.Native;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// The files of one snapshot, in the directory IMAGE.snap. The record is written last and deleted first, so
/// files without one are rubbish. All calls block.
/// </summary>
/// <param name="Id">32 hexadecimal digits.</param>
internal sealed record SnapshotFiles(string Folder, string Id)
{
    // Freeing many extents at once holds the filesystem's journal, and with it the volumes' flushes.
    private const long StepBytes = 256L << 20;

    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    public string Image => PathOf("img");

    public string Versions => PathOf("versions");

    /// <summary>The overlay's file, which has this name only for a moment.</summary>
    public string Side => PathOf("side");

    public string Record => PathOf("json");

    public bool IsOn(NodeDisk disk) => Image.StartsWith(disk.Folder + '/', StringComparison.Ordinal);

    /// <summary>The directory of a replica's snapshots.</summary>
    public static string FolderOf(string image) => image + StoreFormat.SnapshotsEnding;

    /// <summary>All snapshots in a directory, whole or not.</summary>
    public static IReadOnlyList<SnapshotFiles> In(string folder) => !Directory.Exists(folder) ? [] :
    [
        .. Directory.EnumerateFiles(folder).Select(file => Path.GetFileName(file).Split('.')[0])
            .Where(ClusterRules.IsId).Distinct(StringComparer.Ordinal)
            .Select(id => new SnapshotFiles(folder, id)),
    ];

    /// <summary>Deletes a directory and the snapshots in it. Files of other names stay, with it.</summary>
    public static void DeleteAll(string folder)
    {
        foreach (SnapshotFiles files in In(folder))
        {
            files.Delete();
        }

        if (Directory.Exists(folder) && Directory.GetFileSystemEntries(folder).Length == 0)
        {
            Directory.Delete(folder);
        }
    }

    public void MakeFolder() => Subdirectory.Make(Folder, Private | UnixFileMode.UserExecute);

    /// <summary>Reads the record; null if there is none.</summary>
    /// <exception cref="IOException">It is damaged, or of a newer release.</exception>
    public CopyRecord? Read()
    {
        if (!File.Exists(Record))
        {
            return null;
        }

        try
        {
            using var json = JsonDocument.Parse(File.ReadAllBytes(Record));
            int format = json.RootElement.GetProperty("format").GetInt32();
            return format == CopyRecord.CurrentFormat
                ? json.Deserialize(SnapshotJson.Default.CopyRecord)
                : throw new IOException($"{Record} has format {format}, which this release does not know");
        }
        catch (Exception damaged) when (
            damaged is JsonException or KeyNotFoundException or InvalidOperationException or FormatException)
        {
            throw new IOException($"{Record} is damaged: {damaged.Message}", damaged);
        }
    }

    /// <summary>Makes the snapshot exist, also after a power cut. Its other files are synced.</summary>
    public void Write(CopyRecord record)
    {
        DurableFile.SyncDirectory(Path.GetDirectoryName(Folder)!);
        DurableFile.SyncDirectory(Folder);
        DurableFile.Replace(
            Record, JsonSerializer.SerializeToUtf8Bytes(record, SnapshotJson.Default.CopyRecord),
            Private);
    }

    /// <summary>
    /// Deletes whatever exists of the snapshot. Its room is free afterwards, except that of a file which
    /// somebody still uses: that keeps its bytes.
    /// </summary>
    public void Delete()
    {
        if (!Directory.Exists(Folder))
        {
            return;
        }

        DeleteRecord();

        // The next snapshot may be taking the spare at this moment.
        _ = SpareImage.TryTake(Image, newPath: Image + ".unused");
        Array.ForEach(Directory.GetFiles(Folder, $"{Path.GetFileName(Image)}*"), DeleteInSteps);
        foreach (string file in Directory.GetFiles(Folder, $"{Id}.*"))
        {
            File.Delete(file);
        }
    }

    /// <summary>
    /// Makes the other files rubbish. No power cut may leave a record with a changed image.
    /// </summary>
    public void DeleteRecord()
    {
        if (File.Exists(Record))
        {
            File.Delete(Record);
            DurableFile.SyncDirectory(Folder);
        }
    }

    private static void DeleteInSteps(string path)
    {
        _ = FileHandle.TryOpen(path, FileAccess.ReadWrite, OpenOptions.None, out FileHandle? file);
        using (file)
        {
            // The name goes first, so that nobody opens the file after the check.
            File.Delete(path);
            if (file is null || !file.IsOnlyUser(names: 0))
            {
                return;
            }

            for (long length = FileFacts.Of(file)?.SizeBytes ?? 0; length > 0;)
            {
                // If a step fails, the closing frees the rest.
                length = Math.Max(0, length - StepBytes);
                _ = file.Truncate(length);
            }
        }
    }

    private string PathOf(string extension) => Path.Combine(Folder, $"{Id}.{extension}");
}
