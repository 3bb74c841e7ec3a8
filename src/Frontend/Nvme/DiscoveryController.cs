using System.Text;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Ublk.Frontend.Nvme;

/// <summary>Tells a host where its volumes are.</summary>
/// <param name="list">Returns the entries that the host may see now.</param>
internal sealed class DiscoveryController(NvmeSession session, ushort id, Func<NvmeDiscoveryEntry[]> list)
    : NvmeController(session, id)
{
    private const byte DiscoveryLog = 0x70;

    // The length of the log's header, and of each entry.
    private const int RecordBytes = 1024;

    // nvme-cli tries each entry once, and a node that has just returned may still defer it. So a notice is
    // repeated, after pauses that grow from the first to the last of these.
    private const long FirstPauseNs = 4 * NvmeProtocol.SecondNs, LastPauseNs = 64 * NvmeProtocol.SecondNs;

    private NvmeDiscoveryEntry[] _entries = list();
    private ulong _generation;
    private long _noticeAtNs = long.MaxValue;
    private long _pauseNs;

    /// <summary>Tells a host that stays connected of changes.</summary>
    public void Refresh(long nowNs)
    {
        NvmeDiscoveryEntry[] entries = list();
        if (!entries.AsSpan().SequenceEqual(_entries))
        {
            (_entries, _noticeAtNs, _pauseNs) = (entries, nowNs, FirstPauseNs);
            _generation++;
        }

        if (nowNs >= _noticeAtNs)
        {
            _noticeAtNs = _pauseNs > LastPauseNs ? long.MaxValue : nowNs + _pauseNs;
            _pauseNs *= 4;
            Notify(NvmeNotices.DiscoveryChanged);
        }
    }

    protected override NvmeStatus Identify(IdentifyKind kind, uint namespaceId, Span<byte> page)
    {
        IdentifyPages.DiscoveryController(page, Id);
        return kind == IdentifyKind.Controller ? NvmeStatus.Success : NvmeStatus.InvalidField;
    }

    protected override NvmeStatus ReadLog(in NvmeCommand command, long offset, Span<byte> part)
    {
        if ((byte)command.Dword10 != DiscoveryLog)
        {
            return NvmeStatus.InvalidLogPage;
        }

        Span<byte> record = stackalloc byte[RecordBytes];
        int skipped = (int)(offset % RecordBytes);
        for (long index = offset / RecordBytes; index <= _entries.Length && !part.IsEmpty; index++)
        {
            record.Clear();
            if (index == 0)
            {
                WriteUInt64LittleEndian(record, _generation);
                WriteInt64LittleEndian(record[8..], _entries.Length);
            }
            else
            {
                WriteEntry(record, _entries[index - 1]);
            }

            int count = Math.Min(RecordBytes - skipped, part.Length);
            record.Slice(skipped, count).CopyTo(part);
            part = part[count..];
            skipped = 0;
        }

        return NvmeStatus.Success;
    }

    private static void WriteEntry(Span<byte> record, NvmeDiscoveryEntry entry)
    {
        const byte Tcp = 3, IPv4 = 1, IPv6 = 2, NvmSubsystem = 2, AdminDepth = 32;
        const ushort AnyController = 0xffff;
        record[0] = Tcp;
        record[1] = entry.Address.Contains(':') ? IPv6 : IPv4;
        record[2] = NvmSubsystem;
        WriteUInt16LittleEndian(record[4..], entry.Node);
        WriteUInt16LittleEndian(record[6..], AnyController);
        record[8] = AdminDepth;
        _ = Encoding.ASCII.GetBytes($"{entry.Port}", record[32..]);
        _ = Encoding.ASCII.GetBytes(NvmeProtocol.NameOf(entry.Subsystem), record[256..]);
        _ = Encoding.ASCII.GetBytes(entry.Address, record[512..]);
    }
}
