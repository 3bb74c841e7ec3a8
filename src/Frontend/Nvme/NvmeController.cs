using static Ublk.Frontend.Nvme.NvmeProtocol;

namespace Ublk.Frontend.Nvme;

/// <summary>The notices that a controller sends, as the bits by which a host enables them.</summary>
[Flags]
internal enum NvmeNotices : uint
{
    None = 0,
    NamespaceChanged = 1 << 8,
    PathChanged = 1 << 11,
    DiscoveryChanged = 1u << 31,
}

/// <summary>Answers the commands of an admin queue, always at once and without the volume's data.</summary>
internal abstract class NvmeController(NvmeSession session, ushort id)
{
    // Bounds what a stranger can make discovery hold. Hosts read a log in pieces of 4 KiB.
    private const int MaxLogBytes = 32 << 10;

    private const uint Enabled = 1, ShutdownRequested = 3 << 14;

    private uint _configuration;
    private NvmeNotices _enabled;
    private NvmeNotices _pending;
    private ushort? _eventRequest;

    protected enum Opcode : byte
    {
        GetLogPage = 0x02,
        Identify = 0x06,
        Abort = 0x08,
        SetFeatures = 0x09,
        GetFeatures = 0x0a,
        RequestEvent = 0x0c,
        KeepAlive = 0x18,
    }

    private enum Property : uint
    {
        Capabilities = 0x00,
        Version = 0x08,
        Configuration = 0x14,
        Status = 0x1c,
    }

    private enum Feature : byte
    {
        NumberOfQueues = 0x07,
        Notices = 0x0b,
        KeepAliveTimer = 0x0f,
    }

    public NvmeSession Session => session;

    public ushort Id => id;

    /// <summary>0 for no keep-alives.</summary>
    public uint KeepAliveMs { get; private set; } = session.Connect!.KeepAliveMs;

    public bool IsEnabled => (_configuration & (Enabled | ShutdownRequested)) == Enabled;

    protected virtual bool IsFlushing => false;

    public void Execute(in NvmeCommand command)
    {
        switch (command.Fabrics, (Opcode)command.Opcode)
        {
            case (FabricsCommand.GetProperty, _):
                Respond(command, ValueOf((Property)command.Dword11));
                break;
            case (FabricsCommand.SetProperty, _) when (Property)command.Dword11 == Property.Configuration:
                Configure(command.Dword12);
                Respond(command, 0);
                break;
            case (not null, _):
                Respond(command, null);
                break;
            case (_, Opcode.KeepAlive):
                Respond(command, 0);
                break;
            case (_, Opcode.Abort):
                Respond(command, 1); // It was not aborted.
                break;
            case (_, Opcode.GetFeatures or Opcode.SetFeatures):
                Respond(command, ExchangeFeature(command));
                break;
            case (_, Opcode.RequestEvent) when _eventRequest is null:
                _eventRequest = command.Id;
                break;
            case (_, Opcode.RequestEvent):
                session.Output.Respond(command.Id, NvmeStatus.TooManyEventRequests);
                break;
            case (_, Opcode.Identify or Opcode.GetLogPage):
                RespondWithData(command);
                break;
            default:
                session.Output.Respond(command.Id, NvmeStatus.InvalidOpcode);
                break;
        }

        Notify(NvmeNotices.None);
    }

    /// <summary>Fills a page of zeros.</summary>
    protected abstract NvmeStatus Identify(IdentifyKind kind, uint namespaceId, Span<byte> page);

    /// <summary>Fills zeros with a part of a log.</summary>
    protected abstract NvmeStatus ReadLog(in NvmeCommand command, long offset, Span<byte> part);

    /// <summary>The host has reset the controller, or shuts it down.</summary>
    protected virtual void OnDisabled()
    {
    }

    /// <summary>Sends notices now, or when the host next asks for an event.</summary>
    protected void Notify(NvmeNotices notices)
    {
        _pending |= notices;
        NvmeNotices due = _pending & _enabled;
        if (due != NvmeNotices.None && _eventRequest is { } request)
        {
            // The log to read, the cause, and the type "notice".
            (NvmeNotices sent, uint result) = due switch
            {
                NvmeNotices.DiscoveryChanged => (due, 0x70_f0_02u),
                NvmeNotices.NamespaceChanged => (due, 0x04_00_02u),
                _ => (NvmeNotices.PathChanged, 0x0c_03_02u),
            };
            _pending &= ~sent;
            _eventRequest = null;
            session.Output.Respond(request, NvmeStatus.Success, result);
        }
    }

    private void Respond(in NvmeCommand command, ulong? result) => session.Output.Respond(
        command.Id, result is null ? NvmeStatus.InvalidField : NvmeStatus.Success, result ?? 0);

    private ulong? ValueOf(Property property)
    {
        const ulong ContiguousQueues = 1 << 16, ReadyWithin15Seconds = 30 << 24, NvmCommands = 1ul << 37;
        const ulong ShuttingDown = 1 << 2, ShutDown = 2 << 2;
        return property switch
        {
            Property.Capabilities => (QueueDepth - 1) | ContiguousQueues | ReadyWithin15Seconds | NvmCommands,
            Property.Version => NvmeProtocol.Version,
            Property.Configuration => _configuration,
            Property.Status when (_configuration & ShutdownRequested) == 0 => _configuration & Enabled,
            Property.Status => (_configuration & Enabled) | (IsFlushing ? ShuttingDown : ShutDown),
            _ => null,
        };
    }

    private void Configure(uint configuration)
    {
        bool wasEnabled = IsEnabled;
        _configuration = configuration;
        if (wasEnabled && !IsEnabled)
        {
            _eventRequest = null;
            OnDisabled();
        }
    }

    private ulong? ExchangeFeature(in NvmeCommand command)
    {
        bool sets = (Opcode)command.Opcode == Opcode.SetFeatures;
        switch ((Feature)command.Dword10)
        {
            case Feature.NumberOfQueues:
                return 0; // The count begins at zero. One queue suffices, because a volume has one loop.
            case Feature.Notices:
                _enabled = sets ? (NvmeNotices)command.Dword11 : _enabled;
                return (ulong)_enabled;
            case Feature.KeepAliveTimer:
                KeepAliveMs = sets ? command.Dword11 : KeepAliveMs;
                return KeepAliveMs;
            default:
                return null;
        }
    }

    private void RespondWithData(in NvmeCommand command)
    {
        bool isLog = (Opcode)command.Opcode == Opcode.GetLogPage;
        long bytes = isLog ? 4 * ((command.Dword10 >> 16 | command.Dword11 << 16) + 1L) : IdentifyPages.Bytes;
        if (bytes != command.DataBytes || bytes > MaxLogBytes || (isLog && command.Dword13 != 0))
        {
            session.Output.Respond(command.Id, NvmeStatus.InvalidField);
            return;
        }

        Span<byte> data = stackalloc byte[(int)bytes];
        data.Clear();
        NvmeStatus status = isLog ? ReadLog(command, offset: command.Dword12, data)
            : Identify((IdentifyKind)command.Dword10, command.Namespace, data);
        if (status == NvmeStatus.Success)
        {
            session.Output.Respond(command.Id, data);
        }
        else
        {
            session.Output.Respond(command.Id, status);
        }
    }
}
