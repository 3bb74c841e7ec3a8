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
            DiskAddCommand.Build(), List(), Drain(), Remove(),
        }.AsksDaemon();

    /// <summary>A disk's state in a few words.</summary>
    public static string StateOf(DiskView disk) =>
        disk switch
        {
            { State: DiskState.Ok, FileFault.IsDeleted: true } => "deleted",
            { State: { } state } => ValueWords.Of(state),
            _ => "unknown",
        } + (disk.IsDraining ? ", draining" : "") + (IsInMemory(disk) ? ", in memory" : "");

    private static bool IsInMemory(DiskView disk) =>
        disk.Findings?.Contains(DiskProbe.InMemory, StringComparison.Ordinal) == true;

    /// <summary>Begins a drain, and follows it.</summary>
    /// <param name="isChanged">Whether the command has changed something else.</param>
    public static async Task<int> DrainAsync(
        AdminSession session, string owner, string disk, DrainRequest request, bool isChanged = false)
    {
        DiskView? before = (await DisksOfAsync(session, owner)).FirstOrDefault(one => one.Name == disk);
        JobView job =
            await session.Cluster.CallAsync(DiskApi.DrainDisk.For(owner, disk), request, session.Ended);
        int code =
            await session.FollowAsync(job, isChanged || before is not { IsDraining: true, Replicas: 0 });
        if (code != 0 && !session.Output.IsJson && before?.Path is { } path)
        {
            session.Output.Remark($"qublk: disk {disk} is still draining, and takes no new replicas; " +
                $"to undo that, on node {owner}: qublk disk add {path}");
        }

        return code;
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
        }.Changes(async session => await DrainAsync(
            session, await OwnerAsync(session, session.Value(node)), session.Value(name),
            new(session.Value(AdminVerb.DropSnapshots))));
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

    public static async Task<IReadOnlyList<DiskView>> DisksOfAsync(AdminSession session, string? node) =>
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
