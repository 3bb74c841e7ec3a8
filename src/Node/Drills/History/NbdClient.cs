using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Net.Sockets;
using System.Text;
using Ublk.Common;
using Ublk.Wire;

namespace Ublk.Node.Drills.History;

/// <summary>
/// One NBD client connection (fixed newstyle, simple replies) with many requests in flight. If the connection
/// is lost, each throws an <see cref="IOException"/>; otherwise it returns the server's error number, 0 for
/// success.
/// </summary>
internal sealed class NbdClient : IDisposable
{
    public const uint ReplyMagic = 0x67446698;
    public const int RequestBytes = 28;
    public const int ReplyBytes = 16;

    private const ulong Greeting = 0x4e42444d41474943;
    private const ulong OptionMagic = 0x49484156454f5054;
    private const ulong OptionReply = 0x3e889045565a9;
    private const uint RequestMagic = 0x25609513;
    private const ushort Fua = 1;

    private readonly NetworkStream _stream;
    private readonly SemaphoreSlim _sending = new(1, 1);
    private readonly ConcurrentDictionary<ulong, Request> _waiting = new();
    private ulong _cookie;
    private volatile string? _end;

    private NbdClient(NetworkStream stream) => _stream = stream;

    public enum Command : ushort
    {
        Read = 0, Write = 1, Flush = 3, WriteZeroes = 6,
    }

    /// <summary>Size of the export.</summary>
    public long SizeBytes { get; private set; }

    /// <summary>Whether the connection is lost.</summary>
    public bool IsLost => _end is not null;

