using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>A call to another node or process, with the types of its request and response.</summary>
/// <param name="Path">Names the call.</param>
/// <param name="Request">Type of the request.</param>
/// <param name="Response">Type of the response.</param>
internal sealed record Rpc<TRequest, TResponse>(
    string Path, JsonTypeInfo<TRequest> Request, JsonTypeInfo<TResponse> Response)
{
    /// <summary>How long the asker waits.</summary>
    public TimeSpan Limit { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>Whether the request may be null, which is sent as no body.</summary>
    public bool IsRequestOptional { get; init; }
}

/// <summary>A request or a response without content.</summary>
internal sealed record Nothing
{
    public static Nothing Value { get; } = new();
}

/// <summary>A request whose response is raw bytes.</summary>
/// <param name="Source">Names what is read.</param>
internal sealed record PeerBytesRequest(string Source, long OffsetBytes, int LengthBytes)
{
    public const int MaxBytes = 1 << 20;
}

/// <summary>Fills a buffer from a source. The buffer is not used once the task has ended.</summary>
internal delegate Task BytesReader(
    string source, long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken);

/// <summary>Puts a question to any node of the cluster, this one included.</summary>
internal interface IRpcClient
{
    /// <summary>Asks a node.</summary>
    /// <exception cref="CommandException">
    /// The node refused; with <see cref="ExitCode.TimedOut"/> if it did not answer, and with
    /// <see cref="ExitCode.NotFound"/> if its release does not know the question.
    /// </exception>
    Task<TResponse> AskAsync<TRequest, TResponse>(
        NodeRecord node, Rpc<TRequest, TResponse> rpc, TRequest request,
        CancellationToken cancellationToken);

    /// <summary>Fills a buffer from the <see cref="BytesReader"/> that a node has for a path.</summary>
    Task ReadAsync(
        NodeRecord node, string path, string source, long offsetBytes, Memory<byte> buffer,
        CancellationToken cancellationToken);
}

/// <summary>The handlers of questions, by path. Thread-safe.</summary>
internal sealed class RpcRoutes
{
    private readonly ConcurrentDictionary<string, Route> _routes = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, BytesReader> _readers = new(StringComparer.Ordinal);

    /// <summary>Sets the handler of a <see cref="PeerBytesRequest"/>.</summary>
    public void MapBytes(string path, BytesReader read) => _readers[path] = read;

    /// <summary>The handler of a <see cref="PeerBytesRequest"/>; null if the path is not for one.</summary>
    public BytesReader? ReaderOf(string path) => _readers.GetValueOrDefault(path);

    /// <summary>Sets the handler of a question.</summary>
    public void Map<TRequest, TResponse>(
        Rpc<TRequest, TResponse> rpc, Func<TRequest, CancellationToken, Task<TResponse>> handle) =>
        _routes[rpc.Path] = new Route(handle, async (body, cancellationToken) =>
        {
            TRequest request = rpc.IsRequestOptional && body.Length == 0 ? default! : Read(body, rpc.Request);
            TResponse response = await handle(request, cancellationToken);
            return JsonSerializer.SerializeToUtf8Bytes(response, rpc.Response);
        });

    /// <summary>Sets the handler of a call without a response, which runs to its end once begun.</summary>
    public void MapOrder<TRequest>(Rpc<TRequest, Nothing> rpc, Func<TRequest, Task> handle) =>
        Map(rpc, async (request, _) =>
        {
            await handle(request);
            return Nothing.Value;
        });

    /// <summary>Answers a request in JSON.</summary>
    /// <exception cref="CommandException">The path is unknown, or the request is refused.</exception>
    public Task<byte[]> AnswerAsync(string path, byte[] request, CancellationToken cancellationToken) =>
        RouteOf(path).HandleJson(request, cancellationToken);

    /// <summary>Answers a request from this process.</summary>
    public Task<TResponse> AnswerAsync<TRequest, TResponse>(
        Rpc<TRequest, TResponse> rpc, TRequest request, CancellationToken ended) =>
        ((Func<TRequest, CancellationToken, Task<TResponse>>)RouteOf(rpc.Path).Handle)(request, ended);

    /// <summary>Reads a request or a response.</summary>
    /// <exception cref="CommandException">It is not valid.</exception>
    public static T Read<T>(ReadOnlySpan<byte> json, JsonTypeInfo<T> type)
    {
        try
        {
            return JsonSerializer.Deserialize(json, type) ??
                throw new CommandException(ExitCode.Usage, "the request is empty");
        }
        catch (JsonException damaged)
        {
            throw new CommandException(ExitCode.Usage, $"the request cannot be read: {damaged.Message}");
        }
    }

    private Route RouteOf(string path) => _routes.GetValueOrDefault(path) ?? throw new CommandException(
        ExitCode.NotFound, $"this node does not know {path}; it runs version {ProgramVersion.Text}");

    private sealed record Route(Delegate Handle, Func<byte[], CancellationToken, Task<byte[]>> HandleJson);
}
