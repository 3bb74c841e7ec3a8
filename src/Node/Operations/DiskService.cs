using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Disks;
using Ublk.Node.Hosting;
using Ublk.Uring;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>Adds, drains and removes the disks of nodes.</summary>
internal sealed class DiskService(
    ClusterAccess cluster, JobRegistry jobs, ReplicaService replicas, RecentEvents events, TimeProvider time)
{
    private const UnixFileMode Private =
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    // Two requests must not both find a filesystem unused.
    private readonly SerialQueue _additions = new();

    private NodeDisks Own => cluster.Node.Services.Replicas.Disks;

    public void Map(AdminRoutes routes)
    {
        routes.Map(DiskApi.AddDisk,
            (call, request) => _additions.RunAsync(() => AddAsync(request, call.Ended)));
        routes.Map(DiskApi.DrainDisk,
            (call, request) => DrainAsync(call.Node, call[PathParameter.DiskName], request, call.Ended));
        routes.Map(DiskApi.RemoveDisk,
            call => RemoveAsync(call.Node, call[PathParameter.DiskName], call.Ended));
    }

    private static DiskRecord DiskIn(NodeRecord node, string name) => node.Disk(name) ??
        throw new CommandException(
            ExitCode.NotFound, $"node {node.Name} has no disk {name}", "see 'qublk disk list'");

    private static SetDisks? With(NodeRecord node, DiskRecord disk) => node.Disks.Contains(disk) ? null : new(
        node.Id, node.Version,
        [.. node.Disks.Where(other => other.Name != disk.Name).Append(disk)
            .OrderBy(one => one.Path is not null).ThenBy(one => one.Name, StringComparer.Ordinal)]);

    private static CommandException Refusal(string why, string? advice = null) =>
        new(ExitCode.Busy, $"nothing was changed: {why}", advice);

    private async Task<DiskView> AddAsync(DiskRequest request, CancellationToken cancellationToken)
    {
        cluster.RequireDataNode("it stores no replica");
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        NodeRecord node = NodeIn(state, cluster.Node.Identity.Name);
        DiskRecord disk = RecordOf(request, node);
        if (With(node, disk) is { } command)
        {
            await cluster.NeedLevelAsync(state, ClusterRules.PoliciesLevel, cancellationToken);
            CommandAnswer trial = ClusterMachine.Apply(state, command).Answer;
            if (trial.Status != CommandStatus.Done)
            {
                throw Volumes.AttachmentRules.Refusal(trial);
            }
        }

        if (request.IsDryRun)
        {
            return new DiskView { Node = node.Name, Name = disk.Name, Path = disk.Path, Class = disk.Class };
        }

        bool isNew = node.Disk(disk.Name) is null;
        disk = await Task.Run(() =>
        {
            if (disk.Path is null)
            {
                return disk;
            }

            return isNew ? Prepared(disk) : Present(disk);
        });
        await cluster.UpdateNodeAsync(node.Name, now => With(now, disk), CancellationToken.None);
        await Task.Run(() => Own.Find(disk.Name)?.Check(isDoubted: false), CancellationToken.None);
        if (isNew)
        {
            events.Add(
                "disk-added", node.Name, $"node {node.Name} has the disk {disk.Name} at {request.Path}");
        }

        return (await cluster.NodeAsync(node.Name, cancellationToken)).DiskOf(disk.Name)!;
    }

    private DiskRecord RecordOf(DiskRequest request, NodeRecord node)
    {
        string? path = request.Path == cluster.Node.Directory.Root.TrimEnd('/') ? null : request.Path;
        string name = request.Name ?? (path is null ? DiskRecord.FirstName
            : node.Disks.Where(one => one.Path == path).MaxBy(one => Own.Find(one.Name)?.IsReadable)?.Name ??
                Path.GetFileName(path).ToLowerInvariant());
        if (ClusterRules.ProblemOfName(name) is { } problem)
        {
            throw new CommandException(ExitCode.Usage, $"the disk's name: {problem}", "use --name");
        }

        DiskRecord disk = node.Disk(name) ?? new DiskRecord(name, path);
        return disk.Path != path
            ? throw Refusal($"node {node.Name} has a disk {name} already", "choose another --name")
            : disk with
            {
                Class = request.Class == "" ? null : request.Class ?? disk.Class, IsDraining = false,
            };
    }

    // A new filesystem in its place is another disk. As this one, it would pass for sound, and nothing would
    // rebuild its replicas.
    private DiskRecord Present(DiskRecord disk) => Directory.Exists(Own.FolderOf(disk)) ? disk
        : throw Refusal(
            $"disk {disk.Name} is not mounted at {disk.Path}. Mount it; or, if a new disk has taken its " +
            "place, add that under another --name");

    private DiskRecord Prepared(DiskRecord disk)
    {
        (string path, string folder) = (disk.Path!, Own.FolderOf(disk));
        string device = (Directory.Exists(path) ? PathStatus.DeviceOf(path) : null) ??
            throw new CommandException(ExitCode.NotFound, $"there is no directory {path}");

        // Its room would be promised twice; and it is most likely a mount point without its disk.
        string[] taken =
        [
            .. Own.All.Where(one => one.IsReadable).Select(one => one.Folder),
            cluster.Node.Directory.Root, "/",
        ];
        if (Array.Find(taken, other => PathStatus.DeviceOf(other) == device) is { } shared)
        {
            throw Refusal(
                $"{path} is on the same filesystem as {shared}", "mount a disk of its own there first");
        }

        if (Array.Find(
            Directory.GetDirectories(path, NodeDisks.FolderPrefix + "*"),
            other => other != folder && Directory.EnumerateFiles(other, "*.img").Any()) is { } foreign)
        {
            if (Own.All.FirstOrDefault(one => Path.GetFileName(one.Folder) == Path.GetFileName(foreign))
                is { } moved)
            {
                throw Refusal(
                    $"{path} is disk {moved.Name} of this node",
                    $"mount it at {Path.GetDirectoryName(moved.Folder)}");
            }

            throw Refusal(
                $"{foreign} holds replicas of another node or disk, which may be the last copies",
                "add another disk, or move that folder away");
        }

        IReadOnlyList<CheckReport> checks = DiskProbe.Run(path, time);
        _ = Directory.CreateDirectory(folder, Private);
        DurableFile.SyncDirectory(path);
        return disk with { Findings = DiskProbe.Summary(checks) };
    }

    private async Task<JobView> DrainAsync(
        string node, string name, DrainRequest request, CancellationToken cancellationToken)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        uint id = NodeIn(state, node).Id;
        _ = DiskIn(NodeIn(state, node), name);
        if (!request.DropSnapshots)
        {
            var there = state.Volumes.SelectMany(volume => volume.Replicas.Where(one => one.IsOn(id, name))
                .Select(one => new ReplicaName(volume.Id, one.Id))).ToHashSet();
            await GuardLeftCopiesAsync(state, node, name, cancellationToken);
            await SnapshotInventory.GuardAsync(cluster, id, there.Contains, cancellationToken);
        }

        await cluster.UpdateNodeAsync(
            node, now => With(now, DiskIn(now, name) with { IsDraining = true }), cancellationToken);
        var job = new JobRecord(
            node, $"drain of disk {name} of node {node}",
            [.. replicas.Replacements(replica => replica.IsOn(id, name), request)])
        {
            Result = $"disk {name} of node {node} is drained; remove it: " +
                $"qublk disk remove {name} --node {node}",
        };
        return await jobs.BeginAsync(job, cancellationToken);
    }

    private async Task GuardLeftCopiesAsync(
        ClusterState state, string node, string name, CancellationToken cancellationToken)
    {
        NodeView view = await cluster.NodeAsync(node, cancellationToken);
        bool isLost = !view.IsReachable || view.DiskOf(name)?.State is DiskState.Missing or DiskState.Failing;
        SnapshotInventory.GuardLeftCopies(state, view.Id, isLost);
    }

    private async Task RemoveAsync(string node, string name, CancellationToken cancellationToken)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        await GuardLeftCopiesAsync(state, node, name, cancellationToken);
        await cluster.UpdateNodeAsync(
            node, now => new SetDisks(now.Id, now.Version, [.. now.Disks.Except([DiskIn(now, name)])]),
            cancellationToken);
        events.Add("disk-removed", node, $"disk {name} was removed from node {node}");
    }
}
