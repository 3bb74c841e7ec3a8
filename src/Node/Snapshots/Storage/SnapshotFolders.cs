using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;
using Ublk.Replication.Store;
using Ublk.Wire;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>Finds the snapshots on a node's disks, and deletes what a crash has left. Any thread.</summary>
internal sealed class SnapshotFolders(VolumeServices host)
{
    private readonly ConcurrentDictionary<NodeDisk, Lazy<bool>> _loaded = [];
    private readonly ConcurrentDictionary<string, string> _unread = new(StringComparer.Ordinal);

    public string NodeName => host.Metadata.State.Node(host.Node.Value)?.Name ?? $"{host.Node}";

    /// <summary>
    /// Reads each disk once, which must be before any cut is made on it. A disk may be mounted long after the
    /// start. Blocks.
    /// </summary>
    public void Load(Action<SnapshotFiles, CopyRecord> onFound, Action<NodeDisk> onRemoved)
    {
        IReadOnlyList<NodeDisk> disks = host.Replicas.Disks.All;
        foreach (NodeDisk disk in disks.Where(one => one.IsReadable))
        {
            if (!_loaded.GetOrAdd(disk, _ => new(() => TryLoad(disk, onFound))).Value)
            {
                _ = _loaded.TryRemove(disk, out _);
            }
        }

        foreach (NodeDisk removed in _loaded.Keys.Except(disks).Where(disk => _loaded.TryRemove(disk, out _)))
        {
            onRemoved(removed);
        }
    }

    /// <summary>Whether the snapshots on a disk are known, and can be used now.</summary>
    public bool IsRead(NodeDisk disk) =>
        disk.IsReadable && _loaded.GetValueOrDefault(disk) is { IsValueCreated: true, Value: true } &&
        !_unread.Keys.Any(folder => Path.GetDirectoryName(folder) == disk.Folder);

    /// <summary>Refuses to change the snapshots beside an image unless all of them are known.</summary>
    public void RequireRead(string image)
    {
        string snapshots = SnapshotFiles.FolderOf(image);
        bool isListed = _loaded.Keys.Any(disk => disk.Folder == Path.GetDirectoryName(image));
        string? problem = null;
        if (isListed)
        {
            problem = _unread.GetValueOrDefault(snapshots);
        }
        else if (Directory.Exists(snapshots))
        {
            problem = "its disk was not read";
        }

        if (problem is not null)
        {
            throw new CommandException(
                ExitCode.Busy, $"node {NodeName} does not know the snapshots in {snapshots}: {problem}");
        }
    }

    /// <summary>What cannot be deleted now has no record, and is deleted at the next start.</summary>
    public Task TidyAsync(Action delete) => Task.Run(() =>
    {
        try
        {
            delete();
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            VolumeLog.Warned(host.Log, "-", $"files of a snapshot were not deleted: {failure.Message}");
        }
    });

    // No folder is read twice: the files of a snapshot that is being saved have no record yet.
    private bool TryLoad(NodeDisk disk, Action<SnapshotFiles, CopyRecord> onFound)
    {
        string[]? folders = null;
        _ = ProblemOf(
            () => folders = Directory.GetDirectories(disk.Folder, $"*.img{StoreFormat.SnapshotsEnding}"));
        foreach (string snapshots in folders ?? [])
        {
            if (ProblemOf(() => Load(snapshots, onFound)) is { } problem)
            {
                _unread[snapshots] = $"{problem}; fix that, and restart the daemon";
                host.Tell(NodeName, EventKinds.SnapshotUnreadable, _unread[snapshots]);
            }
        }

        return folders is not null;
    }

    private static string? ProblemOf(Action read)
    {
        try
        {
            read();
            return null;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return failure.Message;
        }
    }

    private void Load(string snapshots, Action<SnapshotFiles, CopyRecord> onFound)
    {
        // Release 0.1 removed a replica without its snapshots. If only the image is lost, they stay.
        string image = snapshots[..^StoreFormat.SnapshotsEnding.Length];
        if (!File.Exists(image) && !File.Exists(ReplicaFormat.MetadataPath(image)) &&
            !host.Metadata.State.Volumes.Any(volume => volume.Replicas.Any(replica =>
                replica.Node == host.Node.Value &&
                host.Replicas.ImageOf(new ReplicaName(volume.Id, replica.Id)) == image)))
        {
            Background.Start("deletion of snapshots", TidyAsync(() => SnapshotFiles.DeleteAll(snapshots)));
            return;
        }

        foreach (SnapshotFiles files in SnapshotFiles.In(snapshots))
        {
            try
            {
                if (files.Read() is { } record)
                {
                    onFound(files, record);
                }
                else
                {
                    Background.Start("deletion of a snapshot", TidyAsync(files.Delete));
                }
            }
            catch (IOException failure)
            {
                host.Tell(NodeName, EventKinds.SnapshotUnreadable,
                    $"{failure.Message}; the snapshot is not shown, and its files stay");
            }
        }
    }
}
