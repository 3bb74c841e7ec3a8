using System.Net;
using System.Net.Sockets;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>A proxy in front of a voter that delays its replies, or limits what it receives.</summary>
internal sealed class SlowLine : IDisposable
{
    private readonly TcpListener _listener;
    private readonly TimeSpan _delay;

    public SlowLine(IPEndPoint front, TimeSpan delay)
    {
        _delay = delay;
        _listener = new TcpListener(front);
        _listener.Start();
        _ = AcceptAsync();
    }

    /// <summary>Where the voter is to listen.</summary>
    public IPEndPoint Behind { get; } = RaftTestCluster.FreeEndPoint();

    /// <summary>The rate at which the voter receives; null for any.</summary>
    public int? BytesPerSecond { get; init; }

    /// <summary>Nothing reaches the voter before this completes.</summary>
    public Task Opened { get; init; } = Task.CompletedTask;

    /// <summary>Completes with the first connection.</summary>
    public TaskCompletionSource Used { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public void Dispose() => _listener.Dispose();

    private static async Task CarryAsync(TcpClient from, TcpClient to, Func<int, TimeSpan> delayOf)
    {
        byte[] buffer = new byte[16 << 10];
        while (await from.GetStream().ReadAsync(buffer) is > 0 and int count)
        {
            await Task.Delay(delayOf(count));
            await to.GetStream().WriteAsync(buffer.AsMemory(0, count));
        }
    }

    // Ends with a failure when the listener is closed.
    private async Task AcceptAsync()
    {
        while (true)
        {
            _ = CarryAsync(await _listener.AcceptTcpClientAsync());
        }
    }

    private async Task CarryAsync(TcpClient accepted)
    {
        using TcpClient near = accepted, far = new() { NoDelay = true };
        _ = Used.TrySetResult();
        await Opened;
        await far.ConnectAsync(Behind);
        _ = await Task.WhenAny(
            CarryAsync(near, far, bytes => TimeSpan.FromSeconds((double)bytes / BytesPerSecond ?? 0)),
            CarryAsync(far, near, _ => _delay));
    }
}
