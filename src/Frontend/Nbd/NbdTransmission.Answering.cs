using System.Buffers;
using Ublk.Uring;

namespace Ublk.Frontend.Nbd;

/// <content>Replies. Read data is sent without a copy if the transport supports that.</content>
internal sealed partial class NbdTransmission
{
    private int _unsentPayloads;

    /// <inheritdoc/>
    void Wire.Transport.IPayloadOwner.OnPayloadSent(in IoBuffer payload)
    {
        _unsentPayloads--;
        MadeProgress();
        ReturnMemory(payload, isOfRead: true);
        GoOn();
    }

    // The only place where an accepted request completes.
    private void Finish(int slot)
    {
        Operation operation = _operations[slot];
        bool hasRead = operation.Request.Command == NbdCommand.Read && operation.Outcome == NbdOutcome.Done;
        if (hasRead && !_isBroken && !IsHole(operation))
        {
            _operations.Return(slot);
            AnswerData(operation.Request, operation.FirstPart);
        }
        else
        {
            ReturnParts(slot);
            _operations.Return(slot);

            // A client that reconnects finds the volume's new server; an error would reach its filesystem.
            _isStopping |= operation.Outcome == NbdOutcome.TargetGone;
            if (operation.Outcome == NbdOutcome.Done || !_isStopping)
            {
                Answer(operation.Request, operation.Outcome);
            }
        }

        LeaveIfStopping();
        GoOn();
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

    private void AnswerData(in NbdRequest request, int part)
    {
        AnsweredCount++;
        Span<byte> room = _output.GetSpan(NbdReplyWriter.MaxHeadBytes);
        _output.Advance(NbdReplyWriter.Data(room, _rules.Style, request));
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

    private void AnswerExtents(in NbdRequest request, ReadOnlySpan<NbdExtent> extents)
    {
        AnsweredCount++;
        Span<byte> room = _output.GetSpan(NbdReplyWriter.ExtentsBytes(_rules.Style, extents.Length));
        _output.Advance(NbdReplyWriter.Extents(
            room, _rules.Style, request, NbdNegotiation.AllocationContextId, extents));
        Flush();
    }
}
