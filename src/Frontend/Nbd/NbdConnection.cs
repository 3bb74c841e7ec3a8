using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;
using Ublk.Wire.Transport;

namespace Ublk.Frontend.Nbd;

/// <summary>
/// Runs one connection: negotiation with optional TLS, requests, then close. Used on the loop's thread.
/// </summary>
internal sealed class NbdConnection
{
    private readonly NbdServer _server;
    private readonly NbdNegotiation _negotiation;
    private readonly RingConnection? _socket;
    private ConnectionContext _connection;
    private NbdTransmission? _transmission;
    private Phase _phase;
    private long _begunAt;
    private bool _isTimed;

    /// <summary>Nothing happens before <see cref="RunAsync"/>.</summary>
    /// <param name="connection">The connection; owned from now on.</param>
    public NbdConnection(NbdServer server, ConnectionContext connection)
    {
        _server = server;
        _connection = Accepted = connection;
        _socket = connection as RingConnection;
        _negotiation = new NbdNegotiation(server.NegotiationOptions, server.Exports);
    }

    private enum Phase : byte
    {
        Negotiating,
        Serving,
        Closing,
    }

    /// <summary>The connection as it came from the listener, without TLS.</summary>
    public ConnectionContext Accepted { get; }

    /// <summary>Completes when the connection's socket is closed; never fails.</summary>
    public Task Ended { get; private set; } = Task.CompletedTask;

    /// <summary>Why the client was disconnected; null after a normal close.</summary>
    public string? Complaint { get; private set; }

    /// <summary>How it has ended, unless the server has stopped.</summary>
    public NbdEnd End => (Complaint, _transmission) switch
    {
        (not null, _) or (_, { IsTargetGone: true }) => NbdEnd.CutOff,
        (_, { HasTargetFailed: true }) => NbdEnd.HungUpAfterError,
        _ => NbdEnd.HungUp,
    };

    /// <summary>Starts the negotiation.</summary>
    public void Start() => Ended = RunAsync();

    /// <summary>Server shutdown: finishes the requests in flight, then disconnects.</summary>
    public void Stop()
    {
        _negotiation.IsStopping = true;
        _transmission?.Stop();
        if (_phase == Phase.Negotiating)
        {
            Abort("the server is stopping");
        }
    }

    /// <summary>Disconnects at once.</summary>
    /// <param name="complaint">The reason.</param>
    public void Abort(string complaint)
    {
        Complaint ??= complaint;
        _connection.Abort(new ConnectionAbortedException(complaint));
    }

    /// <summary>Checks the time limits.</summary>
    /// <param name="nowNs">The clock, in nanoseconds.</param>
    public void OnTick(long nowNs)
    {
        _begunAt = _isTimed ? _begunAt : nowNs;
        _isTimed = true;
        var spent = TimeSpan.FromMicroseconds((nowNs - _begunAt) / 1000);
        string? complaint = _phase switch
        {
            Phase.Negotiating => spent > _server.Options.NegotiationLimit
                ? "the client has not chosen an export in time" : null,
            Phase.Serving => _transmission!.OnTick(nowNs),
            _ => spent > _server.Options.CloseLimit ? "the client did not disconnect in time" : null,
        };
        if (complaint is not null)
        {
            Abort(complaint);
        }

        // A connection that waits for its target neither reads nor sends, and would not notice.
        if (_transmission is { InFlightCount: > 0 } && _socket?.IsBroken() == true)
        {
            _transmission.Abandon();
        }
    }

    private async Task RunAsync()
    {
        try
        {
            if (await NegotiateAsync().ConfigureAwait(false))
            {
                await ServeAsync().ConfigureAwait(false);
            }

            Enter(Phase.Closing);
            await HangUpAsync().ConfigureAwait(false);
        }
        catch (Exception failure) when (failure is IOException or ConnectionAbortedException)
        {
            Complaint ??= failure.Message;
        }

        Enter(Phase.Closing);
        await _connection.DisposeAsync().ConfigureAwait(false);
        await _server.ForgetAsync(this).ConfigureAwait(false);
    }

    private void Enter(Phase phase)
    {
        _phase = phase;
        _isTimed = false;
    }

    private async Task<bool> NegotiateAsync()
    {
        NbdNegotiation.Greet(_connection.Transport.Output);
        await _connection.Transport.Output.FlushAsync().ConfigureAwait(false);
        while (_negotiation.Stage < NbdNegotiationStage.Agreed)
        {
            if (!await TakeMessageAsync(_connection.Transport).ConfigureAwait(false))
            {
                return false;
            }

            if (_negotiation.Stage == NbdNegotiationStage.Securing)
            {
                _connection = await _server.Options.Tls!.SecureAsync(_connection).ConfigureAwait(false);
                _negotiation.OnSecured();
            }
        }

        Complaint ??= _negotiation.Complaint;
        return _negotiation.Stage == NbdNegotiationStage.Agreed;
    }

    // Each reply is sent before the next message is parsed, so a client that does not read cannot make
    // replies pile up here.
    private async ValueTask<bool> TakeMessageAsync(IDuplexPipe pipes)
    {
        ReadResult read = await pipes.Input.ReadAsync().ConfigureAwait(false);
        NbdNegotiationStage stage = _negotiation.Stage;
        long taken = _negotiation.ParseInput(read.Buffer, pipes.Output);
        bool isWaiting = taken == 0 && _negotiation.Stage == stage;

        // Bytes sent in plain text must not be mistaken for bytes that came through TLS.
        bool isInjected = _negotiation.Stage == NbdNegotiationStage.Securing && taken < read.Buffer.Length;
        SequencePosition consumed = read.Buffer.GetPosition(taken);
        pipes.Input.AdvanceTo(consumed, isWaiting ? read.Buffer.End : consumed);
        await pipes.Output.FlushAsync().ConfigureAwait(false);
        if (isInjected)
        {
            Complaint ??= "the client sent unencrypted data after STARTTLS";
            return false;
        }

        return !(read.IsCompleted && isWaiting);
    }

    private async Task ServeAsync()
    {
        _transmission = new NbdTransmission(
            _connection.Transport, _negotiation.Agreement, _server.TransmissionOptions, _server.Pool);
        Enter(Phase.Serving);
        if (_negotiation.IsStopping)
        {
            _transmission.Stop();
        }

        await _transmission.RunAsync().ConfigureAwait(false);
        Complaint ??= _transmission.Complaint;
    }

    // Closing while the client still sends would lose its unread replies, so read until the client closes.
    private async Task HangUpAsync()
    {
        IDuplexPipe pipes = _connection.Transport;
        await pipes.Output.CompleteAsync().ConfigureAwait(false);
        while (true)
        {
            ReadResult read = await pipes.Input.ReadAsync().ConfigureAwait(false);
            pipes.Input.AdvanceTo(read.Buffer.End);
            if (read.IsCompleted)
            {
                return;
            }
        }
    }
}
