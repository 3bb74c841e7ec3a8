using System.Net;
using System.Net.Sockets;
using Ublk.Wire;

namespace Ublk.Common;

/// <summary>A connection after its handshake.</summary>
/// <param name="Socket">Its socket, which the stream owns.</param>
/// <param name="Stream">Its bytes.</param>
internal sealed record Dialed(Socket Socket, Stream Stream);

/// <summary>
/// Opens connections to one peer, with one handshake at a time. A handshake outlives a caller that gives up,
/// and the next caller gets its connection. If each caller began anew, busy hosts would spend all their time
/// on handshakes that nobody waits for, and would never reach each other again. Any thread.
/// </summary>
/// <param name="greet">Runs the handshake on a plain stream, within a limit of its own.</param>
internal sealed class Dialer(Func<Stream, Task<Stream>> greet) : IDisposable
{
    // The peer may have lost its power since, and a request on such a connection has an unknown outcome.
    private static readonly TimeSpan s_keepLimit = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private Handshake? _untaken;

    /// <summary>How long a caller waits for TCP's connect.</summary>
    public TimeSpan ConnectLimit { get; init; } = Timeout.InfiniteTimeSpan;

    /// <summary>How long a caller waits while the peer completes no handshake.</summary>
    public TimeSpan WaitLimit { get; init; } = Timeout.InfiniteTimeSpan;

    /// <summary>Returns a connection that only the caller has.</summary>
    /// <exception cref="TimeoutException">One of the two limits has passed.</exception>
    public async Task<Dialed> ConnectAsync(EndPoint peer, CancellationToken cancellationToken)
    {
        while (true)
        {
            Handshake? joined = Volatile.Read(ref _untaken);
            Handshake handshake = joined ?? await BeginAsync(peer, cancellationToken);
            await handshake.Done.WaitAtMostAsync(WaitLimit, TimeProvider.System, cancellationToken);
            cancellationToken.ThrowIfCancellationRequested();
            if (!handshake.Done.IsCompleted)
            {
                throw new TimeoutException($"no TLS handshake within {WaitLimit.TotalSeconds} s");
            }

            // What an earlier caller began may be out of date, whether it has failed or not.
            bool isTaken = TryTake(handshake);
            bool isGood = handshake.Done.IsCompletedSuccessfully;
            if (isGood && isTaken && joined is not null && IsClosed(handshake.Socket))
            {
                handshake.Socket.Dispose();
            }
            else if (isGood ? isTaken : joined is null)
            {
                return new Dialed(handshake.Socket, await handshake.Done);
            }
        }
    }

    /// <summary>Closes a connection that nobody has taken.</summary>
    public void Dispose()
    {
        if (Volatile.Read(ref _untaken) is { } handshake && TryTake(handshake))
        {
            handshake.Socket.Dispose();
        }
    }

    private static bool IsClosed(Socket socket) =>
        socket.Poll(0, SelectMode.SelectRead) && socket.Available == 0;

    // Each caller connects by itself: that costs little, and it finds a mended link at once.
    private async Task<Handshake> BeginAsync(EndPoint peer, CancellationToken cancellationToken)
    {
        Socket? socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(peer, cancellationToken).AsTask()
                .WaitAsync(ConnectLimit, TimeProvider.System, cancellationToken);
            lock (_lock)
            {
                if (_untaken is null)
                {
                    var stream = new NetworkStream(socket, ownsSocket: true);
                    _untaken = new Handshake(socket, Task.Run(() => greet(stream), CancellationToken.None));
                    socket = null;
                    Background.Start("end of a handshake", TidyAsync(_untaken), CancellationToken.None);
                }

                return _untaken;
            }
        }
        finally
        {
            socket?.Dispose();
        }
    }

    private async Task TidyAsync(Handshake handshake)
    {
        await ((Task)handshake.Done).ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        if (!handshake.Done.IsCompletedSuccessfully)
        {
            _ = TryTake(handshake);
            handshake.Socket.Dispose();
            return;
        }

        await Task.Delay(s_keepLimit, TimeProvider.System);
        if (TryTake(handshake))
        {
            await (await handshake.Done).DisposeAsync();
        }
    }

    private bool TryTake(Handshake handshake)
    {
        lock (_lock)
        {
            bool isFree = ReferenceEquals(_untaken, handshake);
            _untaken = isFree ? null : _untaken;
            return isFree;
        }
    }

    private sealed record Handshake(Socket Socket, Task<Stream> Done);
}
