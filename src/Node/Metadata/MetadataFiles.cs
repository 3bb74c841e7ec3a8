using System.Text.Json;
using Ublk.Node.Common;
using Ublk.Node.Raft;

namespace Ublk.Node.Metadata;

/// <summary>
/// What a node keeps of the metadata, in one directory:
/// <code>
/// cluster.json  what it has heard last, without secrets: a MetadataView
/// raft/         its part of the log, while it is a voter, or is to become one
/// beginning     there while raft/ is made, and nobody relies on it yet
/// leaving/      what raft/ was, while it is being removed
/// recovering    there while a lost majority is recovered
/// </code>
/// </summary>
/// <param name="root">The directory.</param>
internal sealed class MetadataFiles(string root)
{
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <summary>The part of the log.</summary>
    public string LogPath => Path.Combine(root, "raft");

    /// <summary>Whether there is a part of the log.</summary>
    public bool HasLog => Directory.Exists(LogPath);

    /// <summary>Whether a recovery was cut off.</summary>
    public bool IsRecovering => File.Exists(RecoveringPath);

    private string ViewPath => Path.Combine(root, "cluster.json");

    private string BeginningPath => Path.Combine(root, "beginning");

    private string LeavingPath => Path.Combine(root, "leaving");

    private string RecoveringPath => Path.Combine(root, "recovering");

    /// <summary>Whether a file of the directory is a copy of what others know, which nobody misses.</summary>
    /// <param name="path">Its path.</param>
    public static bool IsCopy(string path) => Path.GetFileName(path) is "cluster.json" or "cluster.json.new";

    /// <summary>What was heard last; null for nothing.</summary>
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
                $"{ViewPath} is damaged; it is a copy of what the cluster knows: remove it, and the node " +
                "asks the others again");
    }

    /// <summary>Keeps what was heard.</summary>
    /// <param name="view">With or without secrets, which are left out.</param>
    public void WriteView(MetadataView view) => DurableFile.Replace(
        ViewPath,
        JsonSerializer.SerializeToUtf8Bytes(
            view with { State = view.State.WithoutSecrets() }, MetadataJson.Default.MetadataView),
        Private);

    /// <summary>Ends what was cut off in <see cref="Begin"/> or <see cref="RemoveLog"/>.</summary>
    public void Tidy()
    {
        _ = Directory.CreateDirectory(root);
        if (Directory.Exists(LeavingPath))
        {
            Directory.Delete(LeavingPath, recursive: true);
        }

        // Until it says whose it is, it has promised nothing to anybody.
        if (File.Exists(BeginningPath) && HasLog && !RaftDirectory.IsComplete(LogPath))
        {
            RemoveLog();
        }

        End(BeginningPath);
    }

    /// <summary>A part of the log is being made.</summary>
    public void Begin() => Mark(BeginningPath);

    /// <summary>It is there.</summary>
    public void Begun() => End(BeginningPath);

    /// <summary>Removes the part of the log, all of it or nothing, also when it is cut off.</summary>
    public void RemoveLog()
    {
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
