using static Ublk.Frontend.Nvme.NvmeProtocol;

namespace Ublk.Frontend.Nvme;

internal enum SessionStage : byte
{
    Initializing,
    Connecting,

    /// <summary>The host waits for the answer to Connect, and the session may move to another loop.</summary>
    Admitting,
    Authenticating,
    Serving,
    Ended,
}

/// <summary>
/// The protocol of one connection, which becomes an admin queue or an I/O queue. Until the host has proved
/// its key, it changes nothing of a subsystem. It has no clock or socket; one thread uses it at a time.
/// </summary>
/// <param name="address">The host's IP address.</param>
internal sealed class NvmeSession(INvmeLink link, string address, long beganAtNs) : IPduHandler
{
    private const long HandshakeNs = 15 * SecondNs;
    private const long StallNs = 30 * SecondNs;

    // Linux 6.1 sends no keep-alive until its I/O queue is connected.
    private const long KeepAliveGraceNs = 5 * SecondNs;

    // Discovery is open to all, so a connection that shows no life must not keep its place.
    private const long DiscoveryIdleNs = 120 * SecondNs;

    private readonly long _handshakeEndNs = beganAtNs + HandshakeNs;
    private PduType _type;
    private NvmeCommand _command;
    private byte[] _data = [];
    private NvmeSubsystem? _subsystem;
    private ushort _controllerId;
    private string? _key;
    private ChapExchange? _chap;
    private NvmeController? _controller;
    private NvmeIoQueue? _io;
    private bool _isForIo;
    private long _nowNs = beganAtNs;
    private long _heardAtNs = beganAtNs;

    public PduWriter Output => field ??= new(link);

    public SessionStage Stage { get; private set; }

    public bool IsEnded => Stage == SessionStage.Ended;

    /// <summary>Null until the host has sent it.</summary>
    public NvmeConnect? Connect { get; private set; }

    /// <summary>What the host has done wrong, with "it" for the host; null for nothing.</summary>
    public string? Complaint { get; private set; }

    /// <summary>When an admin queue last received anything, to within a tick.</summary>
    public long HeardAtNs => _heardAtNs;

    private PduReader Reader => field ??= new(this);

    public void Receive(ReadOnlySpan<byte> bytes)
    {
        _heardAtNs = _nowNs;
        try
        {
            while (!bytes.IsEmpty && !IsEnded)
            {
                bytes = bytes[Reader.Read(bytes)..];
            }
        }
        catch (PduException broken)
        {
            Output.Terminate(broken.Error);
            End(broken.Message);
        }
    }

    /// <summary>Answers Connect for discovery.</summary>
    public void Admit(Func<NvmeDiscoveryEntry[]> list, ushort controllerId)
    {
        (_controller, Stage) = (new DiscoveryController(this, controllerId, list), SessionStage.Serving);
        Output.Respond(_command.Id, NvmeStatus.Success, controllerId);
    }

    /// <summary>Answers Connect for a volume.</summary>
    /// <param name="subsystem">Null if it is certain that the host has no such volume.</param>
    /// <param name="controllerId">For a new controller; no other node may use it.</param>
    public void Admit(NvmeSubsystem? subsystem, ushort controllerId)
    {
        const uint MustAuthenticate = 1 << 17;
        if (subsystem is null)
        {
            Refuse(NvmeStatus.InvalidHost, $"it has no volume with the name {Connect!.Subsystem}");
            return;
        }

        subsystem.Refresh(_nowNs);
        (_subsystem, _key, Stage) = (subsystem, subsystem.Export?.Key, SessionStage.Authenticating);
        _controllerId = Connect!.Queue == 0 ? controllerId : Connect.Controller;
        if (_key is not null || TryServe())
        {
            Output.Respond(
                _command.Id, NvmeStatus.Success, _controllerId | (_key is null ? 0 : MustAuthenticate));
        }
    }

    /// <summary>
    /// Tells the host to connect again later, and leaves it to the host to close. While Linux connects, it
    /// does not notice a closed connection, and would wait a minute for its answer.
    /// </summary>
    public void Defer(string? complaint = null)
    {
        (Stage, Complaint) = (SessionStage.Authenticating, complaint);
        Output.Respond(_command.Id, NvmeStatus.ControllerBusy);
    }

