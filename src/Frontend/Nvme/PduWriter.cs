using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Transport;
using static System.Buffers.Binary.BinaryPrimitives;
using static Ublk.Frontend.Nvme.NvmeProtocol;

namespace Ublk.Frontend.Nvme;

/// <summary>The connection below a <see cref="NvmeSession"/>.</summary>
internal interface INvmeLink : IPayloadOutput
{
    /// <summary>Whether more answers wait than a correct host can cause.</summary>
    bool IsOverrun { get; }

    void Write(ReadOnlySpan<byte> bytes);

    void Flush();

    /// <summary>
    /// Sends nothing more. It calls <see cref="NvmeSession.Release"/> later, outside of any completion.
    /// </summary>
    void Close();
}

/// <summary>Encodes the PDUs of one connection.</summary>
internal sealed class PduWriter(INvmeLink link)
{
    private readonly byte[] _header = new byte[ShortHeaderBytes + DigestBytes];
    private int _head;

    /// <summary>The digests that were agreed.</summary>
    public PduFlags Digests { get; set; }

    /// <summary>The number and the depth of the connection's queue.</summary>
    public (ushort Id, int Depth) Queue { get; set; } = (0, 1);

    public void Initialize()
    {
        Span<byte> pdu = stackalloc byte[InitializationBytes];
        pdu.Clear();
        pdu[0] = (byte)PduType.ICResp;
        pdu[2] = pdu[4] = InitializationBytes;
        pdu[11] = (byte)Digests;
        WriteInt32LittleEndian(pdu[12..], MaxTransferBytes);
        link.Write(pdu);
        link.Flush();
    }

    public void Terminate(PduError error)
    {
        Digests = PduFlags.None;
        WriteHeader(PduType.C2HTermReq, (ulong)error, 0);
        link.Flush();
    }

    public void Respond(ushort command, NvmeStatus status, ulong result = 0)
    {
        _head = _head + 1 >= Queue.Depth ? 0 : _head + 1;
        ulong completion = (uint)_head | (ulong)Queue.Id << 16 | (ulong)command << 32 | (ulong)status << 49;
        WriteHeader(PduType.Response, result, completion);
        link.Flush();
    }

    /// <summary>Asks for all data of a command. The host's data names the tag.</summary>
    public void RequestData(ushort command, int tag, int bytes)
    {
        WriteHeader(PduType.R2T, command | (ulong)tag << 16, (ulong)bytes);
        link.Flush();
    }

    /// <summary>Completes a command with a copy of its data.</summary>
    public void Respond(ushort command, ReadOnlySpan<byte> data)
    {
        uint digest = BeginData(command, data);
        link.Write(data);
        EndData(command, digest);
    }

    /// <summary>Completes a command with data that stays in use until its owner is told.</summary>
    public void Respond(ushort command, in IoBuffer data, IPayloadOwner owner)
    {
        uint digest = BeginData(command, data.Span);
        link.Append(data, owner);
        EndData(command, digest);
    }

    private int BytesOf(PduFlags digest) => (Digests & digest) == digest ? DigestBytes : 0;

    private uint BeginData(ushort command, ReadOnlySpan<byte> data)
    {
        WriteHeader(PduType.C2HData, command, (ulong)data.Length, data.Length);
        return BytesOf(PduFlags.DataDigest) > 0 ? Crc32C.Compute(data) : 0;
    }

    private void EndData(ushort command, uint digest)
    {
        if (BytesOf(PduFlags.DataDigest) > 0)
        {
            WriteUInt32LittleEndian(_header, digest);
            link.Write(_header.AsSpan(0, DigestBytes));
        }

        Respond(command, NvmeStatus.Success);
    }

    // Each of these PDUs has 16 bytes of its own after the common header.
    private void WriteHeader(PduType type, ulong first, ulong second, int dataBytes = 0)
    {
        Span<byte> header = _header.AsSpan(0, ShortHeaderBytes + BytesOf(PduFlags.HeaderDigest));
        bool hasData = dataBytes > 0;
        header[0] = (byte)type;
        header[1] = (byte)(hasData ? Digests | PduFlags.LastData : Digests & PduFlags.HeaderDigest);
        header[2] = ShortHeaderBytes;
        header[3] = (byte)(hasData ? header.Length : 0);
        WriteInt32LittleEndian(
            header[4..], header.Length + (hasData ? dataBytes + BytesOf(PduFlags.DataDigest) : 0));
        WriteUInt64LittleEndian(header[8..], first);
        WriteUInt64LittleEndian(header[16..], second);
        if (header.Length > ShortHeaderBytes)
        {
            WriteUInt32LittleEndian(header[ShortHeaderBytes..], Crc32C.Compute(header[..ShortHeaderBytes]));
        }

        link.Write(header);
    }
}
