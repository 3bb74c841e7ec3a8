using System.Net;
using System.Net.Sockets;
using Ublk.Common;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// The end that asks. Entries and snapshots get time by their size. After that, the voter may wait for its
/// disk as long as it answers on a second connection, so one that is gone holds up nothing.
/// </summary>
internal sealed class RequestStream(RaftTransport transport, EndPoint voter, Dialed dialed, TimeProvider time)
    : RaftStream(dialed.Stream)
{
    // Leaves most of the limit for the answer to a probe, which may need a handshake first.
    private static readonly TimeSpan s_probePause = TimeSpan.FromMilliseconds(300);

    private readonly VoterProbe _probe = new(transport, voter, time);
    private Socket _socket = dialed.Socket;
    private bool _hasRead;

    // Whether the voter stores the request: entries or a snapshot.
    private bool _isStored;
    private long _beganAt;
    private long _sentBytes;

    public bool IsProbe { get; init; }

    private TimeSpan Limit => IsProbe ? transport.ProbeLimit : transport.LimitOf(voter);

    public override async ValueTask<int> ReadAsync(
        Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        _hasRead = true;
        if (!_isStored)
        {
            late.CancelAfter(Limit);
            return await Inner.ReadAsync(buffer, late.Token);
        }

        late.CancelAfter(Limit + TransferLeft());
        Task<int> reply = Inner.ReadAsync(buffer, late.Token).AsTask();
        Task extending = ExtendAsync(reply, late);
        try
        {
            int count = await reply;
            transport.RecordReply(voter);
            return count;
        }
        finally
        {
            await late.CancelAsync();
            await extending;
        }
    }

    public override async ValueTask WriteAsync(
        ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        // Followers talk to each other only in elections. If the other one has restarted since the last, the
        // library would count its vote as refused, and wait for another election timeout.
        if (_hasRead && _socket.Poll(0, SelectMode.SelectRead))
        {
            Dialed fresh = await transport.DialAsync(voter, Limit, cancellationToken);
            await Inner.DisposeAsync();
            (_socket, Inner) = (fresh.Socket, fresh.Stream);
        }

        if (_hasRead || _sentBytes == 0)
        {
            _isStored = buffer.Span is [AppendEntries or InstallSnapshot, ..];
            (_hasRead, _beganAt, _sentBytes) = (false, time.GetTimestamp(), 0);
            if (_isStored)
            {
                transport.RecordRequest(voter);
            }
        }

        _sentBytes += buffer.Length;
        using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        late.CancelAfter(_isStored ? RaftLogOptions.DiskLimit + TransferLeft() : Limit);
        await Inner.WriteAsync(buffer, late.Token);
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            _probe.Dispose();
        }

        base.Dispose(disposing);
    }

    // A write ends when the socket has its bytes, long before they have arrived.
    private TimeSpan TransferLeft()
    {
        TimeSpan left = TimeSpan.FromSeconds(_sentBytes / RaftLogOptions.SlowestBytesPerSecond) -
            time.GetElapsedTime(_beganAt);
        return left > TimeSpan.Zero ? left : TimeSpan.Zero;
    }

    private async Task ExtendAsync(Task reply, CancellationTokenSource late)
    {
        await reply.WaitAtMostAsync(TransferLeft() + s_probePause, time);
        long arrivedAt = time.GetTimestamp();
        while (!reply.IsCompleted && !transport.IsStalled(voter) && transport.WaitsForDisks() &&
            await _probe.AnswersAsync(late.Token))
        {
            // Otherwise each of the rounds that are queued for a hung disk would take that long.
            if (time.GetElapsedTime(arrivedAt) >= RaftLogOptions.DiskLimit)
            {
                transport.RecordStall(voter);
            }

            late.CancelAfter(Limit);
            await reply.WaitAtMostAsync(s_probePause, time);
        }
    }
}
