using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;
using Ublk.Replication.Pacing;
using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Node.Hosting;

internal sealed class NodeStorage(RunningNode node, NodeSettings settings) : INodeStorage
{
    // A file beside an orphan. Its length is the orphan's age in seconds of the daemon's running time, which
    // no wrong clock can change. It has no contents, so it grows on a full disk too.
    private const string Mark = ".orphan";

    private const UnixFileMode Private =
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    private long? _sweptAt;

    public string DataDirectory => node.Directory.Root.TrimEnd('/');

    public BackgroundPace Background => Own.First.Background;

    public IEnumerable<(string Volume, ScrubState? State)> Scrubs =>
        node.Volumes.All.Select(served => (served.Id, served.Scrubber.State));

    public IEnumerable<(SnapshotKey Key, uint Replica, bool IsDamaged)> Copies =>
        node.Snapshots.Copies.Select(copy => (copy.Key, copy.Record.Replica.Replica, copy.IsDamaged));

    private NodeReplicas Replicas => node.Services.Replicas;

    private NodeDisks Own => Replicas.Disks;

    public Task<Dictionary<ReplicaName, string>> DamageAsync() => Replicas.DamageAsync();

    public Task<ReplicaName[]> UnfilledAsync() => Replicas.UnfilledAsync();

    public bool IsReadable(string disk) => Own.Find(disk) is { IsReadable: true };

    public Task<DiskRecord> PrepareDiskAsync(DiskRecord disk, bool isNew) =>
        Task.Run(() => isNew ? Prepared(disk) : Present(disk));

    public async Task<bool> IsMissingAsync(string disk)
    {
        if (Own.Find(disk) is not { } found)
        {
            return false;
        }

        _ = await found.SurveyAsync(isBrief: true); // Unlike a check, it does not wait for a disk that hangs.
        return found.Health.State == DiskState.Missing;
    }

    public Task<DiskFolder[]> FoldersInAsync(string path) => Task.Run(() => Own.FoldersIn(path).ToArray());

    // A disk that the metadata knows is not checked again, because it may be full.
    public Task<DiskRecord> AdoptDiskAsync(DiskRecord disk, DiskFolder found) => Task.Run(() =>
    {
        RequireOwnDisk(disk.Path!, found.Path);

        // Other copies are compared when they are opened, but nothing could show what this one lacks.
        if (node.Metadata.State.Volumes.Where(volume => volume.Replicas.Count == 1)
            .SelectMany(volume => Directory.EnumerateFiles(found.Path, $"{volume.Id}-*.img"))
            .FirstOrDefault(ReplicaStore.IsCopy) is { } copy)
        {
            throw CommandException.Unchanged($"{copy} is a copy of a replica's file, and may lack writes",
                "add the disk itself; if it was not used during or after the copy, see " +
                "'qublk replica accept --help'");
        }

        string findings = disk.Findings ?? DiskProbe.Summary(DiskProbe.Run(disk.Path!, node.Services.Time));
        if (found.Path != Own.FolderOf(disk))
        {
            Directory.Move(found.Path, Own.FolderOf(disk));
        }

        DurableFile.SyncDirectory(disk.Path!);
        return disk with { Findings = findings };
    });

    public Task CheckDiskAsync(string disk) =>
        Task.Run(() => Own.Find(disk)?.Check(isDoubted: false, waits: true));

    public IEnumerable<string> OlderThan(TimeSpan life, IReadOnlyList<string> orphans)
    {
        string[] folders = [.. Own.All
            .Where(disk => disk.Health.State is DiskState.Ok or DiskState.Full).Select(disk => disk.Folder)];
        foreach (string stale in folders.SelectMany(folder => Directory.GetFiles(folder, $"*.img{Mark}"))
            .Except(orphans.Select(image => image + Mark), StringComparer.Ordinal))
        {
            File.Delete(stale);
        }

        TimeProvider time = node.Services.Time;
        long now = time.GetTimestamp();
        long passedSeconds = (long)Math.Round(time.GetElapsedTime(_sweptAt ?? now, now).TotalSeconds);
        _sweptAt = now;
        foreach (string image in orphans.Where(
            image => folders.Contains(Path.GetDirectoryName(image), StringComparer.Ordinal)))
        {
            var mark = new FileInfo(image + Mark);
            long ageSeconds = mark.Exists ? mark.Length + passedSeconds : 0;
            using (FileStream file = mark.OpenWrite())
            {
                file.SetLength(ageSeconds);
            }

            if (ageSeconds >= life.TotalSeconds)
            {
                yield return image;
            }
        }
    }

