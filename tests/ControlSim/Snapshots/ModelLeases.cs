using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlSim;

/// <summary>A daemon's cuts and readings. Unlike a real cut, one takes no space until it is saved.</summary>
internal sealed class ModelLeases(Daemon daemon)
{
    private static readonly long s_leaseMs = (long)SnapshotRpcs.Lease.TotalMilliseconds;

    private readonly List<Lease> _all = [];

    private ModelStore Store => daemon.Store;

    private World World => daemon.World;

    public void Map(RpcRoutes routes)
    {
        routes.Map(SnapshotRpcs.Cut, (request, _) => CutAsync(request));
        routes.Map(SnapshotRpcs.Save, (id, _) => ContinueSaveAsync(Renewed(id)));
        routes.Map(SnapshotRpcs.Digest, (id, _) => Task.FromResult(Renewed(id).Image.Digest));
        routes.Map(SnapshotRpcs.Keep, (request, _) => KeepAsync(request));
        routes.MapOrder(SnapshotRpcs.Discard, async id =>
        {
            End(id);
            if (!Store.Copies.Any(one => one.Files.Id == id &&
                daemon.Log.State.Snapshot(one.Key) is { IsDeleted: false }))
            {
                await Store.DropAsync(id, EventKinds.SnapshotDeleted, "was discarded");
            }
        });
        routes.Map(SnapshotRpcs.Open, (id, _) => OpenAsync(one => one.Id == id, repairs: true));
        routes.Map(SnapshotRpcs.OpenCopy, (request, _) => OpenAsync(
            one => one.Kept!.Key == request.Snapshot && one.Replica.Name.Replica == request.Replica,
            repairs: false));
        routes.MapOrder(SnapshotRpcs.Renew, id => Task.FromResult(Renewed(id)));
        routes.MapOrder(SnapshotRpcs.Close, id =>
        {
            End(id);
            return Task.CompletedTask;
        });
        routes.Map(SnapshotRpcs.Ranges, (asked, _) => Task.FromResult(
            RangePage.Of(Renewed(asked.Id).Image.Ranges(asked.Request.Since), asked.Request.FromBytes)));
        routes.MapBytes(SnapshotRpcs.Read, (id, offset, buffer, _) => ReadAsync(Renewed(id), offset, buffer));
    }

    public bool IsRead(ModelImage image) => _all.Exists(lease => lease.Image.Id == image.Id);

    public void EndAll(Func<ModelImage, bool> ends) =>
        _all.FindAll(lease => ends(lease.Image)).ForEach(lease => End(lease.Id));

    private void End(string id)
    {
        if (_all.Find(one => one.Id == id) is { } lease && _all.Remove(lease) && lease.Image.Kept is null)
        {
            _ = lease.Image.Disk.Images.Remove(lease.Image);
        }
    }

    private Lease Renewed(string id)
    {
        Lease lease = _all.Find(one => one.Id == id) ?? throw new CommandException(
            ExitCode.NotFound, $"node {Store.NodeName} does not have that cut or reading any more");
        lease.EndsAtMs = World.NowMs + s_leaseMs;
        return lease;
    }

    private HoldFacts Begin(Lease lease)
    {
        _all.Add(lease);
        _ = Renewed(lease.Id);
        Expire();
        ModelImage image = lease.Image;
        return new(
            lease.Id, lease.Cut is null ? default : image.Point, image.SizeBytes, Block.Bytes, image.Mark);

        void Expire()
        {
            if (World.NowMs < lease.EndsAtMs)
            {
                daemon.Time.After(lease.EndsAtMs - World.NowMs, Expire);
                return;
            }

            End(lease.Id);
        }
    }

    private async Task<HoldFacts> CutAsync(PeerCutRequest request)
    {
        if (daemon.Storage.Find(request.Replica) is not { Disk.IsReadable: true } replica)
        {
            throw new CommandException(ExitCode.Busy, $"node {Store.NodeName} does not serve that replica");
        }

        await daemon.Time.DelayAsync(World.Random.OneIn(12) ? 250 : 0);
        await Store.RequireAsync(replica.Disk);
        if (replica is not { IsOpen: true, IsWhole: true } || !replica.Disk.Replicas.Contains(replica) ||
            replica.Position.Epoch != request.After.Epoch ||
            replica.Position.Sequence < request.After.Sequence)
        {
            throw new SnapshotException("the replica is not in sync with that writer");
        }

        string volume = request.Replica.Volume;
        if (request.Name is { } name &&
            (Store.Copies.Any(one => (one.Key.Volume, one.Record.Name) == (volume, name)) ||
            _all.Exists(one => (one.Cut?.Replica.Volume, one.Cut?.Name) == (volume, name))))
        {
            throw new CommandException(ExitCode.Busy, $"snapshot {name} exists already, or is being taken");
        }

        var image = new ModelImage(request.Id, replica);
        if (daemon.Cluster.State.VolumeWithId(volume) is { HasChecksums: true })
        {
            image.Sums = [.. image.Blocks.Select(block => block?.Stamp ?? 0)];
        }

        _ = daemon.Cluster.FirstCut.TrySetResult();
        World.Checks.ForEach(check => check.OnCut(image));
        return Begin(new Lease(request.Id, image, request, Repairs: false));
    }

