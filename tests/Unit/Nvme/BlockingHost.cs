using System.Net;
using System.Net.Sockets;
using Ublk.Node.Drills.History;

namespace Ublk.Tests.Unit.Nvme;

/// <summary>A connection that sends prepared bytes, and reads answers of a known length.</summary>
/// <param name="id">Its host identifier.</param>
/// <param name="source">Its own address; null lets the kernel choose.</param>
internal sealed class BlockingHost(EndPoint node, Guid id = default, IPAddress? source = null) : IDisposable
{
    public const int Busy = 0x181;

    private NetworkStream _stream = Dial(node, source);

    public byte[] Exchange(byte[] bytes, byte[] answer)
    {
        _stream.Write(bytes);
        _stream.ReadExactly(answer);
        return answer;
    }

    /// <summary>Makes this an admin queue, or a controller's I/O queue, and returns the controller.</summary>
    public ushort Connect(string subsystem, string host, ushort? controller = null)
    {
        (int status, ushort given) = TryConnect(subsystem, host, controller);
        for (int attempt = 0; status == Busy && attempt < 600; attempt++)
        {
            // A node is busy during an election, and a real host tries again too.
            _stream.Dispose();
            Thread.Sleep(100);
            _stream = Dial(node, source);
            (status, given) = TryConnect(subsystem, host, controller);
        }

        if (status != 0)
        {
            throw new InvalidDataException($"Connect is refused with {status:x}");
        }

        if (controller is null)
        {
            _ = Ask(Calls.Configure(1));
        }

        return given;
    }

    public (int Status, ushort Controller) TryConnect(string subsystem, string host, ushort? controller)
    {
        _ = Exchange(Calls.Greeting(), new byte[128]);
        NvmeCall call = Calls.WithHostId(NvmeCall.Connect(subsystem, host, controller, 0), id);
        byte[] answer = Exchange(call.Encode(0), new byte[24]);
        return (BitConverter.ToUInt16(answer, 22) >> 1, BitConverter.ToUInt16(answer, 8));
    }

    /// <summary>Returns the data of a command that succeeds, or the response of one without data.</summary>
    public byte[] Ask(NvmeCall call) => call.Into.IsEmpty ? Exchange(call.Encode(0), new byte[24])
        : Exchange(call.Encode(0), new byte[48 + call.Into.Length])[24..^24];

    public void Dispose() => _stream.Dispose();

    private static NetworkStream Dial(EndPoint node, IPAddress? source)
    {
        var socket =
            new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true, ReceiveTimeout = 120_000 };
        if (source is not null)
        {
            socket.Bind(new IPEndPoint(source, 0));
        }

        socket.Connect(node);
        return new NetworkStream(socket, ownsSocket: true);
    }
}
