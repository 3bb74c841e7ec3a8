using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Admin;

/// <summary>The handler of each endpoint. Every service maps its own, before a server starts.</summary>
internal sealed class AdminRoutes
{
    private static readonly Lazy<byte[]> s_document = new(ReadDocument);

    private readonly List<(Endpoint Endpoint, Func<AdminCall, Task> Handle)> _all =
        [(ClusterApi.Openapi, call => call.AnswerAsync(s_document.Value))];

    public IReadOnlyList<(Endpoint Endpoint, Func<AdminCall, Task> Handle)> All => _all;

    public void Map<TRequest, TReply>(
        Endpoint<TRequest, TReply> endpoint, Func<AdminCall, TRequest, Task<TReply>> handle) =>
        _all.Add((endpoint, async call =>
        {
            TRequest request = endpoint.Checked(await call.ReadAsync(endpoint));
            await call.RecordAsync(request);
            await AnswerAsync(call, endpoint, await handle(call, request));
        }));

    public void Map<TReply>(Endpoint<Nothing, TReply> endpoint, Func<AdminCall, Task<TReply>> handle) =>
        _all.Add((endpoint, async call => await AnswerAsync(call, endpoint, await handle(call))));

    public void Map(Endpoint<Nothing, Nothing> endpoint, Func<AdminCall, Task> handle) =>
        _all.Add((endpoint, handle));

    /// <summary>Maps a read of bytes. The handler fills a buffer, which is lent until it ends.</summary>
    public void Map(Endpoint<Nothing, byte[]> endpoint, Func<AdminCall, long, Memory<byte>, Task> read) =>
        _all.Add((endpoint, call =>
        {
            (long offset, long length) = (call.Bytes(PathParameter.Offset), call.Bytes(PathParameter.Length));
            SnapshotRules.Range(offset, length, IFrozenImage.MaxReadBytes);
            return call.AnswerBytesAsync((int)length, async buffer =>
            {
                await read(call, offset, buffer);
                return buffer.Length;
            });
        }));

    /// <summary>Maps a request whose handler answers with plain bytes.</summary>
    public void MapBytes<TRequest>(
        Endpoint<TRequest, byte[]> endpoint, Func<AdminCall, TRequest, Task> answer) =>
        _all.Add((endpoint, async call =>
        {
            TRequest request = endpoint.Checked(await call.ReadAsync(endpoint));
            await call.RecordAsync(request);
            await answer(call, request);
        }));

    /// <summary>Maps a write of bytes, which are lent to the handler until it ends.</summary>
    public void Map(
        Endpoint<byte[], Nothing> endpoint, Func<AdminCall, long, ReadOnlyMemory<byte>, Task> write) =>
        _all.Add((endpoint, call => call.ReadBytesAsync(bytes =>
        {
            long offset = call.Bytes(PathParameter.Offset);
            SnapshotRules.Range(offset, bytes.Length, AdminMedia.MaxWriteBytes);
            return write(call, offset, bytes);
        })));

    public void MapStream(
        Endpoint<Nothing, IAsyncEnumerable<EventView>> endpoint,
        Func<AdminCall, IAsyncEnumerable<EventView>> handle) =>
        _all.Add((endpoint, call => call.StreamAsync(handle(call))));

    private static Task AnswerAsync<TRequest, TReply>(
        AdminCall call, Endpoint<TRequest, TReply> endpoint, TReply reply) =>
        call.AnswerAsync(JsonSerializer.SerializeToUtf8Bytes(
            reply, endpoint.ReplyIn(endpoint.IsOneLine ? AdminJson.Line : AdminJson.Shown)));

    private static byte[] ReadDocument()
    {
        using Stream stream = typeof(AdminRoutes).Assembly.GetManifestResourceStream("openapi.json")!;
        byte[] document = new byte[stream.Length];
        stream.ReadExactly(document);
        return document;
    }
}
