using System.Buffers;
using System.IO.Pipelines;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Sessions;
using Ublk.Wire.Transport;

namespace Ublk.Frontend.Nbd;

/// <content>
/// Reads and writes that are longer than the pool allows. The payload is kept in a temporary mapping, and
/// passes through the pool in pieces, which are ordinary requests without a reply. So a truncated write still
/// changes nothing, and a failed read still gets an error. The connection reads no other request meanwhile.
/// </content>
internal sealed partial class NbdTransmission
{
    // Short enough that copying a piece does not hold up the loop.
    private const int PieceBytes = 4 << 20;

    private Oversize? _oversize;

    private async Task ServeOversizeAsync(Oversize oversize)
    {
        NbdRequest request = oversize.Request;
        var ticket = new NbdTicket(oversize, 0);
        var everything = new NbdRange(0, long.MaxValue, Changes: true, IsExclusive: true);
        if (!_export.OversizeOrder.Enter(ticket, everything))
        {
            await oversize.GoesOn.WaitAsync().ConfigureAwait(false);
            MadeProgress();
        }

        try
        {
            using MemoryMapping mapping = MemoryMapping.Allocate((long)request.LengthBytes);
            IoBuffer payload = mapping.Slice(0, (int)request.LengthBytes);
            bool isWrite = request.Command == NbdCommand.Write;
            if (isWrite && !await TryReceiveOversizeAsync(payload).ConfigureAwait(false))
            {
                Refuse(CutShort);
                return;
            }

            await ServePiecesAsync(oversize, payload).ConfigureAwait(false);
            if (isWrite || oversize.Outcome != NbdOutcome.Done || _isBroken)
            {
                AnswerOrLeave(request, oversize.Outcome);
            }
            else
            {
                await SendOversizeAsync(oversize, payload).ConfigureAwait(false);
            }

            _stage = _isStopping ? Stage.Ended : Stage.Head;
        }
        finally
        {
            _oversize = null;
            _export.OversizeOrder.Leave(ticket);
        }
    }

    private async Task<bool> TryReceiveOversizeAsync(IoBuffer rest)
    {
        _stage = Stage.OversizePayload;
        for (bool isOpen = true; isOpen && rest.LengthBytes > 0;)
        {
            ReadResult read = await _input.ReadAsync().ConfigureAwait(false);
            MadeProgress();
            int count = (int)Math.Min(read.Buffer.Length, rest.LengthBytes);
            read.Buffer.Slice(0, count).CopyTo(rest.Span);
            _input.AdvanceTo(read.Buffer.GetPosition(count));
            rest = rest.Slice(count, rest.LengthBytes - count);
            isOpen = !read.IsCompleted;
        }

        return rest.LengthBytes == 0;
    }

    // Pieces meet at block boundaries, so only the first and the last can have an edge.
    private async Task ServePiecesAsync(Oversize oversize, IoBuffer payload)
    {
        int most = Math.Min(PieceBytes, _options.MaxPayloadBytes);
        for (int done = 0; done < payload.LengthBytes && oversize.Outcome == NbdOutcome.Done;)
        {
            ulong at = oversize.Request.OffsetBytes + (ulong)done;
            int length = Math.Min(payload.LengthBytes - done, most - (int)(at % (ulong)most));
            oversize.Piece = payload.Slice(done, length);
            Accept(oversize.Request with { OffsetBytes = at, LengthBytes = (ulong)length });
            await oversize.GoesOn.WaitAsync().ConfigureAwait(false);
            MadeProgress();
            done += length;
        }
    }

    private void StartPiece(int slot)
    {
        _stage = Stage.Oversize;
        if (_operations[slot].Request.Command == NbdCommand.Write)
        {
            CopyPiece(_operations[slot]);
        }

        Serve(slot);
    }

    private void FinishPiece(int slot)
    {
        _oversize!.Outcome = _operations[slot].Outcome;
        if (_operations[slot].Request.Command == NbdCommand.Read)
        {
            CopyPiece(_operations[slot]);
        }

        ReturnParts(slot);
        _operations.Return(slot);
        _oversize.GoesOn.Set();
    }

    private void CopyPiece(in Operation piece)
    {
        bool isWrite = piece.Request.Command == NbdCommand.Write;
        for (int part = piece.FirstPart, at = 0; part != NoPart; part = _parts[part].Next)
        {
            Span<byte> pooled = PayloadOf(piece, part).Span;
            Span<byte> mapped = _oversize!.Piece.Span.Slice(at, pooled.Length);
            (isWrite ? mapped : pooled).CopyTo(isWrite ? pooled : mapped);
            at += pooled.Length;
        }
    }

    private async Task SendOversizeAsync(Oversize oversize, IoBuffer payload)
    {
        BeginData(oversize.Request);
        if (_payloads is null)
        {
            _output.Write(payload.Span);
            Flush();
            return;
        }

        // In parts, so that a slow client is seen to make progress.
        for (int at = 0; at < payload.LengthBytes; at += PayloadPool.MaxBlockBytes)
        {
            oversize.UnsentCount++;
            _unsentPayloads++;
            _payloads.Append(
                payload.Slice(at, Math.Min(PayloadPool.MaxBlockBytes, payload.LengthBytes - at)), oversize);
        }

        Flush();
        while (oversize.UnsentCount > 0)
        {
            await oversize.GoesOn.WaitAsync().ConfigureAwait(false);
        }
    }

    private sealed class Oversize(NbdTransmission owner, NbdRequest request) : INbdTicketOwner, IPayloadOwner
    {
        public NbdRequest Request => request;

        public Signal GoesOn { get; } = new();

        /// <summary>The payload of the current piece, in the mapping.</summary>
        public IoBuffer Piece { get; set; }

        public NbdOutcome Outcome { get; set; }

        public int UnsentCount { get; set; }

        public void OnTurn(int slot) => GoesOn.Set();

        public void OnPayloadSent(in IoBuffer payload)
        {
            owner._unsentPayloads--;
            owner.MadeProgress();
            UnsentCount--;
            GoesOn.Set();
        }
    }
}