    /// <summary>Connects.</summary>
    /// <param name="socket">Path of the server's socket.</param>
    /// <exception cref="IOException">No server answers, or it lacks that export.</exception>
    public static async Task<NbdClient> ConnectAsync(
        string socket, string export, CancellationToken cancellationToken)
    {
        var connection = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            await connection.ConnectAsync(SocketPath.EndPointOf(socket), cancellationToken);
            var client = new NbdClient(new NetworkStream(connection, ownsSocket: true));
            await client.NegotiateAsync(export, cancellationToken);
            Background.Start("NBD client", client.ReceiveAsync(), CancellationToken.None);
            return client;
        }
        catch (Exception failure)
        {
            connection.Dispose();
            throw failure is SocketException ? new IOException(failure.Message, failure) : failure;
        }
    }

    /// <summary>Encodes the header of a request.</summary>
    public static void WriteRequest(
        Span<byte> head, Command command, ushort flags, ulong cookie, long offset, int length)
    {
        BinaryPrimitives.WriteUInt32BigEndian(head, RequestMagic);
        BinaryPrimitives.WriteUInt16BigEndian(head[4..], flags);
        BinaryPrimitives.WriteUInt16BigEndian(head[6..], (ushort)command);
        BinaryPrimitives.WriteUInt64BigEndian(head[8..], cookie);
        BinaryPrimitives.WriteInt64BigEndian(head[16..], offset);
        BinaryPrimitives.WriteInt32BigEndian(head[24..], length);
    }

    /// <summary>Writes.</summary>
    public Task<uint> WriteAsync(long offset, ReadOnlyMemory<byte> data, bool isFua) =>
        SendAsync(Command.Write, isFua ? Fua : (ushort)0, offset, data.Length, data, default);

    /// <summary>Zeroes a range, which then needs no disk space.</summary>
    public Task<uint> ZeroAsync(long offset, int length) =>
        SendAsync(Command.WriteZeroes, 0, offset, length, default, default);

    /// <summary>Reads.</summary>
    public Task<uint> ReadAsync(long offset, Memory<byte> into) =>
        SendAsync(Command.Read, 0, offset, into.Length, default, into);

    /// <summary>Has the server make durable what it has acknowledged.</summary>
    public Task<uint> FlushAsync() => SendAsync(Command.Flush, 0, 0, 0, default, default);

    public void Dispose()
    {
        End("closed here");
        _stream.Dispose();
    }

    private async Task NegotiateAsync(string export, CancellationToken cancellationToken)
    {
        const uint Go = 7;
        const uint Acknowledged = 1;
        const uint Info = 3;
        const uint FixedAndNoZeros = 3;
        byte[] head = await TakeAsync(18, cancellationToken);
        if (BinaryPrimitives.ReadUInt64BigEndian(head) != Greeting)
        {
            throw new IOException("what answers is no NBD server");
        }

        byte[] name = Encoding.UTF8.GetBytes(export);
        byte[] ask = new byte[4 + 16 + 6 + name.Length];
        BinaryPrimitives.WriteUInt32BigEndian(ask, FixedAndNoZeros);
        BinaryPrimitives.WriteUInt64BigEndian(ask.AsSpan(4), OptionMagic);
        BinaryPrimitives.WriteUInt32BigEndian(ask.AsSpan(12), Go);
        BinaryPrimitives.WriteUInt32BigEndian(ask.AsSpan(16), (uint)(6 + name.Length));
        BinaryPrimitives.WriteUInt32BigEndian(ask.AsSpan(20), (uint)name.Length);
        name.CopyTo(ask, 24);
        await _stream.WriteAsync(ask, cancellationToken);
        while (true)
        {
            byte[] reply = await TakeAsync(20, cancellationToken);
            uint kind = BinaryPrimitives.ReadUInt32BigEndian(reply.AsSpan(12));
            byte[] data = await TakeAsync(
                (int)BinaryPrimitives.ReadUInt32BigEndian(reply.AsSpan(16)), cancellationToken);
            if (BinaryPrimitives.ReadUInt64BigEndian(reply) != OptionReply ||
                kind is not (Info or Acknowledged))
            {
                throw new IOException($"the server refuses export {export} with {kind:x8}");
            }

            if (kind == Acknowledged)
            {
                return;
            }

            // Its kind is 0 for the size; others were not asked for and mean nothing.
            SizeBytes = BinaryPrimitives.ReadUInt16BigEndian(data) == 0
                ? BinaryPrimitives.ReadInt64BigEndian(data.AsSpan(2)) : SizeBytes;
        }
    }

    private async Task<uint> SendAsync(
        Command command, ushort flags, long offset, int length, ReadOnlyMemory<byte> data, Memory<byte> into)
    {
        var request = new Request(into);
        ulong cookie = Interlocked.Increment(ref _cookie);
        byte[] head = new byte[RequestBytes + data.Length];
        WriteRequest(head, command, flags, cookie, offset, length);
        data.CopyTo(head.AsMemory(RequestBytes));
        _waiting[cookie] = request;
        await _sending.WaitAsync();
        try
        {
            if (_end is { } end)
            {
                throw new IOException(end);
            }

            await _stream.WriteAsync(head);
        }
        catch (Exception failure) when (failure is IOException or ObjectDisposedException)
        {
            End(failure.Message);
        }
        finally
        {
            _sending.Release();
        }

        if (_end is not null)
        {
            End(_end);
        }

        return await request.Answer.Task;
    }

    private async Task ReceiveAsync()
    {
        try
        {
            while (true)
            {
                byte[] head = await TakeAsync(ReplyBytes, CancellationToken.None);
                uint error = BinaryPrimitives.ReadUInt32BigEndian(head.AsSpan(4));
                ulong cookie = BinaryPrimitives.ReadUInt64BigEndian(head.AsSpan(8));
                if (BinaryPrimitives.ReadUInt32BigEndian(head) != ReplyMagic ||
                    !_waiting.TryGetValue(cookie, out Request? request))
                {
                    throw new IOException("an answer that nobody has asked for");
                }

                if (error == 0)
                {
                    await _stream.ReadExactlyAsync(request.Into);
                }

                // Only now: if the connection ends within the data, the request must fail with the others.
                _ = _waiting.TryRemove(cookie, out _);
                request.Answer.TrySetResult(error);
            }
        }
        catch (Exception failure) when (failure is IOException or ObjectDisposedException)
        {
            End(failure.Message);
        }
    }

    private void End(string why)
    {
        _end ??= why;
        foreach (ulong cookie in _waiting.Keys)
        {
            if (_waiting.TryRemove(cookie, out Request? request))
            {
                request.Answer.TrySetException(new IOException(_end));
            }
        }
    }

    private async Task<byte[]> TakeAsync(int count, CancellationToken cancellationToken)
    {
        byte[] bytes = new byte[count];
        await _stream.ReadExactlyAsync(bytes, cancellationToken);
        return bytes;
    }

    private sealed record Request(Memory<byte> Into)
    {
        public TaskCompletionSource<uint> Answer { get; } =
            new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
