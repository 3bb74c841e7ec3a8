using Ublk.Wire.Blocks;
using static System.Buffers.Binary.BinaryPrimitives;
using static Ublk.Frontend.Nvme.NvmeProtocol;

namespace Ublk.Frontend.Nvme;

/// <summary>A host's path to a volume through this node: what it is told, and its I/O queue.</summary>
internal sealed class VolumeController(NvmeSession session, ushort id, NvmeSubsystem subsystem)
    : NvmeController(session, id)
{
    // Linux holds the requests for a namespace that has vanished as long as a dead node may still have it. So
    // an ended namespace stays for a while, to attract them and fail them; and for good if the host writes.
    private const long EndedNamespaceNs = 10 * SecondNs;

    // Linux disables each path whose size differs from the one that it has read last, which may be a late
    // answer of another node. So a notice is repeated, with pauses that double up to this one.
    private const long LastPauseNs = 32 * SecondNs;

    private uint _namespace = subsystem.Export!.Namespace;
    private long _sizeBytes = subsystem.SizeBytes;
    private long? _endedAtNs;
    private long _noticeAtNs = long.MaxValue;
    private long _pauseNs;
    private ulong _pathChanges;
    private bool _isFenced;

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

    public NvmePath? Path =>
        IoSession is null ? null : new(subsystem.IsOptimized && !HasEndedNamespace, _isFenced, KeepAliveMs);

    protected override bool IsFlushing => subsystem.IsFlushing;

    private bool HasEndedNamespace => _namespace != subsystem.Export?.Namespace;

    /// <summary>Whether an I/O command may go to the writer now.</summary>
    public NvmeStatus Admit(uint namespaceId, bool isRead)
    {
        if (namespaceId != subsystem.Export!.Namespace)
        {
            // Linux takes "invalid namespace" for "not supported", with which an fsync succeeds.
            _isFenced |= !isRead;
            return NvmeStatus.InternalError;
        }

        _isFenced = false;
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
        if (HasEndedNamespace && _endedAtNs is null)
        {
            _endedAtNs = nowNs;
            OnPathChanged();
        }

        if (nowNs - _endedAtNs > EndedNamespaceNs && !_isFenced)
        {
            (_namespace, _endedAtNs) = (subsystem.Export!.Namespace, null);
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
                WriteUInt32LittleEndian(page, namespaceId < _namespace ? _namespace : 0);
                break;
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

    // The log of asymmetric namespace access (ANA): a header, one group, and its one namespace.
    private void WritePathLog(Span<byte> log, bool isGroupOnly)
    {
        const byte Optimized = 1, Inaccessible = 3;
        WriteUInt64LittleEndian(log, _pathChanges);
        log[8] = 1;
        log[16] = IdentifyPages.PathGroup;
        WriteUInt64LittleEndian(log[24..], _pathChanges + 1);
        log[32] = subsystem.IsOptimized || HasEndedNamespace ? Optimized : Inaccessible;
        if (!isGroupOnly)
        {
            log[20] = 1;
            WriteUInt32LittleEndian(log[48..], _namespace);
        }
    }
}
