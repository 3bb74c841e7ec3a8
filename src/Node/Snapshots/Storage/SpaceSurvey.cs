using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;
using Ublk.Uring.Native;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>A question about the space on a replica's disk.</summary>
/// <param name="Source">The snapshot of a rollback whose cost is asked for too; null for none.</param>
/// <param name="KeepsPresent">Whether that rollback takes a snapshot first.</param>
internal sealed record PeerSpaceQuery(ReplicaName Replica, SnapshotKey? Source, bool KeepsPresent);

/// <summary>Measures for <see cref="SpaceAdmission"/>. It reads the files' extents, not their data.</summary>
internal sealed class SpaceSurvey(SnapshotStore store, VolumeServices host)
{
    public Task<ReplicaSpace> AnswerAsync(PeerSpaceQuery query, CancellationToken ended) => Task.Run(
        async () =>
        {
            ReplicaSpace space = SpaceOf(query.Replica);
            KeptCopy? source = Array.Find(
                store.Copies, copy => copy.Key == query.Source && copy.Record.Replica == query.Replica);
            return source is null ? space : await WithRollbackAsync(space, source, query.KeepsPresent);
        },
        ended);

    private ReplicaSpace SpaceOf(ReplicaName replica)
    {
        NodeDisk disk = host.Replicas.DiskOf(replica);
        if (!disk.IsReadable || host.Replicas.Find(replica) is null)
        {
            throw new CommandException(ExitCode.Busy, "the replica is not served");
        }

        SnapshotQuota quota = store.Quota(disk);
        KeptCopy[] copies = store.Copies;

        // The source of a rollback is not dropped while that runs.
        var sources = host.Metadata.State.Volumes
            .Where(volume => volume is { Restore.Problem: null, Filling: null })
            .Select(volume => volume.Restore!.Source).ToHashSet();
        bool mayDrop = quota.Users.ExceptBy(
            copies.Where(copy => sources.Contains(copy.Key)).Select(copy => copy.Files.Id), user => user.Id,
            StringComparer.Ordinal).Any();
        return new(
            $"disk {disk.Name} of node {store.NodeName}", quota.FreeBytes, mayDrop ? quota.ReserveBytes : 0)
        {
            UnusedShareBytes = quota.UnusedShareBytes,
            SharesBlocks = copies.Any(copy =>
                copy.Record.Method == SnapshotMethod.Reflink && copy.Record.Replica == replica),
        };
    }

    private async Task<ReplicaSpace> WithRollbackAsync(ReplicaSpace space, KeptCopy source, bool keepsPresent)
    {
        string image = host.Replicas.ImageOf(source.Record.Replica);
        long differing = FileExtents.BytesBeyond(source.Files.Image, image);
        long replaced = FileExtents.BytesBeyond(image, source.Files.Image);
        if (keepsPresent && space.SharesBlocks)
        {
            return space with { Cost = new(differing, RetainedBytes: replaced) };
        }

        await using SavedImage saved = source.Open();
        long written = Math.Min(
            differing, DataRanges.Unowned(image, saved.DataBeyond(image)).Sum(range => range.LengthBytes));
        long unshared = FileExtents.BytesBeyond(image, image);
        return space with
        {
            Cost = keepsPresent ? new(written + replaced, RetainedBytes: replaced)
                : new(written, RetainedBytes: replaced - unshared),
        };
    }
}
