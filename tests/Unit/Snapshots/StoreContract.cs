#pragma warning disable IDE0005 // The simulator, which compiles this file too, has some of these globally.
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Unit.Snapshots;

/// <summary>
/// Requests through the life of a snapshot, and the answers that real nodes and the models of
/// tests/ControlSim must both give. Node 1 asks and writes, node 2 is cut, and node 3 has no replica.
/// </summary>
internal sealed class StoreContract(IClusterNode asker, TimeProvider time)
{
    private const int BlockBytes = 4096, SizeBytes = 4 * BlockBytes;

    private readonly VolumeName _volume = new("kept", HexIds.NextText());

    private VolumeRecord Volume => asker.Metadata.State.VolumeWithId(_volume.Id)!;

    public async Task CheckAsync()
    {
        await CreateAsync();
        await WriteAsync(7);
        HoldFacts cut = await CutAsync("first");
        await WriteAsync(8);
        await CheckCutAsync(cut);
        StoredSnapshot copy = await KeepAsync(cut);
        await CheckSpaceAsync(copy);
        await CopyAndDeleteAsync(copy);
    }

    private static void Expect<T>(T expected, T answer)
    {
        if (!Equals(expected, answer))
        {
            throw new InvalidOperationException($"expected '{expected}', but got '{answer}'");
        }
    }

    private static async Task RefusedAsync(ExitCode code, Task request)
    {
        await request.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Expect(code, (request.Exception?.InnerException as CommandException)?.Code);
    }

    private async Task CreateAsync()
    {
        ReplicaSpecification[] places = [new(1, HexIds.NextText()), new(2, HexIds.NextText())];
        await CommitAsync(new CreateVolume(_volume.Name, _volume.Id, SizeBytes, BlockBytes, 2, places));
        foreach (ReplicaRecord replica in Volume.Replicas)
        {
            _ = await AskAsync(
                NodeRpcs.MakeReplica, ClusterAccess.PeerRequestOf(Volume, replica, true), replica.Node);
        }

        await CommitAsync(new ChangeVolume(_volume.Name, Volume.Version) { Standing = VolumeStanding.Ready });
        await RefusedAsync(
            ExitCode.Busy, AskAsync(SnapshotRpcs.Position, new(_volume, Holds: false), node: 1));
        _ = await AskAsync(NodeRpcs.Attach, new() { Volume = _volume.Name }, node: 1);
    }

    private async Task CheckCutAsync(HoldFacts cut)
    {
        Expect((SizeBytes, BlockBytes), (cut.SizeBytes, cut.BlockBytes));
        Expect(7, await ReadAsync(cut));
        await RefusedAsync(ExitCode.Usage, ReadAsync(cut, offsetBytes: SizeBytes));
        await RefusedAsync(ExitCode.Busy, CutAsync("first"));
        await RefusedAsync(ExitCode.Busy, CutAsync(name: null, node: 3));
        Expect(false, await AskAsync(SnapshotRpcs.Release, new(_volume, cut.Point), node: 1));
        await RefusedAsync(
            ExitCode.Failure,
            AskAsync(SnapshotRpcs.Confirm, new(_volume, cut.Point with { Epoch = 99 }), node: 1));

        // This writer has written for the daemon.
        await RefusedAsync(ExitCode.Busy, AskAsync(SnapshotRpcs.Confirm, new(_volume, cut.Point), node: 1));

        HoldFacts later = await CutAsync(name: null);
        Expect(true, await AskAsync(SnapshotRpcs.Release, new(_volume, later.Point), node: 1));
        Expect(true, await ListsFirstBlockAsync(later, since: null));
        Expect(true, await ListsFirstBlockAsync(later, cut.Mark));
        Expect(false, await ListsFirstBlockAsync(later, later.Mark));
        Expect(null, await ListsFirstBlockAsync(cut, later.Mark));
        await RefusedAsync(ExitCode.Usage, AskAsync(SnapshotRpcs.Save, later.Id));
        _ = await AskAsync(SnapshotRpcs.Close, later.Id);
        _ = await AskAsync(SnapshotRpcs.Discard, later.Id);
        await RefusedAsync(ExitCode.NotFound, AskAsync(SnapshotRpcs.Renew, later.Id));
    }

