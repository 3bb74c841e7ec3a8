using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Hosting;

namespace Ublk.Cli.Disk;

/// <summary>The verbs for the disks of nodes.</summary>
internal sealed class DiskCommands(CompletionNames names)
{
    private const string None = "-";

    public Command Build() =>
        new Command("disk", "Manage the disks that hold replicas")
        {
            Add(), List(), Drain(), Remove(),
        }.AsksDaemon();

    /// <summary>A disk's state in a few words.</summary>
    public static string StateOf(DiskView disk) =>
        (disk.State is { } state ? ValueWords.Of(state) : "unknown") + (disk.IsDraining ? ", draining" : "") +
        (IsInMemory(disk) ? ", in memory" : "");

    private static bool IsInMemory(DiskView disk) =>
        disk.Findings?.Contains(DiskProbe.InMemory, StringComparison.Ordinal) == true;

    private static Command Add()
    {
        var path = new Argument<string>("PATH")
        {
            Description = "A directory on a filesystem of its own; or a blank device, which gets XFS and a " +
                "line in /etc/fstab",
        };
        var name =
            new Option<string?>("--name") { Description = "Name of the disk (default: the last part of " +
                "PATH)" };
        var diskClass = new Option<string?>("--class")
        {
            Description = "Class of the disk, such as nvme, for 'volume create --class'; or none",
            HelpName = "NAME",
        };
        var mount = new Option<string?>("--mount-at")
        {
            Description = $"Where a device is mounted (default: {BlankDevice.MountRoot}/NAME)",
            HelpName = "DIR",
        };
        return new Verb("add", "Add a disk to this node",
            "If the node has the disk already, the command sets its class and ends its drain.",
            examples: ["disk add /mnt/nvme1 --class nvme"])
        {
            path, name, diskClass, mount,
        }.Changes(session => AddAsync(session, session.Value(mount), new DiskRequest
        {
            Path = session.Value(path) is { Length: > 0 } given ? Path.GetFullPath(given) : "",
            Name = session.Value(name),
            Class = session.Value(diskClass)?.ToLowerInvariant() switch { "none" => "", var other => other },
        }));
    }

    private static async Task<int> AddAsync(AdminSession session, string? mount, DiskRequest request)
    {
        request = DiskRequest.Checked(request);
        IReadOnlyList<DiskView> before = await DisksOfAsync(session, node: null);
        if (!session.Cluster.IsRemote && BlankDevice.At(request.Path, session.Context.Time) is { } device)
        {
            request = await device.PrepareAsync(session, request, mount, before);
        }
        else if (mount is not null)
        {
            throw RequestRules.Wrong($"--mount-at needs a block device, and {request.Path} is none");
        }

        DiskView disk = await session.Cluster.CallAsync(DiskApi.AddDisk, request, session.Ended);
        if (IsInMemory(disk))
        {
            session.Output.Remark($"warning: {disk.Title()} is in memory, so a reboot loses its replicas. " +
                $"Unless this is a test, remove it: qublk disk remove {disk.Name} --node {disk.Node}");
        }

        bool isChanged =
            !before.Any(one => (one.Name, one.Class, one.IsDraining) == (disk.Name, disk.Class, false));
        return session.Answer(isChanged, disk, AdminJson.Default.DiskView, (_, output) => output.Say(
            $"node {disk.Node} stores replicas on disk {disk.Name} at {disk.Path}" +
            (disk.Class is null ? "" : $", of class {disk.Class}") +
            (disk.Findings is null ? "" : $"\n{disk.Findings}")));
    }

    private Command List()
    {
        Option<string?> node = names.NodeOption("Only the disks of this node");
        return new Verb("list", "List the nodes' disks",
            examples: ["disk list --node beta"])
        {
            node,
        }.Runs(async session => session.Answer(
            session.Value(node) is { } one ? await DisksOfAsync(session, one)
                : [.. (await session.Cluster.CallAsync(NodeApi.Nodes, session.Ended)).SelectMany(DisksOf)],
            AdminJson.Default.IReadOnlyListDiskView, Show));
    }

