using System.Buffers;
using Ublk.Uring;
using Ublk.Wire.Transport;

namespace Ublk.Frontend.Nbd;

/// <content>Replies. Read data is sent without a copy if the transport supports that.</content>
internal sealed partial class NbdTransmission
{
    private int _unsentPayloads;

    /// <summary>Whether the target has failed a request.</summary>
    public bool HasTargetFailed { get; private set; }

    /// <summary>Whether the client was disconnected because the target has shut down.</summary>
    public bool IsTargetGone { get; private set; }

    void IPayloadOwner.OnPayloadSent(in IoBuffer payload)
    {
        _unsentPayloads--;
        MadeProgress();
        ReturnMemory(payload, isOfRead: true);
        GoOn();
    }

    // The only place where an accepted request completes.
    private void Finish(int slot)
    {
        _export.Order.Leave(_tickets[slot]!);
        Operation operation = _operations[slot];
        if (operation.IsPiece)
        {
            FinishPiece(slot);
            return;
        }

        bool hasRead = operation.Request.Command == NbdCommand.Read && operation.Outcome == NbdOutcome.Done;
        if (hasRead && operation.HasEdges)
        {
            CutEdges(operation);
        }

        if (hasRead && !_isBroken && !IsHole(operation))
        {
            _operations.Return(slot);
            AnswerData(operation.Request, operation.FirstPart);
        }
        else
        {
            ReturnParts(slot);
            _operations.Return(slot);
            AnswerOrLeave(operation.Request, operation.Outcome);
        }

        LeaveIfStopping();
        GoOn();
    }

    // A client that reconnects finds the volume's new server; an error would reach its filesystem.
    private void AnswerOrLeave(in NbdRequest request, NbdOutcome outcome)
    {
        IsTargetGone |= outcome == NbdOutcome.TargetGone;
        HasTargetFailed |= outcome == NbdOutcome.IoError;
        _isStopping |= IsTargetGone;
        if (outcome == NbdOutcome.Done || !_isStopping)
        {
            Answer(request, outcome);
        }
    }

    // Scans the bytes instead of asking the filesystem: this works for every target, and real data usually
    // ends the scan at once. A client that forbids fragments expects a data chunk, as other servers send.
    private bool IsHole(in Operation read)
    {
        bool isHole = _rules.Style != NbdReplyStyle.Simple && !read.Request.Has(NbdCommandFlags.DontFragment);
        for (int part = read.FirstPart; isHole && part != NoPart; part = _parts[part].Next)
        {
            isHole = !_parts[part].Memory.Span.ContainsAnyExcept((byte)0);
        }

        return isHole;
    }

    // A reply without payload.
    private void Answer(in NbdRequest request, NbdOutcome outcome)
    {
        AnsweredCount++;
        if (_isBroken)
        {
            return;
        }

        Span<byte> room = _output.GetSpan(NbdReplyWriter.MaxHeadBytes);
        _output.Advance((outcome, request.Command) switch
        {
            (NbdOutcome.Done, NbdCommand.Read) when request.LengthBytes > 0 =>
                NbdReplyWriter.Hole(room, _rules.Style, request),
            (NbdOutcome.Done, _) => NbdReplyWriter.Done(room, _rules.Style, request),
            _ => NbdReplyWriter.Error(
                room, _rules.Style, request, NbdOutcomes.ErrorOf(outcome), NbdOutcomes.TextOf(outcome)),
        });
        Flush();
    }

    private void BeginData(in NbdRequest request)
    {
        AnsweredCount++;
        Span<byte> room = _output.GetSpan(NbdReplyWriter.MaxHeadBytes);
        _output.Advance(NbdReplyWriter.Data(room, _rules.Style, request));
    }

    private void AnswerData(in NbdRequest request, int part)
    {
        BeginData(request);
        while (part != NoPart)
        {
            Part sent = _parts[part];
            _parts.Return(part);
            part = sent.Next;
            Send(sent.Memory);
        }

        Flush();
    }

    private void Send(in IoBuffer memory)
    {
        if (_payloads is not null)
        {
            _unsentPayloads++;
            _payloads.Append(memory, this);
            return;
        }

        _output.Write(memory.Span);
        ReturnMemory(memory, isOfRead: true);
    }

    private void AddExtents(in NbdRequest request, uint context, ReadOnlySpan<NbdExtent> extents, bool isLast)
    {
        Span<byte> room = _output.GetSpan(NbdReplyWriter.ExtentsBytes(_rules.Style, extents.Length));
        _output.Advance(NbdReplyWriter.Extents(room, _rules.Style, request, context, extents, isLast));
    }
}