    /// <summary>Checks the time limits and looks for news; call about twice a second.</summary>
    public void OnTick(long nowNs)
    {
        _nowNs = nowNs;
        if (_io is { AwaitsData: false } && !Reader.IsInPdu)
        {
            _heardAtNs = nowNs;
        }

        if (Lateness() is { } complaint)
        {
            End(complaint);
        }

        if (Stage == SessionStage.Serving && _io is null)
        {
            (_controller as DiscoveryController)?.Refresh(nowNs);
            _subsystem?.Refresh(nowNs);
            _subsystem?.Controller?.OnTick(nowNs);
        }
    }

    /// <summary>From now on, no request of this connection begins or is answered.</summary>
    public void End(string? complaint)
    {
        if (IsEnded)
        {
            return;
        }

        // Linux closes without a word if it has no secret. With a complaint, this side ends the connection.
        if (Stage == SessionStage.Authenticating && _key is not null &&
            (_chap is null ? complaint is null : _chap.Problem is not null))
        {
            _subsystem!.OnProofFailed(new(address, _chap?.Problem ?? "it has offered no secret"));
        }

        (Stage, Complaint) = (SessionStage.Ended, Complaint ?? complaint);
        link.Close();
        if (_controller is not VolumeController controller)
        {
            return;
        }

        if (_io is null)
        {
            controller.IoSession?.End(complaint: null);
            controller.Subsystem.RemoveController();
        }
        else
        {
            // The controller stays: Linux closes its I/O queue before it shuts the controller down.
            controller.IoSession = null;
            controller.Subsystem.Drain(_io);
        }
    }

    /// <inheritdoc cref="NvmeIoQueue.Release"/>
    public void Release() => _io?.Release();

    void IPduHandler.OnHeader(PduType type, ReadOnlySpan<byte> header, int dataBytes)
    {
        (_type, _isForIo) = (type, type == PduType.H2CData);
        switch (type, Stage)
        {
            case (PduType.ICReq, SessionStage.Initializing) when dataBytes == 0:
                Initialize(header);
                break;
            case (PduType.Command, not (SessionStage.Initializing or SessionStage.Admitting)):
                BeginCommand(header[CommonHeaderBytes..], dataBytes);
                break;
            case (PduType.H2CData, _) when _io is not null:
                _io.OnDataHeader(header, dataBytes);
                break;
            default:
                throw new PduException(PduError.OutOfSequence, $"it has sent {type} out of turn");
        }
    }

    void IPduHandler.OnData(int offset, ReadOnlySpan<byte> piece)
    {
        if (_isForIo)
        {
            _io!.OnData(offset, piece);
        }
        else
        {
            piece.CopyTo(_data.AsSpan(offset));
        }
    }

    void IPduHandler.OnEnd()
    {
        if (_isForIo)
        {
            _io!.OnEnd();
        }
        else if (_type == PduType.Command)
        {
            Execute();
        }
    }

    private string? Lateness()
    {
        long silentNs = _nowNs - _heardAtNs;
        if (Stage < SessionStage.Serving)
        {
            return _nowNs > _handshakeEndNs ? "it has not connected and authenticated in time" : null;
        }

        if (silentNs > StallNs && (_io is not null || Reader.IsInPdu))
        {
            return "it has stalled in the middle of a request";
        }

        long limitNs = _controller switch
        {
            { KeepAliveMs: > 0 and var ms } when _io is null => (ms * 1_000_000L) + KeepAliveGraceNs,
            DiscoveryController => DiscoveryIdleNs,
            _ => long.MaxValue,
        };
        return silentNs > limitNs ? "it has sent no keep-alive in time" : null;
    }

    private void Initialize(ReadOnlySpan<byte> request)
    {
        if (request[8..11].ContainsAnyExcept((byte)0))
        {
            throw new PduException(PduError.UnsupportedParameter, "it wants another version or alignment");
        }

        Output.Digests = (PduFlags)request[11] & (PduFlags.HeaderDigest | PduFlags.DataDigest);
        Reader.Digests = Output.Digests;
        Stage = SessionStage.Connecting;
        Output.Initialize();
    }

