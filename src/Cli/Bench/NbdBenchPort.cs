using System.Buffers.Binary;
using System.Net.Sockets;
using Ublk.Common;
using Ublk.Uring;
using Ublk.Uring.Abi;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;
using static Ublk.Node.Drills.History.NbdClient;

namespace Ublk.Cli.Bench;

/// <summary>
/// An NBD connection with simple replies, on a ring. The drills' client allocates and changes threads for
/// each request, so it would measure itself. The data of reads is dropped. Source: proto.md of the nbd
/// project.
/// </summary>
internal sealed class NbdBenchPort : IBenchPort, IRingCompletion
{
    private const int InputBytes = 256 << 10;
    private const ulong Sent = 0;
    private const ulong Received = 1;

    private readonly RingFile _socket;
    private readonly Loop _loop;
    private readonly RequestEnded _ended;
    private readonly MemoryMapping _memory =
        MemoryMapping.Allocate(InputBytes + (BenchPlan.MaxDepth * RequestBytes));
    private readonly GatherList _sending = new();
    private readonly Queue<IoBuffer> _unsent = new(2 * BenchPlan.MaxDepth);

    // For each slot, the bytes of data that follow its reply; null while it has no request.
    private readonly int?[] _expected = new int?[BenchPlan.MaxDepth];
    private readonly byte[] _reply = new byte[ReplyBytes];
    private readonly LoopTimer _pump;
    private int _replyLength;
    private int _dataLeft;
    private bool _isReceiving;
    private int _loss;

    /// <summary>Creates the port on the loop's thread.</summary>
    /// <param name="socket">From <see cref="NbdHandshake"/>; the caller closes it afterwards.</param>
    public NbdBenchPort(Socket socket, Loop loop, RequestEnded ended)
    {
        SocketMode.MakeBlocking(socket.SafeHandle);
        (_socket, _loop, _ended) = (RingFile.Of(socket.SafeHandle), loop, ended);
        _pump = new LoopTimer(Pump);
        loop.Reserve(2);
    }

    public void Start(
        int slot, BlockOperation operation, long offsetBytes, int lengthBytes, in IoBuffer buffer)
    {
        IoBuffer head = _memory.Slice(InputBytes + (slot * RequestBytes), RequestBytes);
        Command command = operation switch
        {
            BlockOperation.Read => Command.Read, BlockOperation.Write => Command.Write,
            BlockOperation.Flush => Command.Flush, _ => Command.WriteZeroes,
        };
        WriteRequest(head.Span, command, flags: 0, (ulong)slot, offsetBytes, lengthBytes);
        _expected[slot] = operation == BlockOperation.Read ? lengthBytes : 0;
        _unsent.Enqueue(head);
        if (operation == BlockOperation.Write)
        {
            _unsent.Enqueue(buffer);
        }

        PumpSoon();
    }

    public void OnCompletion(ulong token, int result, CompletionFlags flags)
    {
        if (token == Sent)
        {
            _loss = result == _sending.LengthBytes ? _loss : -Errno.ECONNRESET;
            _sending.Clear();
        }
        else
        {
            _isReceiving = false;
            _loss = result > 0 && _loss == 0 && TryParse(_memory.Bytes[..result]) ? 0 : -Errno.ECONNRESET;
        }

        PumpSoon();
    }

    public void Dispose()
    {
        _pump.Cancel();
        _sending.Dispose();
        _memory.Dispose();
    }

    // At the end of the round, so that one send carries all requests that the round has started.
    private void PumpSoon()
    {
        if (!_pump.IsScheduled)
        {
            _loop.Schedule(_pump, TimeSpan.Zero);
        }
    }

    private void Pump()
    {
        if (_loss != 0)
        {
            FailAll();
            return;
        }

        if (_sending.Count == 0 && _unsent.Count > 0)
        {
            while (!_sending.IsFull && _unsent.TryDequeue(out IoBuffer part))
            {
                _sending.Add(part);
            }

            _ = _loop.Submit(Entries.SendMessage(_socket, _sending, Entries.MessageWaitAll), this, Sent);
        }

        if (!_isReceiving && Array.Exists(_expected, static bytes => bytes is not null))
        {
            _isReceiving = true;
            _ = _loop.Submit(Entries.Receive(_socket, _memory.Slice(0, InputBytes), 0), this, Received);
        }
    }

    private void FailAll()
    {
        _unsent.Clear();
        for (int slot = 0; slot < _expected.Length; slot++)
        {
            if (_expected[slot] is not null)
            {
                _expected[slot] = null;
                _ended(slot, _loss);
            }
        }
    }

    // False if the server has sent something that is no reply to a request.
    private bool TryParse(ReadOnlySpan<byte> input)
    {
        while (!input.IsEmpty)
        {
            bool isHead = _replyLength < ReplyBytes;
            int taken = Math.Min(input.Length, isHead ? ReplyBytes - _replyLength : _dataLeft);
            if (isHead)
            {
                input[..taken].CopyTo(_reply.AsSpan(_replyLength));
                _replyLength += taken;
            }

            input = input[taken..];
            if (_replyLength < ReplyBytes)
            {
                break;
            }

            int error = BinaryPrimitives.ReadInt32BigEndian(_reply.AsSpan(4));
            ulong slot = BinaryPrimitives.ReadUInt64BigEndian(_reply.AsSpan(8));
            if (BinaryPrimitives.ReadUInt32BigEndian(_reply) != ReplyMagic || slot >= BenchPlan.MaxDepth ||
                _expected[slot] is not { } dataBytes)
            {
                return false;
            }

            if (isHead)
            {
                _dataLeft = error == 0 ? dataBytes : 0;
            }
            else
            {
                _dataLeft -= taken;
            }

            if (_dataLeft == 0)
            {
                _replyLength = 0;
                _expected[slot] = null;
                _ended((int)slot, -error); // NBD's error numbers are those of Linux.
            }
        }

        return true;
    }
}
