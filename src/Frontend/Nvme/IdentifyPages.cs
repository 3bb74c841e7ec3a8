using System.Text;
using Ublk.Wire.Blocks;
using static System.Buffers.Binary.BinaryPrimitives;
using static Ublk.Frontend.Nvme.NvmeProtocol;

namespace Ublk.Frontend.Nvme;

/// <summary>What the command Identify asks for: its field CNS.</summary>
internal enum IdentifyKind : byte
{
    Namespace = 0,
    Controller = 1,
    NamespaceList = 2,
    NamespaceNames = 3,
    CommandLimits = 6,
}

/// <summary>Fills the answers to Identify into zeros. Comments give the specification's names.</summary>
internal static class IdentifyPages
{
    public const int Bytes = 4096;
    public const byte PathGroup = 1;
    public const byte EndedGroup = 2;

    public static void DiscoveryController(Span<byte> page, ushort id)
    {
        Controller(page, id, "discovery", DiscoveryName);
        WriteUInt32LittleEndian(page[92..], (uint)NvmeNotices.DiscoveryChanged); // OAES
        page[111] = 2; // CNTRLTYPE
    }

    public static void VolumeController(Span<byte> page, ushort id, NvmeExport export)
    {
        Controller(page, id, export.Serial, NameOf(export.Id));
        page[76] = 0x0b; // CMIC: several ports, several controllers, and paths with a state
        WriteUInt32LittleEndian(page[92..], (uint)(NvmeNotices.NamespaceChanged | NvmeNotices.PathChanged));
        page[111] = 1; // CNTRLTYPE
        page[260] = 0x03; // FRMW: one slot, read-only
        page[261] |= 0x02; // LPA: there is a log of the commands and their effects
        page[342] = 10; // ANATT, for a state that is never reported
        page[343] = 0x05; // ANACAP: optimized and inaccessible
        page[344] = EndedGroup; // ANAGRPMAX
        page[348] = 2; // NANAGRPID
        WriteUInt32LittleEndian(page[516..], MaxNamespace); // NN
        page[520] = 0x0c; // ONCS: Dataset Management and Write Zeroes
        page[525] = (byte)(export.Limits.HasVolatileCache ? 5 : 4); // VWC; a flush must name its namespace
        page[540] = 2; // MNAN: the namespace in force, and an ended one
        WriteInt32LittleEndian(page[1792..], (NvmeCommand.Bytes + MaxInlineBytes) / 16); // IOCCSZ
        page[1796] = 1; // IORCSZ
        page[1803] = 1; // MSDBD
    }

    public static void CommandLimits(Span<byte> page, BlockLimits limits)
    {
        const int MaxZeroedBlocks = 1 << 16;
        long zeroedBytes = Math.Min(limits.MaxWriteZeroesBytes, MaxZeroedBlocks * limits.LogicalBlockBytes);
        long discardedBlocks = limits.MaxDiscardBytes / limits.LogicalBlockBytes;
        page[1] = (byte)long.Log2(zeroedBytes / Bytes); // WZSL

        // A command's ranges are discarded in turn, and under a limit too many would outlast its timeout.
        page[3] = 16; // DMRL
        WriteUInt32LittleEndian(page[4..], (uint)discardedBlocks); // DMRSL
        WriteInt64LittleEndian(page[8..], discardedBlocks); // DMSL
    }

    public static void Namespace(Span<byte> page, BlockLimits limits, long sizeBytes)
    {
        long blocks = sizeBytes / limits.LogicalBlockBytes;
        WriteInt64LittleEndian(page, blocks); // NSZE
        WriteInt64LittleEndian(page[8..], blocks); // NCAP
        WriteInt64LittleEndian(page[16..], blocks); // NUSE
        page[24] = 0x10; // NSFEAT: the preferred sizes are valid
        page[30] = 1; // NMIC: several controllers share it
        page[33] = 0x09; // DLFEAT: a discarded block reads as zeros, and Write Zeroes can discard
        page[64] = page[66] = (byte)(limits.PhysicalBlockBytes / limits.LogicalBlockBytes - 1); // NPWG, NPWA
        page[92] = PathGroup; // ANAGRPID
        page[99] = (byte)(limits.IsReadOnly ? 1 : 0); // NSATTR
        page[130] = (byte)int.Log2(limits.LogicalBlockBytes); // LBADS
    }

    public static void NamespaceList(Span<byte> page, uint after, params Span<uint> ids)
    {
        ids.Sort();
        foreach (uint id in ids)
        {
            if (id > after)
            {
                WriteUInt32LittleEndian(page, id);
                page = page[4..];
            }
        }
    }

    public static void NamespaceNames(Span<byte> page, Guid id)
    {
        page[0] = 3; // NIDT: a UUID
        page[1] = 16; // NIDL
        _ = id.TryWriteBytes(page[4..], bigEndian: true, out _);
    }

    private static void Controller(Span<byte> page, ushort id, string serial, string subsystem)
    {
        _ = Encoding.ASCII.GetBytes($"{serial,-20}{"qublk",-40}{"1",-8}", page[4..]); // SN, MN, FR
        page[77] = (byte)int.Log2(MaxTransferBytes / Bytes); // MDTS
        WriteUInt16LittleEndian(page[78..], id); // CNTLID
        WriteUInt32LittleEndian(page[80..], NvmeProtocol.Version); // VER
        page[96] = 1; // CTRATT: host identifiers have 128 bits
        page[261] = 0x04; // LPA: a log can be read from an offset
        page[320] = 10; // KAS: keep-alives are timed in seconds
        page[512] = 0x66; // SQES
        page[513] = 0x44; // CQES
        WriteUInt16LittleEndian(page[514..], QueueDepth); // MAXCMD
        WriteUInt32LittleEndian(page[536..], 0x30_0001); // SGLS: data is inline, or in PDUs of its own
        _ = Encoding.ASCII.GetBytes(subsystem, page[768..]); // SUBNQN
    }
}
