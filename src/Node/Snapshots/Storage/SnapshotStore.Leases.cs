using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <content>Cuts and readings, from their beginning to the end of their lease.</content>
internal sealed partial class SnapshotStore
{
    // Each has open files, and a cut slows first writes.
    private const int MostHolds = 256;

    private static readonly TimeSpan s_saveWait = TimeSpan.FromSeconds(2);

    private readonly Dictionary<string, SnapshotLease> _leases = new(StringComparer.Ordinal);
    private readonly EndedHolds _ended = new(host.Time);
    private readonly HeapWatch _heap = new();

    private IEnumerable<SnapshotLease> Lasting => _leases.Values.Where(lease => lease.End is null);

    public string[] CutVolumes()
    {
        lock (_lock)
        {
            return [.. from lease in Lasting where lease.Cut is not null select lease.Replica.Volume];
        }
    }

    private IEnumerable<SnapshotLease> ReadersOf(string snapshot) =>
        Lasting.Where(lease => lease.Cut is null && lease.Files.Id == snapshot);

    private async Task<HoldFacts> CutAsync(PeerCutRequest request)
    {
        if (!ClusterRules.IsId(request.Id) ||
            host.Replicas.Find(request.Replica) is not ServedReplica replica)
        {
            throw new CommandException(
                ExitCode.Busy, $"node {NodeName} does not serve that replica of volume {request.Volume}");
        }

        LoadDisks();
        var files = new SnapshotFiles(SnapshotFiles.FolderOf(replica.Image), request.Id);
        NodeDisk disk = host.Replicas.DiskOf(request.Replica);
        SnapshotQuota quota = disk.IsReadable ? Quota(disk) : throw new CommandException(
            ExitCode.Busy,
            $"node {NodeName} cannot use its replica of volume {request.Volume}: {disk.Health.Problem}");
        _folders.RequireRead(replica.Image);
        files.MakeFolder();
        ReplicaCut cut = await replica.CutAsync(
            request.After, files.Side, request.Name is null ? quota.TemporaryBytes : quota.AvailableBytes);
        return await BeginAsync(new SnapshotLease
        {
            Disk = disk, Files = files, Volume = request.Volume, Replica = request.Replica,
            Name = request.Name, Image = cut,
            Facts = HoldFacts.Of(request.Id, cut), Since = host.Time.GetUtcNow(),
            Shortage = request.Name is null && quota.TemporaryBytes == 0
                ? $"Node {NodeName} has no space to keep the old data of changed blocks: {quota.Shortage}"
                : null,
        });
    }

    private async Task<HoldFacts> OpenAsync(KeptCopy copy, bool repairs)
    {
        NodeDisk disk = host.Replicas.DiskOf(copy.Record.Replica);
        SavedImage image = disk.IsReadable ? copy.Open()
            : throw new CommandException(ExitCode.Busy, $"its disk cannot be used: {disk.Health.Problem}");
        return await BeginAsync(new SnapshotLease
        {
            Disk = disk, Files = copy.Files, Volume = copy.Record.In(host.Metadata.State).Volume,
            Replica = copy.Record.Replica,
            Image = repairs ? new RepairingImage(copy, image, nodes, host) : image,
            Facts = HoldFacts.Of(HexIds.NextText(), image, copy.Record.Mark) with
            {
                VersionsBytes = (int)new FileInfo(copy.Files.Versions).Length,
            },
            Since = host.Time.GetUtcNow(),
        });
    }

    private async Task<HoldFacts> BeginAsync(SnapshotLease lease)
    {
        CommandException? refusal;
        lock (_lock)
        {
            _heap.CollectIfGrown();
            lease.RenewedAt = host.Time.GetTimestamp();
            if ((refusal = RefusalOf(lease)) is null)
            {
                _leases[lease.Facts.Id] = lease;
                Wake();
                return lease.Facts;
            }
        }

        await lease.Image.DisposeAsync();
        throw refusal;
    }

    private CommandException? RefusalOf(SnapshotLease lease)
    {
        bool IsSame(ReplicaName replica, string? name) =>
            name is not null && name == lease.Name && replica.Volume == lease.Replica.Volume;

        if (lease.Cut is null && !_kept.ContainsKey(lease.Files.Id))
        {
            return new(ExitCode.NotFound, "the snapshot was deleted meanwhile");
        }

        if (_kept.Values.Any(one => IsSame(one.Record.Replica, one.Record.Name)))
        {
            return new(ExitCode.Busy,
                $"snapshot {lease.Volume}@{lease.Name} exists already", "choose another name");
        }

        if (Lasting.Any(other => IsSame(other.Replica, other.Name)))
        {
            return new(ExitCode.Busy,
                $"snapshot {lease.Volume}@{lease.Name} is being taken",
                $"if that command was killed, try again in {SnapshotRpcs.Lease.TotalSeconds} s");
        }

        if (Lasting.Count() >= MostHolds || _leases.ContainsKey(lease.Facts.Id) || _ended.Has(lease.Facts.Id))
        {
            return new(ExitCode.Busy,
                $"node {NodeName} has {MostHolds} cuts and readings", "wait for some to end");
        }

        return null;
    }

    private SnapshotLease Renewed(string id)
    {
        lock (_lock)
        {
            SnapshotLease lease = _leases.GetValueOrDefault(id) ?? throw _ended.FailureOf(id, NodeName);
            lease.RenewedAt = lease.Refusal is { } refusal
                ? throw new CommandException(ExitCode.NotFound, refusal) : host.Time.GetTimestamp();
            return lease;
        }
    }

