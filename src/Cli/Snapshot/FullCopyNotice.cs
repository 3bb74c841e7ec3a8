using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Snapshot;

/// <summary>Says on standard error that snapshots are full copies, and what helps; not with --json.</summary>
internal static class FullCopyNotice
{
    public static void Tell(Output output, IEnumerable<DiskView> disks)
    {
        DiskView[] plain = [.. disks.Where(disk => disk is { ReflinkAdvice: not null, IsDraining: false })];
        if (plain.Length > 0 && !output.IsJson)
        {
            output.Remark(
                "note: each snapshot, clone and standby's round copies all of a volume's data, because " +
                $"there are no reflinks on {Phrase.And(plain.Select(disk => disk.Title()))}.\n" +
                "  To make them instant, move the replicas to XFS; the volumes stay in use:" +
                string.Concat(plain.Select(disk => $"\n  on {disk.Node}: {disk.ReflinkAdvice}")));
        }
    }

    /// <summary>Tells of the disks that hold some volumes.</summary>
    /// <param name="mostSnapshots">The operator of a volume with more snapshots knows it already.</param>
    public static async Task TellAsync(
        AdminSession session, IReadOnlyList<string> volumes, int mostSnapshots = int.MaxValue)
    {
        if (session.Output.IsJson)
        {
            return;
        }

        try
        {
            ClusterView cluster = await session.Cluster.CallAsync(ClusterApi.Status, session.Ended);
            var places = cluster.Volumes.IntersectBy(volumes, volume => volume.Name, StringComparer.Ordinal)
                .Where(volume => (volume.Snapshots?.Count ?? 0) <= mostSnapshots)
                .SelectMany(volume => volume.Replicas)
                .Select(replica => (replica.Node, replica.Disk ?? DiskRecord.FirstName));
            Tell(session.Output, cluster.Nodes.SelectMany(node => node.Disks ?? [])
                .IntersectBy(places, disk => (disk.Node, disk.Name)));
        }
        catch (CommandException)
        {
            // A notice does not change the command's result.
        }
    }
}
