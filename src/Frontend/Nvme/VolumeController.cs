using Ublk.Wire.Blocks;
using static System.Buffers.Binary.BinaryPrimitives;
using static Ublk.Frontend.Nvme.NvmeProtocol;

namespace Ublk.Frontend.Nvme;

/// <summary>A host's path to a volume through this node: what it is told, and its I/O queue.</summary>
internal sealed class VolumeController(NvmeSession session, ushort id, NvmeSubsystem subsystem)
    : NvmeController(session, id)
{
    // A host may have booted just before its namespace ended. If it writes nothing for so long, the ended
    // namespace vanishes, and Linux takes the new one.
    private const long EndedNamespaceNs = 10 * SecondNs;

    // Linux disables each path whose size differs from the one that it has read last, which may be a late
    // answer of another node. So a notice is repeated, with pauses that double up to this one.
    private const long LastPauseNs = 32 * SecondNs;

    // Linux holds the requests for a namespace that has vanished as long as a dead node may still have it. So
    // an ended one is listed as accessible, to attract them and fail them. It is 0 if there is none.
    private uint _ended = subsystem.Export!.FencedNamespace;
    private uint _namespace = subsystem.Export.Namespace;
    private long _sizeBytes = subsystem.SizeBytes;
    private long? _endedAtNs;

    // Linux ignores the new namespace while another path has the ended one, so it is told to look again.
    private long _noticeAtNs = subsystem.Export.FencedNamespace == 0 ? long.MaxValue : 0;
    private long _pauseNs = SecondNs;
    private ulong _pathChanges;

    // The ended namespace that the host goes on using; null unless the host is fenced.
    private uint? _refused;

    private enum Log : byte
    {
        Errors = 0x01,
        Health = 0x02,
        Firmware = 0x03,
        ChangedNamespaces = 0x04,
        Effects = 0x05,
        Paths = 0x0c,
    }

    public NvmeSubsystem Subsystem => subsystem;

    public NvmeSession? IoSession { get; set; }

    /// <summary>Another address that has asked for a controller while this one existed, and when.</summary>
    public (string Address, long AtNs)? Contender { get; set; }

    public NvmePath? Path => IoSession is null ? null : new(
        subsystem.IsOptimized && _endedAtNs is null, IsFenced: _refused is not null, KeepAliveMs,
        Session.Connect!.Origin.Address);

    protected override bool IsFlushing => subsystem.IsFlushing;

    /// <summary>Whether an I/O command may go to the writer now.</summary>
    public NvmeStatus Admit(uint namespaceId, bool isRead)
    {
        if (namespaceId != subsystem.Export!.Namespace)
        {
            bool isListedForGood = namespaceId == _ended && _endedAtNs is null;
            _refused = !isRead || isListedForGood ? namespaceId : _refused;

            // Linux takes "invalid namespace" for "not supported", with which an fsync succeeds.
            return NvmeStatus.InternalError;
        }

        _refused = null;
        return subsystem.IsOptimized ? NvmeStatus.Success : NvmeStatus.PathInaccessible;
    }

    public void OnPathChanged()
    {
        _pathChanges++;

        // The host may have disabled this path for its size.
        Notify(NvmeNotices.PathChanged | (subsystem.IsOptimized ? NvmeNotices.NamespaceChanged : default));
    }

    public void OnTick(long nowNs)
    {
        if (subsystem.Export is { } export && _namespace != export.Namespace)
        {
            // A host that still has an ended namespace has not taken the one after it.
            bool hasEnded = _endedAtNs is not null || _refused == _ended;
            (_ended, _endedAtNs) = (hasEnded ? _ended : _namespace, nowNs);
            _namespace = export.Namespace;
            OnPathChanged();
        }

        if (nowNs - _endedAtNs > EndedNamespaceNs && _refused is null)
        {
            (_ended, _endedAtNs) = (0, null);
            (_noticeAtNs, _pauseNs) = (nowNs, SecondNs);
            OnPathChanged();
        }

        if (_sizeBytes != subsystem.SizeBytes)
        {
            _sizeBytes = subsystem.SizeBytes;
            (_noticeAtNs, _pauseNs) = (nowNs, SecondNs);
        }

        if (nowNs >= _noticeAtNs)
        {
            _noticeAtNs = _pauseNs > LastPauseNs ? long.MaxValue : nowNs + _pauseNs;
            _pauseNs *= 2;
            Notify(NvmeNotices.NamespaceChanged);
        }
    }

    protected override void OnDisabled()
    {
        IoSession?.End(complaint: null);
        subsystem.Flush();
    }

    protected override NvmeStatus Identify(IdentifyKind kind, uint namespaceId, Span<byte> page)
    {
        NvmeExport export = subsystem.Export!;
        switch (kind)
        {
            case IdentifyKind.Controller:
                IdentifyPages.VolumeController(page, Id, export);
                break;
            case IdentifyKind.CommandLimits:
                IdentifyPages.CommandLimits(page, export.Limits);
                break;
            case IdentifyKind.NamespaceList:
                IdentifyPages.NamespaceList(page, after: namespaceId, _namespace, _ended);
                break;
            case IdentifyKind.Namespace or IdentifyKind.NamespaceNames
                when _ended != 0 && namespaceId == _ended:
                return NvmeStatus.NamespaceNotReady; // Linux keeps its disk for it, but makes no new one.
            case IdentifyKind.Namespace when namespaceId != _namespace:
                break; // Zeros say that it does not exist.
            case IdentifyKind.Namespace when !subsystem.KnowsSize:
                return NvmeStatus.PathInaccessible; // An old size would shrink the host's disk.
            case IdentifyKind.Namespace:
                IdentifyPages.Namespace(page, export.Limits, subsystem.SizeBytes);
                break;
            case IdentifyKind.NamespaceNames when namespaceId != _namespace:
                return NvmeStatus.InvalidNamespace;
            case IdentifyKind.NamespaceNames:
                IdentifyPages.NamespaceNames(page, export.Id);
                break;
            default:
                return NvmeStatus.InvalidField;
        }

        return NvmeStatus.Success;
    }

    protected override NvmeStatus ReadLog(in NvmeCommand command, long offset, Span<byte> part)
    {
        Span<byte> log = stackalloc byte[2048];
        log.Clear();
        switch ((Log)command.Dword10)
        {
            case Log.Errors or Log.Firmware:
                break;
            case Log.Health:
                log[3] = 100; // The spare capacity in percent, of which monitors would otherwise warn.
                break;
            case Log.ChangedNamespaces:
                WriteUInt32LittleEndian(log, _namespace);
                break;
            case Log.Effects:
                WriteEffectsLog(log);
                break;
            case Log.Paths:
                WritePathLog(log, isGroupOnly: (command.Dword10 & 0x100) != 0);
                break;
            default:
                return NvmeStatus.InvalidLogPage;
        }

        log = log[(int)Math.Min(offset, log.Length)..];
        log[..Math.Min(log.Length, part.Length)].CopyTo(part);
        return NvmeStatus.Success;
    }

    // It has four bytes for each admin opcode, and then for each I/O opcode.
    private static void WriteEffectsLog(Span<byte> log)
    {
        const byte Supported = 1, ChangesData = 3;
        for (int opcode = 0; opcode <= byte.MaxValue; opcode++)
        {
            log[4 * opcode] = Enum.IsDefined((Opcode)opcode) ? Supported : default;
            log[1024 + (4 * opcode)] = NvmeRequest.OperationOf(opcode) switch
            {
                null => 0,
                BlockOperation.Read or BlockOperation.Flush => Supported,
                _ => ChangesData,
            };
        }
    }

    // The log of asymmetric namespace access (ANA): a header, and a group for each namespace.
    private void WritePathLog(Span<byte> log, bool isGroupOnly)
    {
        const byte Optimized = 1, Inaccessible = 3;
        WriteUInt64LittleEndian(log, _pathChanges);
        AddGroup(log, IdentifyPages.PathGroup, _namespace, subsystem.IsOptimized ? Optimized : Inaccessible);
        if (_ended != 0)
        {
            AddGroup(log, IdentifyPages.EndedGroup, _ended, Optimized);
        }

        void AddGroup(Span<byte> log, byte groupId, uint namespaceId, byte state)
        {
            int index = log[8]++;
            Span<byte> group = log[(16 + (index * (isGroupOnly ? 32 : 36)))..];
            group[0] = groupId;
            WriteUInt64LittleEndian(group[8..], _pathChanges + 1);
            group[16] = state;
            if (!isGroupOnly)
            {
                group[4] = 1;
                WriteUInt32LittleEndian(group[32..], namespaceId);
            }
        }
    }
}
