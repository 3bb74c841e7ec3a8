using System.Buffers;
using System.IO.Compression;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.Replication.Pacing;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Standbys;

/// <summary>A reading in another cluster, within a limit on bandwidth. Another node renews it.</summary>
internal sealed class DistantCut(
    SourceCluster source, ReadingView view, BandwidthLimit limit, BackgroundPace pace) : IDeltaSource
{
    public long SizeBytes => view.SizeBytes;

    /// <summary>The most that some bytes take when they are compressed.</summary>
    public static int MostPackedOf(int bytes) => BrotliEncoder.GetMaxCompressedLength(bytes);

    public Task<IReadOnlyList<ByteRange>?> RangesAsync(string? since, CancellationToken ended) =>
        RangePage.CollectAsync(from =>
            source.CallAsync(DataApi.ReadingRanges.For(view.Id), new RangeRequest(since, from), ended));

    public async Task DigestsAsync(
        IReadOnlyList<ByteRange> ranges, int pieceBytes, Memory<byte> digests, CancellationToken ended)
    {
        var request = new DigestsRequest(BlocksRequest.NumbersOf(ranges), pieceBytes);
        Require(await ReceiveAsync(SourceApi.ReadDigests, request, digests, ended) == digests.Length);
    }

    public async Task ReadAsync(IReadOnlyList<ByteRange> ranges, Memory<byte> bytes, CancellationToken ended)
    {
        int most = MostPackedOf(bytes.Length);
        using IMemoryOwner<byte> packed = MemoryPool<byte>.Shared.Rent(most);
        int length = await ReceiveAsync(
            SourceApi.ReadBlocks, new(BlocksRequest.NumbersOf(ranges)), packed.Memory[..most], ended);
        Require(BrotliDecoder.TryDecompress(packed.Memory.Span[..length], bytes.Span, out int written) &&
            written == bytes.Length);
    }

    private static void Require(bool isAsAsked)
    {
        if (!isAsAsked)
        {
            throw new CommandException(
                ExitCode.Failure, "the source's reply does not have what was asked for");
        }
    }

    private Task<int> ReceiveAsync<TRequest>(
        Endpoint<TRequest, byte[]> endpoint, TRequest request, Memory<byte> buffer,
        CancellationToken ended) => limit.RunAsync(
        buffer.Length,
        async () =>
        {
            int length = 0;
            await pace.TransferAsync(
                async () => length = await source.CallAsync(
                    late => source.Client.CallAsync(endpoint.For(view.Id), request, buffer, late), ended),
                ended);
            return length;
        },
        ended);
}
