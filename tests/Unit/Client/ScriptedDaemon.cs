using System.Collections.Concurrent;
using System.Net.Sockets;
using System.Text;
using Ublk.Client;
using Ublk.Tests.Unit.Uring;

namespace Ublk.Tests.Unit.Client;

/// <summary>A unix socket that answers each request with the same bytes, and then closes.</summary>
internal sealed class ScriptedDaemon : IAsyncDisposable
{
    private readonly TempDirectory _temp = new();
    private readonly Socket _listener = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
    private readonly CancellationTokenSource _end = new();
    private readonly ConcurrentQueue<string> _requests = new();
    private readonly Task _serving;

    public ScriptedDaemon(string reply)
    {
        _listener.Bind(new UnixDomainSocketEndPoint(SocketPath));
        _listener.Listen();
        Client = ClusterClient.FromSocket(SocketPath);
        _serving = ServeAsync(Encoding.UTF8.GetBytes(reply));
    }

    public ClusterClient Client { get; }

    public string SocketPath => Path.Combine(_temp.Root, "admin.sock");

    /// <summary>The method and the path of each request so far.</summary>
    public IReadOnlyList<string> Requests => [.. _requests];

    /// <summary>A daemon whose reply is a success with this body.</summary>
    public static ScriptedDaemon Saying(string body) => new($"HTTP/1.1 200 OK\r\n\r\n{body}");

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _serving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _listener.Dispose();
        _end.Dispose();
        _temp.Dispose();
    }

    private async Task ServeAsync(byte[] reply)
    {
        const string Length = "Content-Length: ";
        while (true)
        {
            await using var stream = new NetworkStream(await _listener.AcceptAsync(_end.Token), true);
            using var reader = new StreamReader(stream);
            _requests.Enqueue((await reader.ReadLineAsync(_end.Token))![..^" HTTP/1.1".Length]);
            int length = 0;
            while (await reader.ReadLineAsync(_end.Token) is { Length: > 0 } header)
            {
                length += header.StartsWith(Length, StringComparison.Ordinal)
                    ? int.Parse(header[Length.Length..]) : 0;
            }

            if (length > 0)
            {
                _ = await reader.ReadBlockAsync(new char[length], _end.Token);
            }

            await stream.WriteAsync(reply, _end.Token);
        }
    }
}
