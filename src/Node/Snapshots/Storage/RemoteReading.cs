using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>A cut, or one copy of a snapshot, on any node. Each use renews its lease.</summary>
internal sealed class RemoteReading(IRpcClient nodes, NodeRecord node, HoldFacts hold) : IFrozenImage
{
    public long SizeBytes => hold.SizeBytes;

    public int BlockBytes => hold.BlockBytes;

    public ChangeMark Mark => SnapshotRules.Mark(hold.Mark);

    public ValueTask ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken) =>
        new(nodes.ReadAsync(node, SnapshotRpcs.Read, hold.Id, offsetBytes, buffer, cancellationToken));

    public async Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        (await RangesAsync(since: null, cancellationToken))!;

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        RangesAsync(since.ToString(), cancellationToken);

    /// <summary>The bytes of a snapshot's file of versions.</summary>
    public async Task<byte[]> VersionsAsync(CancellationToken cancellationToken)
    {
        byte[] bytes = new byte[hold.VersionsBytes];
        foreach ((long offset, long length) in
            DataRanges.Pieces([new(0, bytes.Length)], PeerBytesRequest.MaxBytes))
        {
            await nodes.ReadAsync(
                node, SnapshotRpcs.ReadVersions, hold.Id, offset, bytes.AsMemory((int)offset, (int)length),
                cancellationToken);
        }

        return bytes;
    }

    // A node that does not hear of it has the lease.
    public async ValueTask DisposeAsync() =>
        await ((Task)nodes.AskAsync(node, SnapshotRpcs.Close, hold.Id, CancellationToken.None))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    private Task<IReadOnlyList<ByteRange>?> RangesAsync(string? since, CancellationToken cancellationToken) =>
        RangePage.CollectAsync(from => nodes.AskAsync(
            node, SnapshotRpcs.Ranges, new PeerRangesRequest(hold.Id, new(since, from)), cancellationToken));
}
