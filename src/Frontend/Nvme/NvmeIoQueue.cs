using Ublk.Frontend.Targets;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Ublk.Wire.Transport;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Ublk.Frontend.Nvme;

/// <summary>
/// Carries out the commands of an I/O queue, without allocating. It never stops reading, because the data
/// that it waits for comes behind later commands: it asks for data only with memory in hand, and keeps inline
/// data aside while the pool is empty. A write begins only when all of its data has arrived.
/// </summary>
internal sealed class NvmeIoQueue(NvmeSession session, VolumeController controller)
    : IClientCompletion, IPayloadOwner, IPayloadWaiter
{
    private readonly List<NvmeRequest> _all = [];
    private readonly Stack<NvmeRequest> _free = new();
    private readonly Queue<NvmeRequest> _withoutBuffer = new();

    // Set by the first command that is admitted. The session ends before the subsystem gets another.
    private NvmeWriter? _writer;
    private NvmeRequest? _receiving;
    private int _receivingOffset;
    private int _bufferCount;
    private bool _isInLine;

    /// <summary>The reads that the target has.</summary>
    public int ReadCount { get; private set; }

    /// <summary>The other requests that the target has.</summary>
    public int ChangeCount { get; private set; }

    public bool IsIdle => ReadCount + ChangeCount + _bufferCount == 0;

    public bool AwaitsData => _all.Exists(static request => request.AwaitedBytes > 0);

    public void OnCommand(in NvmeCommand command)
    {
        if (!_free.TryPop(out NvmeRequest? request))
        {
            if (_all.Count == NvmeProtocol.QueueDepth)
            {
                throw new PduException(PduError.OutOfSequence, "it has more commands open than it may");
            }

            _all.Add(request = new NvmeRequest(_all.Count));
        }

        (_receiving, _receivingOffset) = (request, 0);
        request.Refusal = !request.Begin(command) ? NvmeStatus.InvalidOpcode
            : controller.Admit(command.Namespace, request.Operation == BlockOperation.Read);
        if (request.Refusal == NvmeStatus.Success)
        {
            _writer = controller.Subsystem.Writer!;
            request.Refusal = request.Check(_writer.Target);
        }

        if (request is { Refusal: NvmeStatus.Success, NeedsBuffer: true } && command.IsInline)
        {
            _ = TryRent(request);
        }
    }

    public void OnDataHeader(ReadOnlySpan<byte> header, int dataBytes)
    {
        int tag = ReadUInt16LittleEndian(header[10..]), offset = ReadInt32LittleEndian(header[12..]);
        NvmeRequest? request = tag < _all.Count ? _all[tag] : null;
        if (request is null || request.Command.Id != ReadUInt16LittleEndian(header[8..]) || dataBytes == 0 ||
            dataBytes != ReadInt32LittleEndian(header[16..]) || dataBytes > request.AwaitedBytes ||
            offset != request.DataBytes - request.AwaitedBytes)
        {
            throw new PduException(PduError.DataOutOfRange, "it has sent data that was not asked for");
        }

        (_receiving, _receivingOffset) = (request, offset);
        request.AwaitedBytes -= dataBytes;
    }

    public void OnData(int offset, ReadOnlySpan<byte> piece)
    {
        if (_receiving is { Refusal: NvmeStatus.Success } request)
        {
            Span<byte> room = request.NeedsBuffer ? request.Spill : request.Buffer.Span;
            piece.CopyTo(room[(_receivingOffset + offset)..]);
        }
    }

    public void OnEnd()
    {
        NvmeRequest request = _receiving!;
        if (request.Refusal != NvmeStatus.Success)
        {
            Finish(request, request.Refusal);
        }
        else if (request.NeedsBuffer)
        {
            RentOrWait(request);
        }
        else if (request.AwaitedBytes == 0)
        {
            Start(request);
        }
    }

    /// <summary>Drops what has not begun, after the session has ended.</summary>
    public void Release()
    {
        _withoutBuffer.Clear();
        foreach (NvmeRequest request in _all)
        {
            if (!request.IsSubmitted)
            {
                Return(TakeBuffer(request));
            }
        }

        _writer?.Pool.LookAgain();
        (_writer?.Target as LimitedTarget)?.DropAbandoned();
    }

    bool IClientCompletion.IsAbandoned(ulong token) => session.IsEnded;

    void IPayloadOwner.OnPayloadSent(in IoBuffer payload) => Return(payload);

    bool IPayloadWaiter.TryContinue()
    {
        while (!session.IsEnded && _withoutBuffer.TryPeek(out NvmeRequest? request))
        {
            if (!TryRent(request))
            {
                return false;
            }

            UseBuffer(_withoutBuffer.Dequeue());
        }

        _isInLine = false;
        return true;
    }

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status)
    {
        NvmeRequest request = _all[(int)token];
        SetSubmitted(request, false);

        // An error would reach the host's filesystem. Without an answer, the host turns to the next writer.
        if (status == BlockStatus.Gone)
        {
            session.End(complaint: null);
        }

        if (session.IsEnded)
        {
            Return(TakeBuffer(request));
        }
        else if (status != BlockStatus.Ok || request.Operation != BlockOperation.Discard)
        {
            Finish(request, NvmeRequest.StatusOf(status));
        }
        else
        {
            SubmitNext(request);
        }
    }

    private static IoBuffer TakeBuffer(NvmeRequest request)
    {
        (IoBuffer buffer, request.Buffer) = (request.Buffer, default);
        return buffer;
    }

    private bool TryRent(NvmeRequest request)
    {
        if (!_writer!.Pool.TryRent(request.DataBytes, out IoBuffer buffer))
        {
            return false;
        }

        request.Buffer = buffer;
        _bufferCount++;
        return true;
    }

    private void RentOrWait(NvmeRequest request)
    {
        if (TryRent(request))
        {
            UseBuffer(request);
            return;
        }

        _withoutBuffer.Enqueue(request);
        if (!_isInLine)
        {
            _isInLine = true;
            _writer!.Pool.Wait(this);
        }
    }

    private void UseBuffer(NvmeRequest request)
    {
        if (request.Operation == BlockOperation.Read)
        {
            Start(request);
        }
        else if (request.Command.IsInline)
        {
            request.Spill.AsSpan(0, request.DataBytes).CopyTo(request.Buffer.Span);
            Start(request);
        }
        else
        {
            request.AwaitedBytes = request.DataBytes;
            session.Output.RequestData(request.Command.Id, request.Tag, request.DataBytes);
        }
    }

    private void Start(NvmeRequest request)
    {
        if (request.Operation == BlockOperation.Discard &&
            request.CheckRanges(_writer!.Target) is not NvmeStatus.Success and var refusal)
        {
            Finish(request, refusal);
        }
        else
        {
            SubmitNext(request);
        }
    }

    private void SubmitNext(NvmeRequest request)
    {
        IBlockTarget target = _writer!.Target;
        if (request.TryNext(target.Limits.LogicalBlockBytes, out BlockRequest next))
        {
            SetSubmitted(request, true);
            target.Submit(next, this);
        }
        else
        {
            Finish(request, NvmeStatus.Success);
        }
    }

    private void SetSubmitted(NvmeRequest request, bool isSubmitted)
    {
        request.IsSubmitted = isSubmitted;
        if (request.Operation == BlockOperation.Read)
        {
            ReadCount += isSubmitted ? 1 : -1;
        }
        else
        {
            ChangeCount += isSubmitted ? 1 : -1;
        }
    }

    private void Finish(NvmeRequest request, NvmeStatus status)
    {
        IoBuffer buffer = TakeBuffer(request);
        _free.Push(request);
        if (status == NvmeStatus.Success && request.Operation == BlockOperation.Read)
        {
            session.Output.Respond(request.Command.Id, buffer, this);
        }
        else
        {
            session.Output.Respond(request.Command.Id, status);
            Return(buffer);
        }
    }

    private void Return(in IoBuffer buffer)
    {
        if (buffer.LengthBytes > 0)
        {
            _bufferCount--;
            _writer!.Pool.Return(buffer);
        }

        if (session.IsEnded)
        {
            controller.Subsystem.Update();
        }
    }
}
