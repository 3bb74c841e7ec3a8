using Ublk.Node.Drills.History;
using Ublk.Wire;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Ublk.Tests.Unit.Nvme;

/// <summary>What a host sends, by the numbers of the specification. Blocks have 512 bytes.</summary>
internal static class Calls
{
    public static NvmeCall KeepAlive { get; } = new(0x18, 0);

    public static NvmeCall EnableNotices { get; } = new(0x09, 0, 0x900ul << 32 | 0x0b);

    public static NvmeCall EnableDiscoveryNotices { get; } = new(0x09, 0, 0x8000_0000ul << 32 | 0x0b);

    public static NvmeCall RequestEvent { get; } = new(0x0c, 0);

    public static NvmeCall Status { get; } = new(NvmeCall.Fabrics, 4, 0x1cul << 32);

    public static NvmeCall FetchAuthentication { get; } = new(NvmeCall.Fabrics, 6) { Into = new byte[4096] };

    public static NvmeCall Negotiate { get; } =
        Authenticate([0, 0, 0, 0, 9, 0, 0, 1, 1, 0, 1, 1, 1, .. new byte[59]]);

    public static NvmeCall WithHostId(NvmeCall connect, Guid id) =>
        connect with { Data = (byte[])[.. id.ToByteArray(), .. connect.Data.Span[16..]] };

    public static NvmeCall Configure(uint value) => new(NvmeCall.Fabrics, 0, 0x14ul << 32, value);

    public static NvmeCall Authenticate(byte[] message) => new(NvmeCall.Fabrics, 5) { Data = message };

    public static NvmeCall Identify(byte kind, uint space = 0) =>
        new(6, space, kind) { Into = new byte[4096] };

    public static NvmeCall Log(byte log, int bytes, uint offset = 0) =>
        new(2, 0, log | (ulong)((bytes / 4) - 1) << 16, offset) { Into = new byte[bytes] };

    public static NvmeCall Read(uint space, ulong block, int bytes) =>
        new(2, space, block, (uint)(bytes / 512) - 1) { Into = new byte[bytes] };

    public static NvmeCall Write(uint space, ulong block, byte[] data) =>
        new(1, space, block, (uint)(data.Length / 512) - 1) { Data = data };

    /// <summary>A write whose data the controller must ask for.</summary>
    public static NvmeCall LongWrite(uint space, ulong block, int bytes) =>
        Read(space, block, bytes) with { Opcode = 1 };

    public static NvmeCall Discard(uint space, params (ulong Block, uint Count)[] ranges)
    {
        byte[] data = new byte[16 * ranges.Length];
        foreach ((int at, (ulong block, uint count)) in ranges.Index())
        {
            WriteUInt32LittleEndian(data.AsSpan((16 * at) + 4), count);
            WriteUInt64LittleEndian(data.AsSpan((16 * at) + 8), block);
        }

        return new(9, space, 4ul << 32 | (uint)(ranges.Length - 1)) { Data = data };
    }

    public static byte[] Greeting(byte digests = 0) =>
        [0, 0, 128, 0, 128, .. new byte[6], digests, .. new byte[116]];

    public static byte[] Data(uint commandAndTag, int offset, ReadOnlySpan<byte> data)
    {
        byte[] pdu = [6, 0, 24, 24, .. new byte[20], .. data];
        WriteInt32LittleEndian(pdu.AsSpan(4), pdu.Length);
        WriteUInt32LittleEndian(pdu.AsSpan(8), commandAndTag);
        WriteInt32LittleEndian(pdu.AsSpan(12), offset);
        WriteInt32LittleEndian(pdu.AsSpan(16), data.Length);
        return pdu;
    }

    /// <summary>Adds digests to a PDU: 1 for its header, 2 for its data.</summary>
    public static byte[] Sealed(byte[] pdu, byte digests)
    {
        byte[] header = pdu[..pdu[2]], data = pdu[pdu[2]..];
        header[1] |= (byte)(data.Length > 0 ? digests : digests & 1);
        (int first, int second) = (4 * (header[1] & 1), 2 * (header[1] & 2));
        header[3] = (byte)(data.Length > 0 ? header.Length + first : 0);
        WriteInt32LittleEndian(header.AsSpan(4), pdu.Length + first + second);
        return [.. header, .. Digest(header)[..first], .. data, .. Digest(data)[..second]];

        static byte[] Digest(byte[] bytes) => BitConverter.GetBytes(Crc32C.Compute(bytes));
    }
}
