using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Ublk.Common;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Ublk.Node.Drills.History;

/// <summary>A command of an NVMe host. What it sends must fit into the command's PDU.</summary>
/// <param name="Namespace">For a fabrics command, its kind.</param>
/// <param name="Argument">Its dwords 10 and 11.</param>
internal sealed record NvmeCall(byte Opcode, uint Namespace, ulong Argument = 0, uint Dword12 = 0)
{
    public const byte Fabrics = 0x7f;

    public ReadOnlyMemory<byte> Data { get; init; }

    public Memory<byte> Into { get; init; }

    public static NvmeCall Connect(string subsystem, string host, ushort? controller, uint keepAliveMs)
    {
        const ulong Depth = 127ul << 32, IoQueue = 1 << 16;
        byte[] data = new byte[1024];
        WriteUInt16LittleEndian(data.AsSpan(16), controller ?? ushort.MaxValue);
        _ = Encoding.ASCII.GetBytes(subsystem, data.AsSpan(256));
        _ = Encoding.ASCII.GetBytes(host, data.AsSpan(512));
        return new(Fabrics, 1, Depth | (controller is null ? 0 : IoQueue), keepAliveMs) { Data = data };
    }

    public byte[] Encode(ushort id)
    {
        const byte Command = 4, HeaderBytes = 72, UsesDescriptors = 0x40, Inline = 0x01, Separate = 0x5a;
        byte[] pdu = new byte[HeaderBytes + Data.Length];
        (pdu[0], pdu[2], pdu[3]) = (Command, HeaderBytes, Data.IsEmpty ? default : HeaderBytes);
        WriteInt32LittleEndian(pdu.AsSpan(4), pdu.Length);
        Span<byte> entry = pdu.AsSpan(8);
        (entry[0], entry[1], entry[39]) = (Opcode, UsesDescriptors, Data.IsEmpty ? Separate : Inline);
        WriteUInt16LittleEndian(entry[2..], id);
        WriteUInt32LittleEndian(entry[4..], Namespace);
        WriteInt32LittleEndian(entry[32..], Data.Length + Into.Length);
        WriteUInt64LittleEndian(entry[40..], Argument);
        WriteUInt32LittleEndian(entry[48..], Dword12);
        Data.CopyTo(pdu.AsMemory(HeaderBytes));
        return pdu;
    }
}

/// <summary>
/// One connection of an NVMe host, with many commands in flight. Each throws an <see cref="IOException"/>
/// once the connection is lost.
/// </summary>
internal sealed class NvmeClientQueue : IDisposable
{
    private readonly Socket _socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
    private readonly SerialQueue _sending = new();
    private readonly ConcurrentDictionary<ushort, (NvmeCall Call, TaskCompletionSource<(int, uint)> Answer)>
        _waiting = new();

    private NetworkStream? _stream;
    private int _lastId;

    /// <summary>Completes when the connection is lost.</summary>
    public Task Lost { get; private set; } = Task.CompletedTask;

    /// <summary>Opens the connection, for Connect as its first command.</summary>
    public async Task OpenAsync(EndPoint node, CancellationToken limit)
    {
        try
        {
            await _socket.ConnectAsync(node, limit);
        }
        catch (SocketException failure)
        {
            throw new IOException(failure.Message, failure);
        }

        _stream = new NetworkStream(_socket);
        byte[] greeting = [0, 0, 128, 0, 128, .. new byte[123]];
        await _stream.WriteAsync(greeting, limit);
        await _stream.ReadExactlyAsync(greeting, limit);
        Lost = ReceiveAsync(new BufferedStream(_stream));
    }

    public async Task<(int Status, uint Result)> SendAsync(NvmeCall call)
    {
        var answer =
            new TaskCompletionSource<(int, uint)>(TaskCreationOptions.RunContinuationsAsynchronously);
        ushort id = (ushort)Interlocked.Increment(ref _lastId);
        _waiting[id] = (call, answer);
        await _sending.RunAsync(() => _stream!.WriteAsync(call.Encode(id)).AsTask());
        _ = await Task.WhenAny(answer.Task, Lost);
        return answer.Task.IsCompleted ? await answer.Task : throw new IOException("the connection is lost");
    }

    /// <summary>Returns the result of a command that must succeed.</summary>
    public async Task<uint> RequireAsync(NvmeCall call, CancellationToken limit)
    {
        (int status, uint result) = await SendAsync(call).WaitAsync(limit);
        return status == 0 ? result : throw new IOException($"the node answers with NVMe status {status:x}");
    }

    public void Dispose() => _socket.Dispose();

    private async Task ReceiveAsync(Stream input)
    {
        const byte Response = 5, Data = 7;
        byte[] header = new byte[24];
        try
        {
            while (true)
            {
                await input.ReadExactlyAsync(header);
                ushort id = ReadUInt16LittleEndian(header.AsSpan(header[0] == Data ? 8 : 20));
                if (header[0] == Data && _waiting.TryGetValue(id, out var reading))
                {
                    await input.ReadExactlyAsync(reading.Call.Into);
                }
                else if (header[0] == Response && _waiting.TryRemove(id, out var done))
                {
                    int status = ReadUInt16LittleEndian(header.AsSpan(22)) >> 1;
                    done.Answer.SetResult((status, ReadUInt32LittleEndian(header.AsSpan(8))));
                }
                else
                {
                    return;
                }
            }
        }
        catch (IOException)
        {
            // The commands in flight fail through Lost.
        }
    }
}
