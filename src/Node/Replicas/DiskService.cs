using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Disks;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Replicas;

/// <summary>Adds, drains and removes the disks of nodes.</summary>
internal sealed class DiskService(
    ClusterAccess cluster, JobRegistry jobs, ReplicaService replicas, RecentEvents events)
{
    // Two requests must not both find a filesystem unused.
    private readonly SerialQueue _additions = new();

    private INodeStorage Own => cluster.Node.Storage;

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
            .OrderBy(one => one.Path is not null).ThenBy(one => one.Name, StringComparer.Ordinal)])
    {
        Moved = node.Disk(disk.Name) is { } before && before.Path != disk.Path ? disk.Name : null,
    };

    private async Task<DiskView> AddAsync(DiskRequest request, CancellationToken cancellationToken)
    {
        cluster.RequireDataNode("it stores no replica");
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        NodeRecord node = NodeIn(state, cluster.Node.Identity.Name);
        DiskFolder? found = await FindAsync(request, state, node);
        DiskRecord disk = RecordOf(request, node, found);
        if (With(node, disk) is { } command)
        {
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

        // The folder comes first, so that a repeated command finishes an interrupted one.
        bool isNew = node.Disk(disk.Name) is null;
        if (found is not null)
        {
            disk = await Own.AdoptDiskAsync(disk, found);
        }
        else if (disk.Path is not null)
        {
            disk = await Own.PrepareDiskAsync(disk, isNew);
        }

        await cluster.UpdateNodeAsync(node.Name, now => With(now, disk), CancellationToken.None);
        await Own.CheckDiskAsync(disk.Name);
        if (isNew || found is not null)
        {
            events.Add(
                EventKinds.DiskAdded, node.Name,
                $"node {node.Name} has the disk {disk.Name} at {request.Path}");
        }

        return (await cluster.NodeAsync(node.Name, cancellationToken)).DiskOf(disk.Name)!;
    }

    private async Task<DiskFolder?> FindAsync(DiskRequest request, ClusterState state, NodeRecord node)
    {
        if (request.IsDryRun || request.Path == Own.DataDirectory)
        {
            return null;
        }

        DiskFolder[] folders = await Own.FoldersInAsync(request.Path);
        HashSet<string> missing = new(StringComparer.Ordinal);
        foreach (DiskFolder folder in folders)
        {
            if (await Own.IsMissingAsync(folder.Disk))
            {
                _ = missing.Add(folder.Disk);
            }
        }

        return AdoptionRules.Choose(state, node, folders, request.Name, missing.Contains);
    }

    private DiskRecord RecordOf(DiskRequest request, NodeRecord node, DiskFolder? found)
    {
        string? path = request.Path == Own.DataDirectory ? null : request.Path;
        string name = request.Name ?? found?.Disk ?? (path is null ? DiskRecord.FirstName
            : node.Disks.Where(one => one.Path == path).MaxBy(one => Own.IsReadable(one.Name))?.Name ??
                Path.GetFileName(path).ToLowerInvariant());
        if (ClusterRules.ProblemOfName(name) is { } problem)
        {
            throw new CommandException(ExitCode.Usage, $"the disk's name: {problem}", "use --name");
        }

        DiskRecord disk = node.Disk(name) ?? new DiskRecord(name, path);
        return disk.Path != path && found is null
            ? throw new CommandException(ExitCode.Busy,
                $"nothing was changed: node {node.Name} has a disk {name} already", "choose another --name")
            : disk with
            {
                Class = request.Class == "" ? null : request.Class ?? disk.Class, IsDraining = false,
                Path = path, AwaitsAdoption = false,
            };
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
            await GuardLeftCopiesAsync(node, name, cancellationToken);
            await SnapshotInventory.GuardAsync(cluster, id, there.Contains, cancellationToken);
        }

        await cluster.UpdateNodeAsync(
            node, now => With(now, DiskIn(now, name) with { IsDraining = true }), cancellationToken);
        JobRecord job = JobRecord.Of(
            JobKind.DiskDrain, node, $"drain of disk {name} of node {node}",
            [.. replicas.Replacements(replica => replica.IsOn(id, name), request)]) with
        {
            Result = $"disk {name} of node {node} is drained; remove it: " +
                $"qublk disk remove {name} --node {node}",
        };
        return await jobs.BeginAsync(job, cancellationToken);
    }

    private async Task GuardLeftCopiesAsync(string node, string name, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        NodeView view = observed.ViewOf(NodeIn(observed.State, node));
        bool isLost = !view.IsReachable || view.DiskOf(name)?.IsDead() == true;
        SnapshotInventory.GuardLeftCopies(observed, view.Id, isLost);
    }

    private async Task RemoveAsync(string node, string name, CancellationToken cancellationToken)
    {
        await GuardLeftCopiesAsync(node, name, cancellationToken);
        await cluster.UpdateNodeAsync(
            node, now => new SetDisks(now.Id, now.Version, [.. now.Disks.Except([DiskIn(now, name)])]),
            cancellationToken);
        events.Add(EventKinds.DiskRemoved, node, $"disk {name} was removed from node {node}");
    }
}
