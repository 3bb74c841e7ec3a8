using System.Text.Json;
using Microsoft.Win32.SafeHandles;
using Ublk.Common;
using Ublk.ControlPlane.Raft;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// What a node keeps of the metadata, in one directory:
/// <code>
/// cluster.json  the last state seen, without the voters' secrets: a MetadataView
/// addresses.json the current addresses of the nodes: an AddressBook
/// raft/         its copy of the log, while it is a voter or is becoming one
/// beginning     exists while raft/ is being created and no node relies on it yet
/// leaving/      the former raft/, while it is being removed
/// recovering    exists during recovery from a lost majority
/// raft.new/     a log that a recovery is making from cluster.json
/// raft.old-N/   a former log that may hold what the present one lacks
/// </code>
/// </summary>
internal sealed class MetadataFiles(string root)
{
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <summary>The directory of the log.</summary>
    public string LogPath => Path.Combine(root, "raft");

    /// <summary>Whether this node has a copy of the log.</summary>
    public bool HasLog => Directory.Exists(LogPath);

    /// <summary>Whether a recovery was interrupted.</summary>
    public bool IsRecovering => File.Exists(RecoveringPath);

    /// <summary>Where a recovery makes a new log.</summary>
    public string NewLogPath => LogPath + ".new";

    /// <summary>The file of the last state seen.</summary>
    public string ViewPath => Path.Combine(root, "cluster.json");

    private string BeginningPath => Path.Combine(root, "beginning");

    private string LeavingPath => Path.Combine(root, "leaving");

    private string RecoveringPath => Path.Combine(root, "recovering");

    /// <summary>Whether a file only caches the state of other nodes, and is safe to lose.</summary>
    public static bool IsCopy(string path) => Path.GetFileName(path) is
        "cluster.json" or "cluster.json.new" or AddressBook.FileName or AddressBook.FileName + ".new";

    /// <summary>Reads the cached view; null if there is none.</summary>
    /// <exception cref="CommandException">The file is damaged.</exception>
    public MetadataView? ReadView()
    {
        if (!File.Exists(ViewPath))
        {
            return null;
        }

        MetadataView? view = null;
        try
        {
            view = JsonSerializer.Deserialize(
                File.ReadAllBytes(ViewPath), MetadataJson.Default.MetadataView);
        }
        catch (JsonException)
        {
        }

        return view is { State: not null, Voters: not null } ? view
            : throw new CommandException(ExitCode.BadImage,
                $"{ViewPath} is damaged",
                "it is only a copy of the cluster state, which the daemon fetches from another node " +
                "when it starts");
    }

    /// <summary>Reads the cached view; null if there is none, or it is damaged or unreadable.</summary>
    public MetadataView? ReadViewIfSound()
    {
        try
        {
            return ReadView();
        }
        catch (Exception failure)
            when (failure is CommandException or IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Makes the least durable write: a new date for the saved state. Blocks.</summary>
    public void TouchView(DateTimeOffset now)
    {
        using SafeFileHandle file =
            File.OpenHandle(ViewPath, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        File.SetLastWriteTimeUtc(file, now.UtcDateTime);
        RandomAccess.FlushToDisk(file);
    }

    /// <summary>Caches a view.</summary>
    /// <param name="view">The view; the voters' secrets are left out.</param>
    public void WriteView(MetadataView view) => DurableFile.Replace(
        ViewPath,
        JsonSerializer.SerializeToUtf8Bytes(
            view with { State = view.State.WithoutSecrets() }, MetadataJson.Default.MetadataView),
        Private);

    /// <summary>Cleans up after an interrupted <see cref="Begin"/> or <see cref="RemoveLog"/>.</summary>
    public void Tidy()
    {
        if (Directory.Exists(LeavingPath))
        {
            Directory.Delete(LeavingPath, recursive: true);
        }

        // A log without its identity file has made no promises yet.
        if (File.Exists(BeginningPath) && HasLog && !RaftDirectory.IsComplete(LogPath))
        {
            RemoveLog();
        }

        End(BeginningPath);
    }

    /// <summary>Marks the log as being created.</summary>
    public void Begin() => Mark(BeginningPath);

    /// <summary>Marks the log as created.</summary>
    public void Begun() => End(BeginningPath);

    /// <summary>Whether the filesystem has so many free bytes, or does not tell.</summary>
    public bool HasRoom(long bytes)
    {
        try
        {
            return new DriveInfo(root).AvailableFreeSpace >= bytes;
        }
        catch (IOException)
        {
            return true;
        }
    }

    /// <summary>Puts the new log in place, and keeps the old one, which may be a last copy.</summary>
    public void AdoptNewLog()
    {
        if (HasLog)
        {
            _ = SetLogAside();
        }

        Directory.Move(NewLogPath, LogPath);
        DurableFile.SyncDirectory(root);
    }

    /// <summary>Moves the log to where no program uses it, and returns that path.</summary>
    public string SetLogAside()
    {
        string aside = Enumerable.Range(1, int.MaxValue)
            .Select(count => $"{LogPath}.old-{count}").First(path => !Path.Exists(path));
        Directory.Move(LogPath, aside);
        DurableFile.SyncDirectory(root);
        return aside;
    }

    /// <summary>Removes the log, if there is one; atomically, even if interrupted.</summary>
    public void RemoveLog()
    {
        if (!HasLog)
        {
            return;
        }

        Directory.Move(LogPath, LeavingPath);
        DurableFile.SyncDirectory(root);
        Directory.Delete(LeavingPath, recursive: true);
    }

    /// <summary>A recovery begins: until it has ended the node does not start.</summary>
    public void BeginRecovery() => Mark(RecoveringPath);

    /// <summary>A recovery is complete.</summary>
    public void EndRecovery() => End(RecoveringPath);

    private static void Mark(string path) => DurableFile.Replace(path, [], Private);

    private static void End(string path)
    {
        if (File.Exists(path))
        {
            File.Delete(path);
            DurableFile.SyncDirectory(Path.GetDirectoryName(path)!);
        }
    }
}