    // If the hold ends meanwhile, that is the result: its files may have been shortened under the work.
    private async Task<T> UseAsync<T>(string id, Func<SnapshotLease, Task<T>> work)
    {
        SnapshotLease lease = Renewed(id);
        try
        {
            return await work(lease);
        }
        finally
        {
            _ = Renewed(id);
        }
    }

    private Task ReadAsync(string id, long offsetBytes, Memory<byte> buffer, CancellationToken ended) =>
        UseAsync(id, async lease =>
        {
            (long sizeBytes, int blockBytes) = (lease.Facts.SizeBytes, lease.Facts.BlockBytes);
            if (offsetBytes < 0 || offsetBytes > sizeBytes - buffer.Length ||
                offsetBytes % blockBytes != 0 || buffer.Length % blockBytes != 0)
            {
                throw new CommandException(ExitCode.Usage,
                    $"{buffer.Length} bytes at {offsetBytes} are not whole blocks of {blockBytes} bytes " +
                    $"within {sizeBytes} bytes");
            }

            try
            {
                await lease.ReadAsync(offsetBytes, buffer, ended);
                return true;
            }
            catch (SnapshotException) when (
                lease.End is null && Array.Find(Copies, one => one.Files == lease.Files) is { } copy)
            {
                await MarkAsync(copy, isDamaged: true);
                throw;
            }
        });

    private Task ReadVersionsAsync(
        string id, long offsetBytes, Memory<byte> buffer, CancellationToken ended) =>
        UseAsync(id, async lease =>
        {
            await using FileStream file = File.OpenRead(lease.Files.Versions);
            file.Position = Math.Max(0, offsetBytes);
            await file.ReadExactlyAsync(buffer, ended);
            return true;
        });

    private Task<RangePage> RangesAsync(PeerRangesRequest request, CancellationToken ended) =>
        UseAsync(request.Id, async lease =>
        {
            (string? since, long fromBytes) = request.Request;
            var page = RangePage.Of(await lease.RangesAsync(since).WaitAsync(ended), fromBytes);

            // A client that overlooks the flag must not take an unknown mark for "nothing has changed".
            return page.IsKnown ? page : page with
            {
                Ranges = fromBytes == 0 ? [0, lease.Image.SizeBytes] : [],
                IsLost = lease.Cut?.HasLost(SnapshotRules.Mark(since!)) == true ? true : null,
            };
        });

    private Task<bool> SaveAsync(string id, CancellationToken ended) => UseAsync(id, async lease =>
    {
        Task saving;
        lock (_lock)
        {
            saving = lease is { End: null, Name: not null, Cut: { } cut }
                ? lease.Saving ??= Task.Run(
                    () => CutSaver.SaveAsync(this, lease, cut), CancellationToken.None)
                : throw new CommandException(ExitCode.Usage, "only a cut with a name can be saved");
        }

        try
        {
            await saving.WaitAsync(s_saveWait, host.Time, ended);
            return true;
        }
        catch (TimeoutException)
        {
            return false;
        }
    });

    private Task EndAsync(string id, string why)
    {
        lock (_lock)
        {
            if (!_leases.TryGetValue(id, out SnapshotLease? lease))
            {
                return Task.CompletedTask;
            }

            return End(lease, why);
        }
    }

    // Under the lock.
    private Task End(SnapshotLease lease, string why)
    {
        if (lease.End is null)
        {
            lease.End = why;
            lease.Gone = Task.Run(() => ForgetAsync(lease, ReleaseAsync(lease, why)));
        }

        return lease.Gone;
    }

    private async Task ForgetAsync(SnapshotLease lease, Task release)
    {
        await release.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
        {
            if (_leases.Remove(lease.Facts.Id))
            {
                _ended.Add(lease);
            }
        }

        await release;
    }

    private async Task ReleaseAsync(SnapshotLease lease, string why)
    {
        if (lease.Saving is not { } saving)
        {
            await lease.Image.DisposeAsync();
            return;
        }

        lease.Cut!.Drop(why);
        await saving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool isKept = await RecordsOf(lease.Disk).RunAsync(
            () => Task.FromResult(Copies.Any(kept => kept.Files == lease.Files)));
        if (!isKept)
        {
            await _folders.TidyAsync(lease.Files.Delete);
        }
    }

    /// <summary>Ends the holds whose lease has run out, and those whose overlay has given up.</summary>
    public void EndLost()
    {
        List<(string Volume, string? Problem)> news = [];
        lock (_lock)
        {
            _ended.RemoveExpired();
            foreach (SnapshotLease lease in Lasting)
            {
                string? problem = lease.Saving is null ? lease.Cut?.Problem : null;
                if (problem is not null || host.Time.GetElapsedTime(lease.RenewedAt) > SnapshotRpcs.Lease)
                {
                    news.AddRange(lease.Cut is null ? [] : [(lease.Volume, problem)]);
                    _ = End(lease, problem ?? "its lease ran out");
                }
            }
        }

        news.ForEach(one => TellOfCut(one.Volume, one.Problem));
    }

    public async Task DropCutAsync(string id, string why)
    {
        SnapshotLease? lease;
        lock (_lock)
        {
            lease = _leases.GetValueOrDefault(id);
        }

        if (lease is not null)
        {
            await EndAsync(id, why);
            TellOfCut(lease.Volume, why);
        }
    }

    private void TellOfCut(string volume, string? problem) => host.Tell(
        volume, problem is null ? EventKinds.SnapshotAbandoned : EventKinds.SnapshotDropped,
        $"a cut of volume {volume} on node {NodeName} " +
        (problem is null ? "has ended, because its command has gone" : $"was dropped: {problem}"));
}
