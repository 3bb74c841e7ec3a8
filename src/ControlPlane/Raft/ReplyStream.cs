namespace Ublk.ControlPlane.Raft;

/// <summary>
/// The end that replies. A voter begins no election while it reads the leader's request, so it gives up one
/// that stops arriving.
/// </summary>
/// <param name="handshake">Completes when the connection can be used.</param>
/// <param name="limit">The longest pause within a request, other than a snapshot.</param>
internal sealed class ReplyStream(Stream inner, Task handshake, TimeSpan limit) : RaftStream(inner)
{
    // Null between two requests.
    private TimeSpan? _pauseLimit;

    public override async ValueTask<int> ReadAsync(
        Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        late.CancelAfter(_pauseLimit ?? Timeout.InfiniteTimeSpan);
        await handshake.WaitAsync(late.Token);
        int count = await Inner.ReadAsync(buffer, late.Token);
        if (count > 0)
        {
            // A snapshot would begin anew.
            _pauseLimit ??= buffer.Span[0] == InstallSnapshot ? RaftLogOptions.DiskLimit : limit;
        }

        return count;
    }

    public override ValueTask WriteAsync(
        ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        _pauseLimit = null;
        return Inner.WriteAsync(buffer, cancellationToken);
    }
}
