using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;

namespace Ublk.Cli.Disk;

/// <summary>
/// Finds out whether a disk is another host's, without writing to it. Two hosts that mount one device destroy
/// its filesystem, so this cannot wait for the daemon's own check.
/// </summary>
/// <param name="path">The device or file, as the operator has named it.</param>
internal sealed class DiskOwner(string path, ClusterView cluster, DiskPrograms programs)
{
    /// <summary>Refuses the filesystem on a device if another node or cluster uses it.</summary>
    /// <param name="place">A directory for a short mount, which only one command uses at a time.</param>
    public async Task RequireOwnAsync(string device, string place)
    {
        // A command that was killed has left its mount.
        _ = await programs.TryAsync("umount", place);
        if (await programs.MountsOfAsync(device) is [var mounted, ..])
        {
            RequireOwnAt(mounted);
            return;
        }

        _ = Directory.CreateDirectory(place);
        try
        {
            _ = await programs.RunAsync("mount", "-t", "xfs", "-o", "ro,norecovery", device, place);
            RequireOwnAt(place);
        }
        catch (Exception failure) when (ExitCodes.Of(failure) == ExitCode.Failure)
        {
            // After a power cut, only a replay of its log may make it readable.
            string problem = (failure as CommandException)?.Problem ?? failure.Message;
            throw CommandException.Unchanged($"{path} cannot be read without writing to it ({problem})",
                "if no other host uses it, mount it yourself, and repeat the command");
        }
        finally
        {
            _ = await programs.TryAsync("umount", place);
        }
    }

    private void RequireOwnAt(string directory)
    {
        string ofCluster = $"{NodeDisks.FolderPrefix}{cluster.Cluster![..8]}-";
        foreach (DirectoryInfo folder in
            new DirectoryInfo(directory).GetDirectories($"{NodeDisks.FolderPrefix}*"))
        {
            // A disk that was drained and removed keeps its empty folder, which says nothing.
            bool hasImages = folder.EnumerateFiles("*.img").Any();
            if (hasImages && !folder.Name.StartsWith(ofCluster, StringComparison.Ordinal))
            {
                throw Refusal("another cluster", folder);
            }

            // A node that this one has replaced had the same name.
            foreach (NodeView node in cluster.Nodes.Where(
                one => one.Name != cluster.Node && one.Standing != NodeStanding.Removed))
            {
                string ofNode = $"{ofCluster}{node.Id}-";
                if (folder.Name.StartsWith(ofNode, StringComparison.Ordinal) &&
                    (hasImages || node.DiskOf(folder.Name[ofNode.Length..]) is not null))
                {
                    throw Refusal($"node {node.Name}", folder);
                }
            }
        }
    }

    private CommandException Refusal(string owner, DirectoryInfo folder) => CommandException.Unchanged(
        $"{path} is a disk of {owner}, and may hold the last copies of volumes",
        "add another disk; or, if no other host uses this one, mount it and move its folder " +
        $"{folder.Name} away");
}
