using Ublk.Wire;
using static System.Buffers.Binary.BinaryPrimitives;
using static Ublk.Frontend.Nvme.NvmeProtocol;

namespace Ublk.Frontend.Nvme;

/// <summary>Receives the parts of each PDU in order. Any call may throw a <see cref="PduException"/>.
/// </summary>
internal interface IPduHandler
{
    void OnHeader(PduType type, ReadOnlySpan<byte> header, int dataBytes);

    /// <summary>Delivers a piece of the data, whose digest is not checked yet.</summary>
    void OnData(int offset, ReadOnlySpan<byte> piece);

    /// <summary>The PDU is complete, and its digests are right.</summary>
    void OnEnd();
}

/// <summary>
/// Splits a host's bytes into PDUs, wherever they were cut. It keeps only a header:
/// <code>
/// type, flags, header length, data offset (1 byte each), total length (4), rest of the header,
/// [header digest], [padding, data, [data digest]]
/// </code>
/// </summary>
internal sealed class PduReader(IPduHandler handler)
{
    private readonly byte[] _header = new byte[byte.MaxValue];
    private Part _part;
    private int _filled;
    private int _wanted = CommonHeaderBytes;
    private int _dataBytes;
    private uint _checksum;

    private enum Part : byte
    {
        CommonHeader,
        Header,
        Data,
        DataDigest,
    }

    /// <summary>The digests that were agreed.</summary>
    public PduFlags Digests { get; set; }

    public bool IsInPdu => _part != Part.CommonHeader || _filled > 0;

    private bool HasHeaderDigest => (Digests & PduFlags.HeaderDigest) != PduFlags.None;

    private bool HasDataDigest => (Digests & PduFlags.DataDigest) != PduFlags.None;

    /// <summary>Takes bytes up to the end of a PDU's part, and returns how many.</summary>
    public int Read(ReadOnlySpan<byte> bytes)
    {
        bytes = bytes[..Math.Min(bytes.Length, _wanted - _filled)];
        if (_part == Part.Data)
        {
            _checksum = HasDataDigest ? Crc32C.Append(_checksum, bytes) : 0;
            handler.OnData(_filled, bytes);
        }
        else
        {
            bytes.CopyTo(_header.AsSpan(_filled));
        }

        _filled += bytes.Length;
        if (_filled == _wanted)
        {
            EndPart();
        }

        return bytes.Length;
    }

    private void EndPart()
    {
        switch (_part)
        {
            case Part.CommonHeader:
                (_part, _wanted) = (Part.Header, CheckLengths());
                break;
            case Part.Header:
                EndHeader(_header.AsSpan(0, _header[2]));
                break;
            case Part.Data when HasDataDigest:
                (_part, _filled, _wanted) = (Part.DataDigest, 0, DigestBytes);
                break;
            case Part.DataDigest when ReadUInt32LittleEndian(_header) != _checksum:
                throw new PduException(PduError.WrongDigest, "its data does not match its digest");
            default:
                EndPdu();
                break;
        }
    }

    // Returns the number of bytes before the data.
    private int CheckLengths()
    {
        int headerBytes = (PduType)_header[0] switch
        {
            PduType.ICReq => InitializationBytes,
            PduType.Command => CommonHeaderBytes + NvmeCommand.Bytes,
            PduType.H2CData => ShortHeaderBytes,
            PduType.H2CTermReq => throw new PduException(PduError.OutOfSequence, "it reports a fatal error"),
            _ => throw new PduException(PduError.InvalidHeader, "it does not speak NVMe/TCP without TLS"),
        };
        int leastBytes = headerBytes + (HasHeaderDigest ? DigestBytes : 0);
        long totalBytes = ReadUInt32LittleEndian(_header.AsSpan(4));
        bool hasData = totalBytes != leastBytes;
        int dataOffset = hasData ? _header[3] : leastBytes;
        long dataBytes = hasData ? totalBytes - dataOffset - (HasDataDigest ? DigestBytes : 0) : 0;
        PduFlags relevant = hasData ? PduFlags.HeaderDigest | PduFlags.DataDigest : PduFlags.HeaderDigest;
        if (_header[2] != headerBytes || dataOffset < leastBytes || (hasData && dataBytes <= 0) ||
            ((PduFlags)_header[1] & relevant) != (Digests & relevant))
        {
            throw new PduException(PduError.InvalidHeader, "the lengths or flags of its PDU are wrong");
        }

        if (dataBytes > MaxTransferBytes)
        {
            throw new PduException(PduError.TooMuchData, $"its PDU has {dataBytes} bytes of data");
        }

        _dataBytes = (int)dataBytes;
        return dataOffset;
    }

    private void EndHeader(ReadOnlySpan<byte> header)
    {
        if (HasHeaderDigest &&
            ReadUInt32LittleEndian(_header.AsSpan(header.Length)) != Crc32C.Compute(header))
        {
            throw new PduException(PduError.WrongDigest, "its header does not match its digest");
        }

        handler.OnHeader((PduType)header[0], header, _dataBytes);
        (_part, _filled, _wanted, _checksum) = (Part.Data, 0, _dataBytes, 0);
        if (_dataBytes == 0)
        {
            EndPdu();
        }
    }

    private void EndPdu()
    {
        (_part, _filled, _wanted) = (Part.CommonHeader, 0, CommonHeaderBytes);
        handler.OnEnd();
    }
}
