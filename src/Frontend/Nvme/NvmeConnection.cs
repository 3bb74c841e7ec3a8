using System.Buffers;
using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;
using Ublk.Uring;
using Ublk.Wire.Sessions;
using Ublk.Wire.Transport;

namespace Ublk.Frontend.Nvme;

/// <summary>Gives a <see cref="NvmeSession"/> its socket and its clock. Used on the socket's loop.</summary>
internal sealed class NvmeConnection : INvmeLink
{
    // A host that keeps to its queue's depth cannot cause more headers and admin data without reading any.
    private const int MaxUnflushedBytes = 160 << 10;

    private static readonly TimeSpan s_tick = TimeSpan.FromMilliseconds(500);

    private readonly Signal _mustFlush = new();
    private readonly LoopTimer _timer;
    private readonly Action _onServing;
    private RingConnection _socket;
    private Loop _loop;
    private int _unflushedBytes;
    private bool _isRunning;
    private bool _isReleased;

    /// <param name="onServing">Called once the host is authenticated, and possibly again.</param>
    public NvmeConnection(RingConnection socket, string address, Action onServing)
    {
        (_socket, _loop, _onServing) = (socket, socket.Features.Get<Loop>()!, onServing);
        _timer = new LoopTimer(OnTimer);
        Session = new NvmeSession(this, address, _loop.NowNs);
    }

    public NvmeSession Session { get; }

    bool INvmeLink.IsOverrun => _unflushedBytes > MaxUnflushedBytes;

    /// <summary>Runs the session until it has ended, or waits for its admission. Any thread.</summary>
    /// <param name="first">Runs on the loop before anything is read.</param>
    public Task RunAsync(Action? first = null) => _loop.InvokeAsync(() => RunHereAsync(first)).Unwrap();

    /// <summary>Changes the loop, between two runs.</summary>
    public async Task MoveAsync(RingTransport transport)
    {
        if (transport.Loop != _loop)
        {
            _socket = await _socket.MoveAsync(transport).ConfigureAwait(false);
            _loop = transport.Loop;
        }
    }

    /// <summary>Closes the socket, outside of a run. Any thread.</summary>
    public async Task CloseAsync()
    {
        Task closed = await _loop.InvokeAsync(() =>
        {
            Abort();
            return _socket.DisposeAsync().AsTask();
        }).ConfigureAwait(false);
        await closed.ConfigureAwait(false);
    }

    void INvmeLink.Write(ReadOnlySpan<byte> bytes)
    {
        if (!Session.IsEnded)
        {
            _unflushedBytes += bytes.Length;
            _socket.Output.Write(bytes);
        }
    }

    void IPayloadOutput.Append(in IoBuffer payload, IPayloadOwner owner) =>
        _socket.Payloads.Append(payload, owner);

    void INvmeLink.Flush() => _mustFlush.Set();

    void INvmeLink.Close() => _loop.Schedule(_timer, TimeSpan.Zero);

    private static bool IsBreak(Exception failure) => failure is IOException or ConnectionAbortedException;

    private async Task RunHereAsync(Action? first)
    {
        _isRunning = true;
        Task flushing = FlushAsync();
        _loop.Schedule(_timer, s_tick);
        try
        {
            Session.OnTick(_loop.NowNs);
            if (!Session.IsEnded)
            {
                first?.Invoke();
            }

            for (bool isOver = false; !isOver && Session.Stage != SessionStage.Admitting;)
            {
                if (Session.Stage == SessionStage.Serving)
                {
                    _onServing();
                }

                ReadResult read = await _socket.Input.ReadAsync().ConfigureAwait(false);
                foreach (ReadOnlyMemory<byte> segment in read.Buffer)
                {
                    Session.Receive(segment.Span);
                }

                _socket.Input.AdvanceTo(read.Buffer.End);
                isOver = read.IsCompleted;
            }
        }
        catch (Exception failure) when (IsBreak(failure))
        {
            // Hosts reset their connections in every recovery.
        }
        finally
        {
            EndRun();
        }

        await flushing.ConfigureAwait(false);
    }

    private void EndRun()
    {
        if (Session.Stage != SessionStage.Admitting)
        {
            Session.End(complaint: null);
            Session.Release();
            Abort();
        }

        _isRunning = false;
        _timer.Cancel();
        _mustFlush.Set();
    }

    private async Task FlushAsync()
    {
        try
        {
            while (_isRunning)
            {
                _unflushedBytes = 0;
                _ = await _socket.Output.FlushAsync().ConfigureAwait(false);
                await _mustFlush.WaitAsync().ConfigureAwait(false);
            }
        }
        catch (Exception failure) when (IsBreak(failure))
        {
            // The next read fails too, and ends the session.
        }
    }

    private void OnTimer()
    {
        _loop.Schedule(_timer, s_tick);
        if (!Session.IsEnded)
        {
            Session.OnTick(_loop.NowNs);
        }
        else if (Session.Complaint is null || _isReleased)
        {
            Abort();
        }
        else
        {
            // The host gets one tick to read why it is refused: a reset could overtake that.
            _isReleased = true;
            Session.Release();
        }
    }

    private void Abort() => _socket.Abort(new ConnectionAbortedException("the NVMe session has ended"));
}