    private void BeginCommand(ReadOnlySpan<byte> entry, int dataBytes)
    {
        if (link.IsOverrun)
        {
            throw new PduException(PduError.OutOfSequence, "it sends commands without reading the answers");
        }

        _command = new NvmeCommand(entry);
        _isForIo = _io is not null && _command.Fabrics is null;
        if (dataBytes != (_command.IsInline ? _command.DataBytes : 0) ||
            dataBytes > (_isForIo ? MaxInlineBytes : MaxAdminInlineBytes))
        {
            throw new PduException(PduError.TooMuchData, "the data in its command has a wrong length");
        }

        if (_isForIo)
        {
            _io!.OnCommand(_command);
        }
        else
        {
            _data = dataBytes == 0 ? [] : new byte[dataBytes];
        }
    }

    private void Execute()
    {
        switch (Stage, _command.Fabrics)
        {
            case (SessionStage.Connecting, FabricsCommand.Connect) when _data.Length == NvmeConnect.DataBytes:
                Connect = NvmeConnect.Parse(_command, _data, address);
                (Output.Queue, Stage) = ((Connect.Queue, Connect.Depth), SessionStage.Admitting);
                if (Connect.Depth > QueueDepth ||
                    Connect.Queue > (Connect.Subsystem == DiscoveryName ? 0 : 1))
                {
                    Refuse(NvmeStatus.InvalidConnect, "it wants more queues, or deeper ones, than it may");
                }

                break;
            case (SessionStage.Connecting, _):
                Refuse(NvmeStatus.OutOfSequence, "its first command is not Connect");
                break;
            case (_, FabricsCommand.SendAuthentication) when _key is not null:
                _chap ??= new ChapExchange(Convert.FromBase64String(_key), Connect!);
                _chap.Accept(_data);
                Output.Respond(_command.Id, NvmeStatus.Success);
                break;
            case (_, FabricsCommand.ReceiveAuthentication) when _chap is not null &&
                _command.DataBytes >= _chap.Answer.Length && _command.DataBytes <= MaxAdminInlineBytes:
                AnswerAuthentication(_chap);
                break;
            case (SessionStage.Authenticating, _):
                Refuse(NvmeStatus.AuthenticationRequired, "it has not proved the volume's secret");
                break;
            case var _ when _io is null:
                // The answer must not be older than what the node knows.
                _subsystem?.Refresh(_nowNs);
                if (!IsEnded)
                {
                    _controller!.Execute(_command);
                }

                break;
            default:
                Output.Respond(_command.Id, NvmeStatus.InvalidOpcode);
                break;
        }
    }

    private void AnswerAuthentication(ChapExchange chap)
    {
        if (chap.IsProven)
        {
            if (Stage == SessionStage.Authenticating && !TryServe())
            {
                return;
            }

            _chap = null; // The host may authenticate again at any time.
        }

        byte[] answer = new byte[_command.DataBytes];
        chap.Answer.CopyTo(answer, 0);
        Output.Respond(_command.Id, answer);
        if (chap.Problem is { } problem)
        {
            End(problem);
        }
    }

    private bool TryServe()
    {
        Complaint = null;
        NvmeSubsystem subsystem = _subsystem!;
        subsystem.Refresh(_nowNs);
        VolumeController? current = subsystem.Controller;
        if (subsystem.Export?.Host != Connect!.Host || subsystem.Export.Key != _key)
        {
            Defer();
        }
        else if (!subsystem.AdmitMachine(Connect))
        {
            Defer(NvmeSubsystem.SecondMachine);
        }
        else if (current?.Session.Connect!.Origin is { } other && other != Connect.Origin)
        {
            if (other.Address != Connect.Origin.Address)
            {
                current.Contender ??= (Connect.Origin.Address, _nowNs);
            }

            Defer($"a host with the same name is connected from {other.Address}");
        }
        else if (Connect.Queue == 0)
        {
            var controller = new VolumeController(this, _controllerId, subsystem);
            subsystem.Add(controller);
            (_controller, Stage) = (controller, SessionStage.Serving);
        }
        else if (current is { IsEnabled: true, IoSession: null } && current.Id == _controllerId)
        {
            (_controller, _io, Stage) = (current, new NvmeIoQueue(this, current), SessionStage.Serving);
            current.IoSession = this;
            subsystem.Update();
        }
        else
        {
            Defer();
        }

        return Stage == SessionStage.Serving;
    }

    private void Refuse(NvmeStatus status, string complaint)
    {
        Output.Respond(_command.Id, status);
        End(complaint);
    }
}