    private Command Drain()
    {
        (Argument<string> name, Option<string?> node) = Naming();
        return new Verb("drain", "Move all replicas off a disk",
            "The cluster places no new replicas on the disk.",
            examples: ["disk drain nvme1 --node beta"])
        {
            name, node, AdminVerb.DropSnapshots,
        }.Changes(async session =>
        {
            (string owner, string disk) =
                (await OwnerAsync(session, session.Value(node)), session.Value(name));
            DiskView? before = (await DisksOfAsync(session, owner)).FirstOrDefault(one => one.Name == disk);
            JobView job = await session.Cluster.CallAsync(
                DiskApi.DrainDisk.For(owner, disk), new(session.Value(AdminVerb.DropSnapshots)),
                session.Ended);
            int code = await session.FollowAsync(job, before is not { IsDraining: true, Replicas: 0 });
            if (code != 0 && !session.Output.IsJson && before?.Path is { } path)
            {
                session.Output.Remark($"qublk: disk {disk} is still draining, and takes no new replicas; " +
                    $"to undo that, on node {owner}: qublk disk add {path}");
            }

            return code;
        });
    }

    private Command Remove()
    {
        (Argument<string> name, Option<string?> node) = Naming();
        return new Verb("remove", "Stop using a disk that has no replicas",
            "The disk stays mounted.",
            examples: ["disk remove nvme1 --node beta"])
        {
            name, node, Idempotency.IfExists,
        }.Changes(async session =>
        {
            (string owner, string disk) =
                (await OwnerAsync(session, session.Value(node)), session.Value(name));
            bool isChanged = await session.RemoveAsync(
                () => session.Cluster.CallAsync(DiskApi.RemoveDisk.For(owner, disk), session.Ended),
                async () => (await DisksOfAsync(session, owner)).Any(one => one.Name == disk));
            return session.Answer(isChanged, disk, isChanged
                ? $"node {owner} no longer uses disk {disk}" : $"node {owner} has no disk {disk}");
        });
    }

    private (Argument<string>, Option<string?>) Naming() => (
        new Argument<string>("NAME") { Description = "Name of the disk" },
        names.NodeOption("The node that has the disk (default: this node)"));

    private static async Task<string> OwnerAsync(AdminSession session, string? node) => node ??
        (session.Cluster.IsRemote ? throw RequestRules.Wrong("name the disk's node with --node")
            : await session.OwnNodeAsync());

    private static async Task<IReadOnlyList<DiskView>> DisksOfAsync(AdminSession session, string? node) =>
        DisksOf(await session.Cluster.CallAsync(
            NodeApi.Node.For(node ?? await session.OwnNodeAsync()), session.Ended));

    private static IReadOnlyList<DiskView> DisksOf(NodeView node) => node.IsWitness ? [] : node.AllDisks();

    private static void Show(IReadOnlyList<DiskView> disks, Output output)
    {
        static string Bytes(DiskView disk, long bytes) => disk.TotalBytes == 0 ? None : Sizes.Format(bytes);
        output.Table(
            ["NODE", "DISK", "STATE", "CLASS", "SIZE", "FREE", "PROMISED", "REPLICAS", "PATH"],
            disks.Select(disk => (string[])
            [
                disk.Node, disk.Name, StateOf(disk), disk.Class ?? None, Bytes(disk, disk.TotalBytes),
                Bytes(disk, disk.FreeBytes), Bytes(disk, disk.PromisedBytes), $"{disk.Replicas}",
                disk.Path ?? None,
            ]));
        foreach (DiskView disk in disks.Where(one => one.Problem is not null))
        {
            output.Say($"{disk.Title()}: {disk.Problem}");
        }
    }
}
