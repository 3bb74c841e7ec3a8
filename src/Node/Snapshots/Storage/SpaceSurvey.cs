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
internal sealed record PeerSpaceQuery(ReplicaName Replica, SnapshotKey? Source, bool KeepsPresent)
{
    /// <summary>The disk of a replica that does not exist yet; null for one that does.</summary>
    public string? Disk { get; init; }

    /// <summary>The whole MiB of a backup that is to replace the replica's data; null for none.</summary>
    public long? BackupBytes { get; init; }
}

/// <summary>Measures for <see cref="SpaceAdmission"/>. It reads the files' extents, not their data.</summary>
internal sealed class SpaceSurvey(SnapshotStore store, VolumeServices host)
{
    public Task<ReplicaSpace> AnswerAsync(PeerSpaceQuery query, CancellationToken ended) => Task.Run(
        async () =>
        {
            ReplicaSpace space = SpaceOf(query.Replica, query.Disk);
            if (query.BackupBytes is { } wanted)
            {
                long present = DataRanges.RoomOf(host.Replicas.ImageOf(query.Replica), unitBytes: 1 << 20);
                return space with { Cost = new(Math.Max(0, wanted - present)) };
            }

            KeptCopy? source = Array.Find(
                store.Copies, copy => copy.Key == query.Source && copy.Record.Replica == query.Replica);
            return source is null ? space : await WithRollbackAsync(space, source, query.KeepsPresent);
        },
        ended);

    private ReplicaSpace SpaceOf(ReplicaName replica, string? futureDisk)
    {
        NodeDisk? disk = null;
        if (futureDisk is not null)
        {
            disk = host.Replicas.Disks.Find(futureDisk);
        }
        else if (host.Replicas.Find(replica) is not null)
        {
            disk = host.Replicas.DiskOf(replica);
        }

        if (disk is not { IsReadable: true })
        {
            throw new CommandException(ExitCode.Busy, $"the disk on node {store.NodeName} is not available");
        }

        string title = $"disk {disk.Name} of node {store.NodeName}";
        return SpaceOf(replica, title, store.Quota(disk), store.Copies, host.Metadata.State);
    }

    public static ReplicaSpace SpaceOf(
        ReplicaName replica, string disk, SnapshotQuota quota, KeptCopy[] copies, ClusterState state)
    {
        // The source of a rollback is not dropped while that runs. Other work may outlast the rollback.
        static bool RollsBack(VolumeRecord? volume) => volume is { Restore.Problem: null, Filling: null };
        HashSet<SnapshotKey> sources = !RollsBack(state.VolumeWithId(replica.Volume)) ? []
            : [.. state.Volumes.Where(RollsBack).Select(volume => volume.Restore!.Source)];
        bool mayDrop = quota.Users.ExceptBy(
            copies.Where(copy => sources.Contains(copy.Key)).Select(copy => copy.Files.Id), user => user.Id,
            StringComparer.Ordinal).Any(user => user.Use != SpaceUse.Cut);
        long freeBytes = mayDrop ? quota.FreeBytes : Math.Max(0, quota.FreeBytes - quota.FloorBytes);
        return new(disk, freeBytes, mayDrop ? quota.ReserveBytes : 0)
        {
            OlderPointBytes = OlderPointBytes(replica.Volume, quota, copies, state),
            UnusedShareBytes = quota.UnusedShareBytes,
            SharesBlocks = copies.Any(copy =>
                copy.Record.Method == SnapshotMethod.Reflink && copy.Record.Replica == replica),
        };
    }

    private static long? OlderPointBytes(
        string volume, SnapshotQuota quota, KeptCopy[] copies, ClusterState state)
    {
        if (state.StandbyOf(volume) is not { } standby)
        {
            return null;
        }

        var keys = standby.VolumesIn(state).OfType<VolumeRecord>().SelectMany(
            member => member.Snapshots.Where(one => one.IsPoint()),
            (member, point) => new SnapshotKey(member.Id, point.Id)).ToHashSet();
        var names = copies.Where(copy => keys.Contains(copy.Key))
            .ToDictionary(copy => copy.Files.Id, copy => copy.Record.Name, StringComparer.Ordinal);
        SpaceUser[] kept = [.. quota.Users.Where(user => user.Use != SpaceUse.Cut)];
        return kept.All(user => names.ContainsKey(user.Id))
            ? kept.Where(user => names[user.Id] != standby.Point?.Name).Sum(user => user.Bytes) : null;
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
