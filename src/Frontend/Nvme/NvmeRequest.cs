using Ublk.Uring;
using Ublk.Wire.Blocks;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Ublk.Frontend.Nvme;

/// <summary>An open I/O command, and its translation to block requests. Its queue reuses it.</summary>
internal sealed class NvmeRequest(int tag)
{
    private const int RangeBytes = 16;
    private const uint Deallocates = 1 << 2, MayUnmap = 1 << 25, ForcesUnitAccess = 1 << 30;

    private int _nextRange;

    public int Tag => tag;

    public NvmeCommand Command { get; private set; }

    public BlockOperation Operation { get; private set; }

    /// <summary>Why it is answered without being carried out; success otherwise.</summary>
    public NvmeStatus Refusal { get; set; }

    /// <summary>A block of the pool for its data; empty while it has none.</summary>
    public IoBuffer Buffer { get; set; }

    /// <summary>Holds inline data that has arrived while the pool was empty.</summary>
    public byte[] Spill => field ??= new byte[NvmeProtocol.MaxInlineBytes];

    /// <summary>The data that was asked for and has not begun to arrive.</summary>
    public int AwaitedBytes { get; set; }

    public bool IsSubmitted { get; set; }

    public int DataBytes => (int)Command.DataBytes;

    public bool NeedsBuffer => Buffer.LengthBytes < DataBytes;

    private ulong FirstBlock => Command.Dword10 | (ulong)Command.Dword11 << 32;

    private uint Blocks => (ushort)Command.Dword12 + 1u;

    public static NvmeStatus StatusOf(BlockStatus status) => status switch
    {
        BlockStatus.Ok => NvmeStatus.Success,
        BlockStatus.NoSpace => NvmeStatus.CapacityExceeded,
        BlockStatus.InvalidRange => NvmeStatus.OutOfRange,
        BlockStatus.NotSupported => NvmeStatus.InvalidOpcode,
        BlockStatus.ReadOnly => NvmeStatus.WriteProtected,
        _ => NvmeStatus.InternalError,
    };

    public static BlockOperation? OperationOf(int opcode) => opcode switch
    {
        0x00 => BlockOperation.Flush,
        0x01 => BlockOperation.Write,
        0x02 => BlockOperation.Read,
        0x08 => BlockOperation.WriteZeroes,
        0x09 => BlockOperation.Discard,
        _ => null,
    };

    /// <summary>Returns false for an unknown command.</summary>
    public bool Begin(in NvmeCommand command)
    {
        BlockOperation? operation = OperationOf(command.Opcode);
        (Command, Operation, _nextRange) = (command, operation ?? default, 0);
        return operation is not null && !command.IsFused;
    }

    /// <summary>Checks all but the ranges of a discard, which are in its data.</summary>
    public NvmeStatus Check(IBlockTarget target)
    {
        long bytes = (long)Blocks * target.Limits.LogicalBlockBytes;
        bool hasRightLength = Operation switch
        {
            BlockOperation.Read or BlockOperation.Write => Command.DataBytes == bytes,
            BlockOperation.Discard => Command.DataBytes >= ((byte)Command.Dword10 + 1) * RangeBytes,
            _ => Command.DataBytes == 0,
        };
        if (!hasRightLength || Command.DataBytes > NvmeProtocol.MaxTransferBytes)
        {
            return NvmeStatus.InvalidDataLength;
        }

        return Operation switch
        {
            BlockOperation.Flush => NvmeStatus.Success,
            not BlockOperation.Read when target.Limits.IsReadOnly => NvmeStatus.WriteProtected,
            BlockOperation.Discard => NvmeStatus.Success,
            BlockOperation.WriteZeroes =>
                CheckRange(FirstBlock, Blocks, target, target.Limits.MaxWriteZeroesBytes),
            _ => CheckRange(FirstBlock, Blocks, target, bytes),
        };
    }

    /// <summary>Checks all ranges of a discard first, so that a wrong one changes nothing.</summary>
    public NvmeStatus CheckRanges(IBlockTarget target)
    {
        NvmeStatus status = NvmeStatus.Success;
        for (int index = 0; index <= (byte)Command.Dword10 && status == NvmeStatus.Success; index++)
        {
            (ulong first, uint blocks) = RangeAt(index);
            status = CheckRange(first, blocks, target, target.Limits.MaxDiscardBytes);
        }

        return status;
    }

    /// <summary>Gives the next block request; only a discard may have none, or several.</summary>
    public bool TryNext(long blockBytes, out BlockRequest request)
    {
        request = new BlockRequest(Operation, BlockRequestFlags.None, 0, 0, default, (ulong)tag);
        if (Operation == BlockOperation.Discard)
        {
            while (_nextRange <= (byte)Command.Dword10 && request.LengthBytes == 0)
            {
                (ulong first, uint blocks) = RangeAt(_nextRange++);
                request = request with
                {
                    OffsetBytes = (long)first * blockBytes, LengthBytes = blocks * blockBytes,
                };
            }

            return request.LengthBytes > 0 && (Command.Dword11 & Deallocates) != 0;
        }

        if (Operation != BlockOperation.Flush)
        {
            bool isDurable = Operation != BlockOperation.Read && (Command.Dword12 & ForcesUnitAccess) != 0;
            bool keepsSpace = Operation == BlockOperation.WriteZeroes && (Command.Dword12 & MayUnmap) == 0;
            request = request with
            {
                Flags = (isDurable ? BlockRequestFlags.ForceUnitAccess : default) |
                    (keepsSpace ? BlockRequestFlags.NoUnmap : default),
                OffsetBytes = (long)FirstBlock * blockBytes,
                LengthBytes = Blocks * blockBytes,
                Buffer = Buffer,
            };
        }

        return _nextRange++ == 0;
    }

    private static NvmeStatus CheckRange(ulong first, uint blocks, IBlockTarget target, long maxBytes)
    {
        long blockBytes = target.Limits.LogicalBlockBytes;
        ulong end = (ulong)(target.SizeBytes / blockBytes);
        if (first > end || blocks > end - first)
        {
            return NvmeStatus.OutOfRange;
        }

        return blocks * blockBytes > maxBytes ? NvmeStatus.InvalidField : NvmeStatus.Success;
    }

    private (ulong First, uint Blocks) RangeAt(int index)
    {
        ReadOnlySpan<byte> range = Buffer.Span[(index * RangeBytes)..];
        return (ReadUInt64LittleEndian(range[8..]), ReadUInt32LittleEndian(range[4..]));
    }
}
