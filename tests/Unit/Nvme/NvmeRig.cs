using System.Buffers;
using Ublk.Frontend.Nvme;
using Ublk.Node.Drills.History;
using Ublk.Testing;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Blocks;
using Ublk.Wire.Transport;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Ublk.Tests.Unit.Nvme;

/// <summary>One node's subsystem on a disk in memory, with a clock that the test turns.</summary>
internal sealed class NvmeRig : INvmeVolume, IDisposable
{
    public const string Host = "nqn.2014-08.com.example:host";
    public const uint Namespace = 7;

    private static readonly BlockLimits s_limits = new()
    {
        MaxRequests = 384, HasVolatileCache = true, MaxDiscardBytes = 1 << 20, MaxWriteZeroesBytes = 1 << 20,
    };

    private readonly List<RigConnection> _connections = [];

    public NvmeRig(int sizeBytes = 4 << 20, bool isReadOnly = false)
    {
        Disk = new ModelTarget(sizeBytes, s_limits with { IsReadOnly = isReadOnly });
        Export = new(Guid.AllBitsSet, "db", Host, Key: null, Disk.Limits, Namespace, sizeBytes);
        Subsystem = new NvmeSubsystem(this);
    }

    public static string Name { get; } = NvmeProtocol.NameOf(Guid.AllBitsSet);

    public ModelTarget Disk { get; }

    public PayloadPool Pool { get; } = new(1 << 20, table: null);

    public NvmeSubsystem Subsystem { get; }

    public NvmeExport? Export { get; set; }

    public NvmeDiscoveryEntry[] Entries { get; set; } = [];

    public bool IsCurrent { get; set; } = true;

    public bool HasQuorum { get; set; } = true;

    public long NowNs { get; private set; }

    public void Open() => Subsystem.Open(new(Disk, Pool, Export!.Namespace, () => HasQuorum), NowNs);

    public RigConnection Dial(string address = "192.0.2.1")
    {
        _connections.Add(new RigConnection(this, address, (ushort)(_connections.Count + 1)));
        return _connections[^1];
    }

    /// <summary>Makes a controller that sends notices, and its I/O queue.</summary>
    public (RigConnection Admin, RigConnection Io) Connect(byte digests = 0, uint keepAliveMs = 0)
    {
        RigConnection admin = Dial().Initialize(digests), io = Dial().Initialize(digests);
        ulong controller = admin.Ask(NvmeCall.Connect(Name, Host, null, keepAliveMs)).Result;
        _ = admin.Ask(Calls.Configure(1));
        _ = admin.Ask(Calls.EnableNotices);
        _ = io.Ask(NvmeCall.Connect(Name, Host, (ushort)controller, 0));
        return (admin, io);
    }

    /// <summary>Does for each connection what its timer does.</summary>
    public void Pass(double seconds)
    {
        for (double left = seconds; left > 0; left -= 0.5)
        {
            NowNs += 500_000_000;
            _connections.FindAll(one => !one.IsEnded).ForEach(one => one.Session.OnTick(NowNs));
            _connections.FindAll(one => one.IsEnded).ForEach(one => one.Session.Release());
        }
    }

    public void Dispose() => Pool.Dispose();
}

/// <summary>A PDU from the controller, whose digests were right.</summary>
internal sealed record Answer(byte[] Header, byte[] Data)
{
    public PduType Type => (PduType)Header[0];

    public NvmeStatus Status => (NvmeStatus)(ReadUInt16LittleEndian(Header.AsSpan(22)) >> 1);

    public ulong Result => ReadUInt64LittleEndian(Header.AsSpan(8));
}

/// <summary>The host's end of a connection.</summary>
internal sealed class RigConnection : INvmeLink
{
    private readonly NvmeRig _rig;
    private readonly ushort _controller;
    private byte _digests;
    private ushort _lastId;

    public RigConnection(NvmeRig rig, string address, ushort controller) =>
        (_rig, _controller, Session) = (rig, controller, new NvmeSession(this, address, rig.NowNs));

    public NvmeSession Session { get; }

    public ArrayBufferWriter<byte> Received { get; } = new();

    public bool IsEnded { get; private set; }

    public bool IsOverrun => Received.WrittenCount > 8 << 20;

    /// <summary>The longest piece in which its bytes arrive.</summary>
    public int PieceBytes { get; set; } = int.MaxValue;

    public RigConnection Initialize(byte digests = 0)
    {
        Send(Calls.Greeting(digests));
        _ = Take();
        _digests = digests;
        return this;
    }

    public void Send(ReadOnlySpan<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            int count = Math.Min(bytes.Length, PieceBytes);
            Session.Receive(bytes[..count]);
            bytes = bytes[count..];
            if (Session is { Stage: SessionStage.Admitting, Connect.Subsystem: NvmeProtocol.DiscoveryName })
            {
                Session.Admit(() => _rig.Entries, _controller);
            }
            else if (Session.Stage == SessionStage.Admitting)
            {
                Session.Admit(_rig.Subsystem, _controller);
            }
        }
    }

    public void Send(NvmeCall call) => Send(Calls.Sealed(call.Encode(++_lastId), _digests));

    public void SendData(Answer request, int offset, ReadOnlySpan<byte> data) =>
        Send(Calls.Sealed(Calls.Data((uint)request.Result, offset, data), _digests));

    /// <summary>Returns the last PDU that a command causes, with all data before it.</summary>
    public Answer Ask(NvmeCall call)
    {
        Send(call);
        List<Answer> answers = Take();
        return answers[^1] with { Data = [.. answers.SelectMany(answer => answer.Data)] };
    }

    public List<Answer> Take()
    {
        List<Answer> answers = [];
        for (ReadOnlySpan<byte> left = Received.WrittenSpan; !left.IsEmpty;)
        {
            ReadOnlySpan<byte> pdu = left[..ReadInt32LittleEndian(left[4..])];
            (bool hasHeaderDigest, bool hasDataDigest) = ((pdu[1] & 1) != 0, (pdu[1] & 2) != 0);
            byte[] header = [.. pdu[..pdu[2]]];
            byte[] data = pdu[3] == 0 ? [] : [.. pdu[pdu[3]..^(hasDataDigest ? 4 : 0)]];
            if ((hasHeaderDigest && ReadUInt32LittleEndian(pdu[header.Length..]) != Crc32C.Compute(header)) ||
                (hasDataDigest && ReadUInt32LittleEndian(pdu[^4..]) != Crc32C.Compute(data)))
            {
                throw new InvalidDataException("the controller's digest is wrong");
            }

            answers.Add(new(header, data));
            left = left[pdu.Length..];
        }

        Received.ResetWrittenCount();
        return answers;
    }

    void INvmeLink.Write(ReadOnlySpan<byte> bytes) => Received.Write(IsEnded ? [] : bytes);

    void IPayloadOutput.Append(in IoBuffer payload, IPayloadOwner owner)
    {
        Received.Write(payload.Span);
        owner.OnPayloadSent(payload);
    }

    void INvmeLink.Flush()
    {
    }

    void INvmeLink.Close() => IsEnded = true;
}
