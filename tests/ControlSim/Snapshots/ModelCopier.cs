using Ublk.ControlPlane.Control;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlSim;

/// <summary>Stands for <see cref="CopyMaker"/> and <see cref="CopyScrubber"/>.</summary>
internal sealed class ModelCopier(Daemon daemon) : ICopyMaker
{
    private ModelStore Store => daemon.Store;

    public void Map(RpcRoutes routes)
    {
        routes.Map(SnapshotRpcs.Scrub, (request, _) =>
            ScrubAsync([.. Store.Images.Where(one => one.Replica.Name.Volume == request.Volume)]));
        routes.MapOrder(SnapshotRpcs.Verify, id => ScrubAsync([Store.Required(one => one.Id == id)]));
    }

    public Task<long?> SpareBytesAsync(ReplicaName replica) => Task.FromResult<long?>(
        daemon.Storage.Find(replica) is { IsOpen: true, IsWhole: true } whole
            ? Store.QuotaOf(whole.Disk).SpareBytes : null);

    public Task AddDigestAsync(KeptCopy copy, CancellationToken ending) =>
        throw new InvalidOperationException("each copy of the model has a digest");

    public async Task FetchAsync(VolumeRecord volume, CopyAction.Fetch fetch, CancellationToken ending)
    {
        ModelReplica Replica() =>
            daemon.Storage.Find(new(volume.Id, fetch.Replica)) ??
                throw new IOException("the replica was removed");

        var key = new SnapshotKey(volume.Id, fetch.Snapshot.Id);
        Block?[] read = await ReadOthersAsync(key, fetch.Replica);
        ModelImage original = daemon.Cluster.CopiesOf(key).FirstOrDefault() ??
            throw new IOException("its file of versions is gone");
        await daemon.Time.DelayAsync(daemon.World.Random.Next(3 * daemon.World.CopyMs));
        await Store.RequireAsync(Replica().Disk);

        ModelReplica replica = Replica();
        ModelDisk disk = replica.Disk;
        Block?[][] donors = !disk.SharesBlocks ? []
            : [replica.Blocks, .. disk.Images.Where(one => one.Replica == replica).Select(one => one.Blocks)];
        Block?[] blocks = [.. read.Select((block, at) =>
            donors.Select(donor => donor[at]).FirstOrDefault(one => one.Value() == block.Value(), block))];
        long spare = Store.QuotaOf(disk).SpareBytes;
        if (Block.Bytes * blocks.OfType<Block>().Count(one => read.Contains(one)) >= spare)
        {
            throw new NoRoomException("it does not fit", spare);
        }

        disk.Images.Add(original with { Id = HexIds.NextText(), Replica = replica, Blocks = blocks });
        SaveMethod method = disk.SharesBlocks ? SaveMethod.Reflink : SaveMethod.Copy;
        _ = Store.Keep(disk.Images[^1], CopyRecord.Of(fetch.Snapshot, volume, fetch.Replica, method), null);
    }

    /// <summary>Takes the damaged blocks of a copy from the others, if they have them.</summary>
    public async Task RepairAsync(ModelImage image)
    {
        try
        {
            Block?[] right =
                image.IsSound ? [] : await ReadOthersAsync(image.Kept!.Key, image.Replica.Name.Replica);
            image.Blocks = [.. image.Blocks.Select((block, at) => image.IsSoundAt(at) ? block : right[at])];
            Store.Watch(image.Disk);
        }
        catch (CommandException)
        {
            // Its reader finds the damage.
        }
    }

    private async Task<Block?[]> ReadOthersAsync(SnapshotKey key, uint replica)
    {
        await using var others =
            new ReplicatedImage(daemon.Rpcs, daemon.Log.State, daemon.Host.Id, key, replica);
        byte[] bytes = new byte[Block.Most * Block.Bytes];
        await others.ReadAsync(0, bytes.AsMemory(0, (int)others.SizeBytes), CancellationToken.None);
        return BlockBytes.Decode(bytes);
    }

    private async Task<CopyScrubReport> ScrubAsync(ModelImage[] images)
    {
        int found = images.Count(image => !image.IsSound);
        foreach (ModelImage image in images)
        {
            await Store.RequireAsync(image.Disk);
            await RepairAsync(image);
            image.Kept!.Record = image.Kept.Record with { IsDamaged = !image.IsSound };
        }

        string[] damaged = [.. images.Where(one => one.Kept!.IsDamaged).Select(one => one.Kept!.Record.Name)];
        return new CopyScrubReport(IsDone: true, images.Length, found - damaged.Length, damaged);
    }
}