    public ReplicaFilesFound? FilesOf(ReplicaName name) =>
        Replicas.DiskOf(name).IsReadable ? FilesAt(Replicas.ImageOf(name)) : null;

    public async Task<string?> RemoveAsync(
        ReplicaName name, Func<ReplicaFilesFound, string?> reasonToKeep, Func<KeptCopy, bool> isNeeded)
    {
        NodeDisk disk = Replicas.DiskOf(name);
        if (disk.IsReadable && Replicas.Find(name) is null && !File.Exists(Replicas.ImageOf(name)))
        {
            // Files that are not found may lie on a disk that cannot be read.
            disk = Own.All.FirstOrDefault(one => !one.IsReadable) ?? disk;
        }

        if (!disk.IsReadable)
        {
            string reason = $"its disk cannot be used ({disk.Health.Problem})";
            Task<string> closed = Replicas.CloseAsync(name, disk, _ => Task.FromResult(reason));
            return disk.IsHung ? reason : await closed;
        }

        return await Replicas.CloseAsync(name, disk, image => Task.Run(async () =>
        {
            if (File.Exists(image) && reasonToKeep(FilesAt(image)) is { } reason)
            {
                return reason;
            }

            if (await node.Snapshots.RemoveAllAsync(name, image, isNeeded) is [_, ..] kept)
            {
                return $"the replica has snapshots that have too few other copies: {string.Join(", ", kept)}";
            }

            ReplicaFormat.Remove(image);
            File.Delete(image + NodeReplicas.ForgottenMark);
            return null;
        }));
    }

    private static ReplicaFilesFound FilesAt(string image) =>
        new(ReplicaStore.TryReadSuperblock(image)?.Identity.Incarnation.Value.ToString("x32"))
        {
            WereForgotten = File.Exists(image + NodeReplicas.ForgottenMark),
        };

    // A new filesystem in its place is another disk. As this one, it would pass for sound, and nothing would
    // rebuild its replicas.
    private DiskRecord Present(DiskRecord disk) => Directory.Exists(Own.FolderOf(disk)) ? disk
        : throw CommandException.Unchanged(
            $"disk {disk.Name} is not mounted at {disk.Path}. Mount it; or, if a new disk has taken its " +
            "place, add that under another --name");

    private DiskRecord Prepared(DiskRecord disk)
    {
        (string path, string folder) = (disk.Path!, Own.FolderOf(disk));
        RequireOwnDisk(path, folder);
        IReadOnlyList<CheckReport> checks = DiskProbe.Run(path, node.Services.Time);
        DiskProbe.RequireLasting(path, checks, settings);
        _ = Directory.CreateDirectory(folder, Private);
        DurableFile.SyncDirectory(path);
        return disk with { Findings = DiskProbe.Summary(checks) };
    }

    private void RequireOwnDisk(string path, string folder)
    {
        string device = (Directory.Exists(path) ? PathStatus.DeviceOf(path) : null) ??
            throw new CommandException(ExitCode.NotFound, $"there is no directory {path}");

        if (DiskProbe.IsInMemory(new DriveInfo(path)))
        {
            throw CommandException.Unchanged(
                $"{path} is in memory, so a reboot would lose its replicas", "mount a disk there first");
        }

        // After a restart, the volume and a replica of it that has moved there would wait for each other.
        if (node.Metadata.State.Volumes.FirstOrDefault(
            one => PathStatus.BlockDeviceAt(node.Services.Run.LinkOf(one.Name)) == device) is { } volume)
        {
            throw CommandException.Unchanged(
                $"{path} is on volume {volume.Name}, which this node serves", "add a disk of the host");
        }

        // Its room would be promised twice; and it is most likely a mount point without its disk.
        string[] taken =
        [
            .. Own.All.Where(one => one.IsReadable).Select(one => one.Folder),
            node.Directory.Root, "/",
        ];
        string? pool = MountInfo.Of(path)?.Pool;
        if (Array.Find(taken, other => PathStatus.DeviceOf(other) == device ||
            (pool is not null && MountInfo.Of(other)?.Pool == pool)) is { } shared)
        {
            throw CommandException.Unchanged(
                $"{path} is on the same filesystem as {shared}", "mount a disk of its own there first");
        }

        if (Array.Find(
            Directory.GetDirectories(path, NodeDisks.FolderPrefix + "*"),
            other => other != folder && Directory.EnumerateFiles(other, "*.img").Any()) is { } foreign)
        {
            throw CommandException.Unchanged(
                $"{foreign} holds replicas of another node or cluster, which may be the last copies",
                "add another disk, or move that folder away");
        }
    }
}
