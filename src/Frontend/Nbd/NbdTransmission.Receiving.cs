using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Ublk.Uring;

namespace Ublk.Frontend.Nbd;

/// <content>
/// Receives request headers and write payloads. A payload is received into the memory that it is written
/// from. Reading pauses while there is no request slot, no memory or no space for replies.
/// </content>
internal sealed partial class NbdTransmission
{
    // Below this size, a copy costs less than two separate receives instead of one multishot receive.
    private const int LongPayloadBytes = 128 << 10;

    private const string CutShort = "the connection ends in the middle of a request";

    private Stage _stage;
    private NbdRequest _refused;
    private NbdOutcome _refusal;
    private ulong _skipBytes;
    private int _current;
    private int _fillingPart;
    private IoBuffer _unfilled;
    private bool _hasPartOfHead;
    private bool _isInLine;

    private enum Stage : byte
    {
        /// <summary>The next bytes are a header.</summary>
        Head,
        /// <summary>The current request waits for memory.</summary>
        Memory,
        /// <summary>The next bytes are the current request's payload.</summary>
        Payload,
        /// <summary>
        /// The next bytes are payload of a request that was refused; its reply follows then.
        /// </summary>
        Skip,
        /// <summary>A request that is too long for the pool waits or is served.</summary>
        Oversize,
        /// <summary>The next bytes are the payload of such a request.</summary>
        OversizePayload,
        /// <summary>Nothing more is read.</summary>
        Ended,
    }

    bool IPayloadWaiter.TryContinue()
    {
        if (_stage != Stage.Memory)
        {
            _isInLine = false; // The connection has ended meanwhile.
            return true;
        }

        // Only the first waiter in the queue keeps a partial allocation, so it eventually gets all that it
        // needs.
        if (!TryRentAll(_current))
        {
            return false;
        }

        _isInLine = false;
        UseMemory();
        if (!MustWait)
        {
            _goesOn.Set();
        }

        return true;
    }

    private bool IsInRequest =>
        _hasPartOfHead || _stage is Stage.Payload or Stage.Skip or Stage.OversizePayload;

    private bool MustWait => _isFlushing || _stage == Stage.Memory ||
        (_stage == Stage.Head && InFlightCount == _operations.Capacity);

    private async Task ReceiveAsync()
    {
        while (_stage != Stage.Ended)
        {
            ReadResult read = await _input.ReadAsync().ConfigureAwait(false);
            MadeProgress();
            ReadOnlySequence<byte> left = read.Buffer;
            ParseInput(ref left);
            if (_oversize is { } oversize)
            {
                _input.AdvanceTo(left.Start);
                await ServeOversizeAsync(oversize).ConfigureAwait(false);
                continue;
            }

            if (!read.IsCompleted && IsLongPayloadNext(left))
            {
                await ReceiveLongPayloadAsync().ConfigureAwait(false);
                continue;
            }

            bool mustWait = MustWait;
            _input.AdvanceTo(left.Start, mustWait ? left.Start : read.Buffer.End);
            if (_stage == Stage.Ended)
            {
                return;
            }

            if (read.IsCompleted && !mustWait)
            {
                Complaint ??= IsInRequest ? CutShort : null;
                return;
            }

            _goesOn.Clear();
            if (mustWait)
            {
                await _goesOn.WaitAsync().ConfigureAwait(false);
            }
        }
    }

    private void ParseInput(scoped ref ReadOnlySequence<byte> left)
    {
        bool goesOn = true;
        while (goesOn)
        {
            goesOn = _stage switch
            {
                Stage.Head => TryTakeHead(ref left),
                Stage.Payload => TryTakePayload(ref left),
                Stage.Skip => TrySkip(ref left),
                _ => false,
            };
        }

        _hasPartOfHead = _stage == Stage.Head && !left.IsEmpty &&
            left.Length < NbdRequest.HeadBytes(_rules.Style);
        if (_stage == Stage.Ended)
        {
            left = left.Slice(left.End);
        }
    }

    private bool TryTakeHead(scoped ref ReadOnlySequence<byte> left)
    {
        // An error would reach the client's filesystem. Clients such as the kernel and QEMU resend unanswered
        // requests when they reconnect.
        if (_isStopping)
        {
            _stage = Stage.Ended;
            return false;
        }

        int length = NbdRequest.HeadBytes(_rules.Style);
        if (left.Length < length || InFlightCount == _operations.Capacity || _isFlushing)
        {
            return false;
        }

        Span<byte> head = stackalloc byte[NbdRequest.ExtendedBytes];
        left.Slice(0, length).CopyTo(head);
        if (!NbdRequest.TryParse(head, _rules.Style, out NbdRequest request))
        {
            Refuse("a request does not begin with its magic number");
            return false;
        }

        left = left.Slice(length);
        if (request.Command == NbdCommand.Disconnect)
        {
            _hasDisconnected = true;
            _stage = Stage.Ended;
            return false;
        }

        Begin(request);
        return true;
    }

