using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using Ublk.Frontend.Targets;
using Ublk.Uring;
using Ublk.Wire.Sessions;
using Ublk.Wire.Transport;

namespace Ublk.Frontend.Nbd;

/// <summary>The resource limits of one connection.</summary>
internal sealed record NbdTransmissionOptions
{
    /// <summary>Maximum requests in flight; the next is read when one is answered.</summary>
    public int MaxRequests { get; init; } = 128;

    /// <summary>
    /// Payload memory in bytes for requests and unsent replies. At the limit, reading pauses until some is
    /// freed. A single request may exceed it.
    /// </summary>
    public long MaxHeldBytes { get; init; } = NbdProtocol.MaxPayloadBytes;

    /// <summary>Longest read or write in bytes that gets pool memory at once, as advertised.</summary>
    public int MaxPayloadBytes { get; init; } = NbdProtocol.MaxPayloadBytes;

    /// <summary>
    /// Longest time in nanoseconds that a client may stall while it sends a request or reads replies.
    /// </summary>
    public long StallLimitNs { get; init; } = 60_000_000_000;

    /// <summary>Longest time in nanoseconds without a request; 0 for no limit.</summary>
    public long IdleLimitNs { get; init; }
}

/// <summary>
/// The transmission phase of one connection. Requests are read in order, run concurrently on the target and
/// are answered as they complete. Uses no sockets or clock, runs on the loop's thread and does not allocate
/// per request. Accepted requests are executed and answered while the client is there, except that a
/// stopping connection gets no error replies.
/// </summary>
internal sealed partial class NbdTransmission : IClientCompletion, IPayloadOwner, IPayloadWaiter,
    INbdTicketOwner
{
    /// <summary>
    /// Maximum bytes of started but unsent reads if the target copies them from host memory: this much stays
    /// in the CPU caches until it is sent. A single read may be longer.
    /// </summary>
    private const int CachedReadBytes = 1 << 20;

    private readonly NbdTransmissionOptions _options;
    private readonly NbdExport _export;
    private readonly NbdRequestRules _rules;
    private readonly bool _tellsAllocation;
    private readonly NbdBitmap? _bitmap;
    private readonly PayloadPool _pool;
    private readonly NbdZeros _zeros;
    private readonly int _blockBytes;
    private readonly PipeReader _input;
    private readonly PipeWriter _output;
    private readonly IPayloadOutput? _payloads;
    private readonly IPayloadInput? _longPayload;
    private readonly Signal _goesOn = new();
    private readonly Signal _mustSend = new();
    private long _readBytes;
    private bool _isStopping;
    private bool _isBroken;
    private bool _isAbandoned;
    private bool _hasDisconnected;
    private bool _isEnding;
    private bool _isFlushing;
    private bool _hasUnflushed;
    private long _now;
    private long _progressAt;

    /// <summary>Nothing happens before <see cref="RunAsync"/>.</summary>
    /// <param name="pipes">
    /// The connection, whose continuations run on the loop's thread. The caller keeps ownership and closes it
    /// only after the transmission has ended.
    /// </param>
    public NbdTransmission(
        IDuplexPipe pipes, in NbdAgreement agreement, NbdTransmissionOptions options, PayloadPool pool)
    {
        _options = options;
        _export = agreement.Export;
        _pool = pool;
        _zeros = new NbdZeros(pool);
        _blockBytes = _export.Limits.LogicalBlockBytes;
        _input = pipes.Input;
        _output = pipes.Output;
        _payloads = _output as IPayloadOutput;
        _longPayload = _input as IPayloadInput;
        _rules = new NbdRequestRules(
            agreement.Style, agreement.HasBlockSize ? _blockBytes : 1, NbdProtocol.MaxRequestBytes,
            _export.IsReadOnly, _export.CanTrim, agreement.HasContext || agreement.HasBitmap);
        _tellsAllocation = agreement.HasContext;
        _bitmap = agreement.HasBitmap ? _export.Bitmap : null;
        _tickets = new NbdTicket?[options.MaxRequests];
        _operations = new SlotTable<Operation>(options.MaxRequests, "requests of an NBD client");

        // Each request has one part, plus one for each additional block of its memory.
        long mostBytes = Math.Max(options.MaxHeldBytes, options.MaxPayloadBytes);
        int blocks = (int)(mostBytes / PayloadPool.MaxBlockBytes);
        _parts = new SlotTable<Part>(options.MaxRequests + blocks + 1, "payload blocks of an NBD client");
    }

    /// <summary>Why the transmission failed; null after a normal disconnect or a stop.</summary>
    public string? Complaint { get; private set; }

    /// <summary>Requests accepted and not yet answered.</summary>
    public int InFlightCount => _operations.RentedCount;

    /// <summary>Bytes of memory for payload.</summary>
    public long HeldBytes { get; private set; }

    /// <summary>Requests answered.</summary>
    public long AnsweredCount { get; private set; }

    /// <summary>
    /// Serves until the client disconnects or the server stops. Completes when every accepted request is
    /// answered and the replies are flushed.
    /// </summary>
    public async Task RunAsync()
    {
        Task sending = SendAsync();
        try
        {
            await ReceiveAsync().ConfigureAwait(false);
        }
        catch (Exception failure) when (IsBreak(failure))
        {
            Break(failure);
        }

        End();
        while (InFlightCount > 0)
        {
            await _goesOn.WaitAsync().ConfigureAwait(false);
        }

        _isEnding = true;
        _mustSend.Set();
        await sending.ConfigureAwait(false);
    }

    /// <summary>
    /// Server shutdown: accepts no more requests, finishes and answers those in flight, then ends.
    /// </summary>
    public void Stop()
    {
        _isStopping = true;
        LeaveIfStopping();
    }

    /// <summary>The client has gone: drops what has not begun. Not from within a completion.</summary>
    public void Abandon()
    {
        _isAbandoned = true;
        Stop();
        _export.Requests.DropAbandoned();
    }

    // The protocol wants the requests before NBD_CMD_DISC carried out, even if the client does not wait.
    bool IClientCompletion.IsAbandoned(ulong token) => (_isAbandoned || _isBroken) &&
        _operations.TryFind(token, out int slot) &&
        (!_hasDisconnected || _operations[slot].Request.Command == NbdCommand.Read);

    /// <summary>Checks the time limits; call about once a second.</summary>
    /// <param name="nowNs">The clock, in nanoseconds.</param>
    /// <returns>Why the connection is to be aborted; null while all is well.</returns>
    public string? OnTick(long nowNs)
    {
        _progressAt = _now == 0 ? nowNs : _progressAt;
        _now = nowNs;
        long quietNs = nowNs - _progressAt;
        if (IsClientsTurn)
        {
            return quietNs > _options.StallLimitNs
                ? "the client stalled while sending a request or reading replies" : null;
        }

        bool isIdle = InFlightCount == 0 && _oversize is null && _options.IdleLimitNs > 0 &&
            quietNs > _options.IdleLimitNs;
        return isIdle ? "the client was idle for too long" : null;
    }

    private static bool IsBreak(Exception failure) => failure is IOException or ConnectionAbortedException;

    // Whether progress depends on the client sending or reading.
    private bool IsClientsTurn => _isFlushing || _unsentPayloads > 0 || IsInRequest;

    private void MadeProgress() => _progressAt = _now;

    // Not in the middle of a request, whose rest is still to come. Called from outside the reader's wait:
    // when a request completes, or by the server.
    private void LeaveIfStopping()
    {
        if (_isStopping && _stage == Stage.Head)
        {
            _input.CancelPendingRead();
        }
    }

    private void Break(Exception failure)
    {
        _isBroken = true;
        Complaint ??= failure.Message;
    }

    // Flushes as soon as there is output and the transport accepts it.
    private async Task SendAsync()
    {
        while (!_isEnding || _hasUnflushed)
        {
            if (!_hasUnflushed)
            {
                await _mustSend.WaitAsync().ConfigureAwait(false);
                continue;
            }

            _hasUnflushed = false;
            _isFlushing = true;
            if (_isBroken || !await TryFlushAsync().ConfigureAwait(false))
            {
                _isFlushing = false;
                GoOn(); // The reader may be waiting for this flush.
                return;
            }

            _isFlushing = false;
            MadeProgress();
            GoOn();
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<bool> TryFlushAsync()
    {
        try
        {
            _ = await _output.FlushAsync().ConfigureAwait(false);
            return true;
        }
        catch (Exception failure) when (IsBreak(failure))
        {
            Break(failure);
            return false;
        }
    }

    private void Flush()
    {
        _hasUnflushed = true;
        if (!_isFlushing)
        {
            _mustSend.Set();
        }
    }

    // A resource was freed: wakes the reader, or the shutdown, which may be waiting for it.
    private void GoOn()
    {
        if (_stage == Stage.Memory && !_isInLine)
        {
            TakeMemory();
        }

        if (_stage == Stage.Ended || !MustWait)
        {
            _goesOn.Set();
        }
    }
}