    private async Task<bool> ContinueSaveAsync(Lease lease)
    {
        lease.Saving ??= lease.Cut?.Name is not null ? SaveAsync(lease)
            : throw new CommandException(ExitCode.Usage, "only a cut with a name can be saved");
        await await Task.WhenAny(lease.Saving, daemon.Time.DelayAsync(2000));
        return Renewed(lease.Id).Saving!.IsCompleted;
    }

    private async Task SaveAsync(Lease lease)
    {
        ModelImage image = lease.Image;
        await daemon.Time.DelayAsync(World.Random.Next(World.CopyMs * (image.Disk.SharesBlocks ? 1 : 3)));
        await Store.RequireAsync(image.Disk);
        _ = Renewed(lease.Id);
        if (!image.IsSound)
        {
            throw new SnapshotException("a block fails its checksum");
        }

        image.Blocks = [.. image.Blocks.Select(block => image.Disk.SharesBlocks ? block : block?.Copy())];
        if (image.Blocks.BytesBeyond(image.Replica.Blocks) >= Store.QuotaOf(image.Disk).AvailableBytes)
        {
            throw new CommandException(
                ExitCode.Failure, $"node {Store.NodeName} has no space for the snapshot");
        }

        image.Sums = [.. image.Blocks.Select(BlockBytes.Value)];
        image.Disk.Images.Add(image);
    }

    private async Task<StoredSnapshot> KeepAsync(PeerKeepRequest request)
    {
        await Store.RequireAsync(Renewed(request.Id).Image.Disk);
        if (daemon.Cluster.HasFileErrors && World.Random.OneIn(2))
        {
            throw new IOException("the record cannot be written");
        }

        if (Renewed(request.Id)
            is not { Saving.IsCompletedSuccessfully: true, Cut: { } cut, Image: var image })
        {
            throw new CommandException(ExitCode.Busy, "the cut is not saved");
        }

        _ = _all.RemoveAll(one => one.Id == request.Id);
        var record = new CopyRecord
        {
            Format = CopyRecord.CurrentFormat, Volume = cut.Volume, Replica = cut.Replica, Name = cut.Name!,
            TakenAt = request.TakenAt, SizeBytes = image.SizeBytes, Mark = image.Mark, Digest = image.Digest,
            Method = image.Disk.SharesBlocks ? SnapshotMethod.Reflink : SnapshotMethod.Copy,
            Consistency = request.Consistency, IsScheduled = request.IsScheduled, Group = request.Group,
            Snapshot = request.Snapshot, WantedCopies = request.WantedCopies,
        };
        return Store.Keep(image, record, daemon.Time.GetTimestamp());
    }

    private async Task<HoldFacts> OpenAsync(Func<ModelImage, bool> isWanted, bool repairs) =>
        await daemon.Storage.AnswersAsync(Store.Required(isWanted).Disk)
            ? Begin(new Lease(HexIds.NextText(), Store.Required(isWanted), Cut: null, repairs))
            : throw new CommandException(ExitCode.Busy, "its disk cannot be used");

    private async Task ReadAsync(Lease lease, long offsetBytes, Memory<byte> buffer)
    {
        ModelImage image = lease.Image;
        if (offsetBytes + buffer.Length > image.SizeBytes)
        {
            throw new CommandException(ExitCode.Usage, "the range is not within the image");
        }

        await Store.RequireAsync(image.Disk);
        if (lease.Repairs)
        {
            await Store.Copier.RepairAsync(image);
        }

        _ = Renewed(lease.Id);
        IEnumerable<int> numbers = BlockBytes.Numbers(offsetBytes, buffer.Length);
        if (!numbers.All(image.IsSoundAt))
        {
            image.Kept?.Record = image.Kept.Record with { IsDamaged = true };
            throw new SnapshotException("a block fails its checksum");
        }

        BlockBytes.Encode([.. numbers.Select(at => image.Blocks[at])]).CopyTo(buffer);
    }

    /// <param name="Cut">Null if it reads a copy.</param>
    private sealed record Lease(string Id, ModelImage Image, PeerCutRequest? Cut, bool Repairs)
    {
        public long EndsAtMs { get; set; }

        public Task? Saving { get; set; }
    }
}
