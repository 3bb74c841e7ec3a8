using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;

namespace Ublk.Node.Replicas;

/// <summary>Decides whether a filesystem was a disk of a node, or of one that it replaced. Pure.</summary>
internal static class AdoptionRules
{
    /// <summary>The folder to take over; null if the filesystem is new, or already in its place.</summary>
    /// <param name="name">The name that the operator has given; null for none.</param>
    /// <param name="isMissing">Whether a disk of the node is absent from its recorded path.</param>
    /// <exception cref="CommandException">It is unclear which files are the disk.</exception>
    public static DiskFolder? Choose(
        ClusterState state, NodeRecord node, IReadOnlyList<DiskFolder> folders, string? name,
        Func<string, bool> isMissing)
    {
        if (folders.Any(
            one => one.Node == node.Id && node.Disk(one.Disk)?.Path == Path.GetDirectoryName(one.Path)))
        {
            return null;
        }

        // A disk that was drained and removed keeps its empty folder, which says nothing.
        bool IsAwaited(string disk) =>
            node.Disk(disk) is not null && isMissing(disk) && (name ?? disk) == disk;
        DiskFolder[] own = [.. folders.Where(
            one => LineOf(state, node).Contains(one.Node) && (one.HasImages || IsAwaited(one.Disk)))];
        if (own is not [var found, .. var others])
        {
            return null;
        }

        if (others is [var second, ..])
        {
            throw CommandException.Unchanged(
                $"both {found.Path} and {second.Path} may be the disk", "move the older one away");
        }

        if (node.Disk(found.Disk) is { } listed && !isMissing(listed.Name))
        {
            throw CommandException.Unchanged(
                $"{found.Path} belongs to disk {listed.Name}, which is still mounted at {listed.Path}",
                "to move the disk, unmount it there first; if this is an older copy, move that folder away");
        }

        return (name ?? found.Disk) == found.Disk ? found : throw CommandException.Unchanged(
            $"{found.Path} belongs to disk {found.Disk}", "repeat the command without --name");
    }

    private static IEnumerable<uint> LineOf(ClusterState state, NodeRecord node)
    {
        for (uint? id = node.Id; id is { } known;)
        {
            yield return known;
            id = state.Nodes.FirstOrDefault(one => one.Id == known)?.Predecessor;
        }
    }
}
