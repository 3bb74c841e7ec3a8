using System.Net.Http.Headers;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlPlane.Client;

/// <summary>
/// Calls a daemon's endpoints, and throws the errors that it returns. Requests that fail local validation
/// are not sent. It connects with the first request.
/// </summary>
/// <param name="link">The way to the daemon; disposed with the client.</param>
internal sealed class AdminClient(IAdminLink link) : IDisposable
{
    private readonly AdminConnection _connection = new(link);

    public AdminClient(string socketPath)
        : this(new SocketLink(socketPath))
    {
    }

    /// <summary>Whether it asks any node of a remote cluster, so that there is no "this node".</summary>
    public bool IsRemote { get; } = link is not SocketLink;

    public void Dispose() => _connection.Dispose();

    public Task<TReply> CallAsync<TRequest, TReply>(
        Endpoint<TRequest, TReply> endpoint, TRequest request, CancellationToken cancellationToken) =>
        _connection.SendAsync(
            HttpMethod.Parse(endpoint.Method), endpoint.Target, BodyOf(endpoint, request),
            endpoint.ReplyIn(AdminJson.Line), cancellationToken);

    /// <summary>Puts a reply of plain bytes into a buffer, and returns their number.</summary>
    public Task<int> CallAsync<TRequest>(
        Endpoint<TRequest, byte[]> endpoint, TRequest request, Memory<byte> buffer,
        CancellationToken cancellationToken) => _connection.GetBytesAsync(
        HttpMethod.Parse(endpoint.Method), endpoint.Target, BodyOf(endpoint, request), buffer,
        leastBytes: 1, cancellationToken);

    public Task<TReply> CallAsync<TReply>(
        Endpoint<Nothing, TReply> endpoint, CancellationToken cancellationToken) =>
        CallAsync(endpoint, Nothing.Value, cancellationToken);

    public Task CallAsync(Endpoint<Nothing, Nothing> endpoint, CancellationToken cancellationToken) =>
        _connection.TellAsync(HttpMethod.Parse(endpoint.Method), endpoint.Target, cancellationToken);

    /// <summary>Streams events until cancelled.</summary>
    /// <param name="after">The last event that the caller knows; null for new events only.</param>
    public IAsyncEnumerable<EventView> EventsAsync(ulong? after, CancellationToken cancellationToken) =>
        _connection.StreamAsync(
            ClusterApi.Events.Since(after).Target, AdminJson.Line.EventView, cancellationToken);

    public Task<AuditPage> AuditAsync(
        string node, AuditRequest request, CancellationToken cancellationToken) =>
        CallAsync(NodeApi.ReadAudit.For(node), request, cancellationToken);

    /// <summary>Fills a buffer from a reading: whole blocks, up to 1 MiB.</summary>
    public Task ReadAsync(
        string reading, long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        SnapshotRules.Range(offsetBytes, buffer.Length, IFrozenImage.MaxReadBytes);
        return _connection.GetBytesAsync(
            HttpMethod.Get, DataApi.ReadBytes.For(reading, offsetBytes, buffer.Length).Target, body: null,
            buffer, buffer.Length, cancellationToken);
    }

    /// <summary>Writes whole blocks, up to 1 MiB, to a volume that is being filled.</summary>
    public Task FillAsync(
        string volume, string fill, long offsetBytes, ReadOnlyMemory<byte> bytes,
        CancellationToken cancellationToken) =>
        PutAsync(DataApi.FillBytes, volume, fill, offsetBytes, bytes, cancellationToken);

    /// <summary>Sends whole blocks to a filling or a refill.</summary>
    public Task PutAsync(
        Endpoint<byte[], Nothing> endpoint, string volume, string fill, long offsetBytes,
        ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        SnapshotRules.Range(offsetBytes, bytes.Length, AdminMedia.MaxWriteBytes);
        return _connection.PutBytesAsync(
            endpoint.For(volume, fill, offsetBytes).Target, bytes, cancellationToken);
    }

    private static ByteArrayContent? BodyOf<TRequest, TReply>(
        Endpoint<TRequest, TReply> endpoint, TRequest request) =>
        request is Nothing || Equals(endpoint.Checked(request), endpoint.EmptyBody) ? null
        : new(JsonSerializer.SerializeToUtf8Bytes(request, endpoint.RequestIn(AdminJson.Line)))
        {
            Headers = { ContentType = new MediaTypeHeaderValue(AdminMedia.JsonType) },
        };
}