    private async Task<StoredSnapshot> KeepAsync(HoldFacts cut)
    {
        var keep =
            new PeerKeepRequest(cut.Id, time.GetUtcNow(), SnapshotConsistency.Crash, IsScheduled: false);
        await RefusedAsync(ExitCode.Busy, AskAsync(SnapshotRpcs.Keep, keep));
        await UntilAsync(() => AskAsync(SnapshotRpcs.Save, cut.Id));
        string digest = await AskAsync(SnapshotRpcs.Digest, cut.Id);
        StoredSnapshot copy = await AskAsync(SnapshotRpcs.Keep, keep);
        Expect((cut.Id, cut.Mark, digest), (copy.Snapshot, copy.Record.Mark, copy.Record.Digest!));

        // A real copy also has a block of checksums, and three for its record of changed blocks.
        Expect((true, 1), (copy.OwnBytes / BlockBytes is >= 1 and <= 5, copy.DataBytes / BlockBytes));
        await RefusedAsync(ExitCode.NotFound, AskAsync(SnapshotRpcs.Keep, keep));
        await RefusedAsync(ExitCode.Busy, CutAsync("first"));
        return copy;
    }

    private async Task CheckSpaceAsync(StoredSnapshot copy)
    {
        var query =
            new PeerSpaceQuery(copy.Record.Replica, new(_volume.Id, copy.Snapshot), KeepsPresent: true);
        Expect(new(BlockBytes, BlockBytes), (await AskAsync(SnapshotRpcs.Space, query)).Cost);
        Expect(new(0, 0), (await AskAsync(SnapshotRpcs.Space, query with { KeepsPresent = false })).Cost);
        await RefusedAsync(ExitCode.Busy, AskAsync(SnapshotRpcs.Space, query, node: 3));
    }

    private async Task CopyAndDeleteAsync(StoredSnapshot copy)
    {
        var key = new SnapshotKey(_volume.Id, copy.Snapshot);
        await CommitAsync(
            new RecordSnapshots([new(key.Volume, copy.Record.ToSnapshot(key.Snapshot, [new(2, 2)]))], false));
        await UntilAsync(() => Task.FromResult(Volume.Snapshots.Single().Copies.Count == 2));
        Expect(7, await ReadAsync(await AskAsync(SnapshotRpcs.OpenCopy, new(key, 1), node: 1), node: 1));
        await UntilAsync(async () => await AskAsync(SnapshotRpcs.Scrub, new(key.Volume, "run"))
            is { IsDone: true, Checked: 1, Repaired: 0, Damaged: [] });

        HoldFacts reading = await AskAsync(SnapshotRpcs.Open, copy.Id);
        Expect(true, (await AskAsync(SnapshotRpcs.List, new(key.Volume))).Snapshots is [{ IsRead: true }]);
        await RefusedAsync(ExitCode.Busy, AskAsync(SnapshotRpcs.Delete, new(copy.Id, SparesRead: true)));
        await CommitAsync(new DeleteSnapshot(key));
        await UntilAsync(() => Task.FromResult(Volume.AllSnapshots is []));
        await RefusedAsync(ExitCode.NotFound, ReadAsync(reading));
        await RefusedAsync(ExitCode.NotFound, AskAsync(SnapshotRpcs.Delete, new(copy.Id, SparesRead: false)));
    }

    private async Task WriteAsync(byte first)
    {
        byte[] block = new byte[BlockBytes];
        block[0] = first;
        Expect(BlockStatus.Ok, await asker.Served(_volume.Name, _volume.Id).SubmitAsync(
            BlockOperation.Write, new(0, BlockBytes), block, Timeout.InfiniteTimeSpan, default));
    }

    private async Task<HoldFacts> CutAsync(string? name, uint node = 2)
    {
        StreamPoint point = await AskAsync(SnapshotRpcs.Position, new(_volume, Holds: false), node: 1);
        return await AskAsync(
            SnapshotRpcs.Cut, new(HexIds.NextText(), _volume.Name, new(_volume.Id, 2), point, name), node);
    }

    private async Task<int> ReadAsync(HoldFacts hold, long offsetBytes = 0, uint node = 2)
    {
        byte[] block = new byte[BlockBytes];
        await asker.Rpcs.ReadAsync(
            asker.Metadata.State.Node(node)!, SnapshotRpcs.Read, hold.Id, offsetBytes, block, default);
        return block[0];
    }

    // Null if the mark is unknown.
    private async Task<bool?> ListsFirstBlockAsync(HoldFacts hold, string? since) =>
        await AskAsync(SnapshotRpcs.Ranges, new(hold.Id, new(since))) is { IsKnown: true } page
            ? page.Ranges is [0, >= BlockBytes] : null;

    private Task<TResponse> AskAsync<TRequest, TResponse>(
        Rpc<TRequest, TResponse> rpc, TRequest request, uint node = 2) =>
        asker.Rpcs.AskAsync(asker.Metadata.State.Node(node)!, rpc, request, default);

    private async Task CommitAsync(ClusterCommand command) =>
        Expect(null, (await asker.Metadata.ExecuteAsync(command)).Problem);

    private async Task UntilAsync(Func<Task<bool>> holds) =>
        Expect(true, await Polling.AskAsync(holds, isSo => !isSo, TimeSpan.FromSeconds(60), time));
}