    private void Begin(in NbdRequest request)
    {
        ulong payloadBytes = request.PayloadBytes(_rules.Style);
        if (payloadBytes > NbdProtocol.MaxRequestBytes)
        {
            Refuse($"a request has {payloadBytes} bytes of payload");
            return;
        }

        NbdOutcome outcome = Check(request);
        bool isValid = outcome == NbdOutcome.Done;
        if (isValid && request.IsTransfer && request.LengthBytes > (ulong)_options.MaxPayloadBytes)
        {
            _oversize = new Oversize(this, request);
            _stage = Stage.Oversize;
        }
        else if (isValid && (request.LengthBytes > 0 || request.Command == NbdCommand.Flush))
        {
            Accept(request);
        }
        else if (payloadBytes == 0)
        {
            Answer(request, outcome);
        }
        else
        {
            _refused = request;
            _refusal = outcome;
            _skipBytes = payloadBytes;
            _stage = Stage.Skip;
        }
    }

    // Beyond the known end: the target may have grown since. Only its whole blocks can be used.
    private NbdOutcome Check(in NbdRequest request)
    {
        NbdOutcome outcome = _rules.Check(request, _export.Target.SizeBytes & -_blockBytes);
        return outcome is NbdOutcome.BeyondEnd or NbdOutcome.WriteBeyondEnd
            ? _rules.Check(request, _export.Target.RefreshSize() & -_blockBytes) : outcome;
    }

    private void Accept(in NbdRequest request)
    {
        ref Operation operation = ref _operations.Rent(out int slot);
        operation.Request = request;
        operation.FirstPart = NoPart;
        operation.IsPiece = _oversize is not null;
        operation.BeforeBytes = (int)((long)request.OffsetBytes & (_blockBytes - 1));
        operation.AfterBytes = (int)(-(long)(request.OffsetBytes + request.LengthBytes) & (_blockBytes - 1));
        if (request.IsTransfer || request.Command == NbdCommand.WriteZeroes)
        {
            _current = slot;
            _stage = Stage.Memory;
            TakeMemory();
        }
        else
        {
            Serve(slot);
        }
    }

    private void TakeMemory()
    {
        NbdRequest request = _operations[_current].Request;
        int length = _operations[_current].MemoryBytes;
        bool isTooMuch = HeldBytes > 0 && HeldBytes + length > _options.MaxHeldBytes;
        bool isTooFar = request.Command == NbdCommand.Read && _readBytes > 0 &&
            _readBytes + length > CachedReadBytes &&
            _export.Target.IsCached((long)request.OffsetBytes, (long)request.LengthBytes);
        if (isTooMuch || isTooFar)
        {
            return; // Wait until this connection frees some of its memory.
        }

        if (TryRentAll(_current))
        {
            UseMemory();
            return;
        }

        _isInLine = true;
        ReturnParts(_current);
        _pool.Wait(this);
        _pool.LookAgain(); // No other memory may ever be freed, so retry now.
    }

    private void UseMemory()
    {
        if (_operations[_current].IsPiece)
        {
            StartPiece(_current);
        }
        else if (_operations[_current].Request.Command == NbdCommand.Write)
        {
            _fillingPart = _operations[_current].FirstPart;
            _unfilled = PayloadOf(_operations[_current], _fillingPart);
            _stage = Stage.Payload;
        }
        else
        {
            _stage = Stage.Head;
            Serve(_current);
        }
    }

    private bool TryTakePayload(scoped ref ReadOnlySequence<byte> left)
    {
        int count = (int)Math.Min(left.Length, _unfilled.LengthBytes);
        left.Slice(0, count).CopyTo(_unfilled.Span);
        left = left.Slice(count);
        Filled(count);
        return _stage != Stage.Payload || !left.IsEmpty;
    }

    // A write starts only after its whole payload has arrived, so a truncated write changes nothing.
    private void Filled(int bytes)
    {
        _unfilled = _unfilled.Slice(bytes, _unfilled.LengthBytes - bytes);
        if (_unfilled.LengthBytes > 0)
        {
            return;
        }

        _fillingPart = _parts[_fillingPart].Next;
        if (_fillingPart != NoPart)
        {
            _unfilled = PayloadOf(_operations[_current], _fillingPart);
        }
        else
        {
            _stage = Stage.Head;
            Serve(_current);
        }
    }

    private bool IsLongPayloadNext(in ReadOnlySequence<byte> left) =>
        _longPayload is not null && _stage == Stage.Payload && left.IsEmpty &&
        _unfilled.LengthBytes >= LongPayloadBytes;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReceiveLongPayloadAsync()
    {
        IoBuffer rest = _unfilled;
        if (await _longPayload!.ReceiveAsync(rest).ConfigureAwait(false))
        {
            MadeProgress();
            Filled(rest.LengthBytes);
        }
    }

    private bool TrySkip(scoped ref ReadOnlySequence<byte> left)
    {
        long count = (long)Math.Min((ulong)left.Length, _skipBytes);
        left = left.Slice(count);
        _skipBytes -= (ulong)count;
        if (_skipBytes > 0)
        {
            return false;
        }

        _stage = Stage.Head;
        Answer(_refused, _refusal);
        return true;
    }

    private void Refuse(string complaint)
    {
        Complaint ??= complaint;
        _stage = Stage.Ended;
    }

    // A write with an incomplete payload was never started.
    private void End()
    {
        bool isCutShort = _stage == Stage.Payload;
        _stage = Stage.Ended;
        if (isCutShort)
        {
            ReturnParts(_current);
            _operations.Return(_current);
        }
    }
}
