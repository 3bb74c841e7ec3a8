using System.Net;
using Microsoft.AspNetCore.Connections;
using Ublk.Wire.Messages;
using Ublk.Wire.Transport;

namespace Ublk.Wire.Sessions;

/// <summary>Runs incoming sessions, each on its connection's thread.</summary>
public interface ISessionHost
{
    /// <summary>Runs a session on an incoming connection.</summary>
    /// <param name="connection">The connection; the host takes ownership.</param>
    /// <param name="onOpened">Must be called when the handshake is complete.</param>
    /// <returns>Completes when the session ends.</returns>
    Task<SessionEnd> RunAsync(ConnectionContext connection, Action onOpened);
}

/// <summary>Limits on incoming connections.</summary>
public sealed record SessionAcceptorOptions
{
    /// <summary>Maximum concurrent sessions. Further connections are closed.</summary>
    public int MaxSessions { get; init; } = 1024;

    /// <summary>
    /// Maximum connections that are still in the handshake. They cost little, and the limit keeps
    /// unidentified clients from crowding out identified peers.
    /// </summary>
    public int MaxGreetings { get; init; } = 64;

    /// <summary>Maximum pairs of peer and refusal reason remembered, so that each is reported once.</summary>
    public int MaxKnownRefusals { get; init; } = 1024;
}

/// <summary>
/// Accepts connections from any transport up to a limit, with a lower limit for unidentified peers. Refusals
/// are counted by reason, and reported once per peer and reason. Call from any thread.
/// </summary>
/// <param name="onRefused">Called with the peer's address and the reason, once for each such pair.</param>
public sealed class SessionAcceptor(
    SessionAcceptorOptions options, ISessionHost host, Action<string, SessionEnd> onRefused)
    : ConnectionHandler
{
    private readonly Lock _lock = new();
    private readonly Dictionary<CloseReason, long> _refused = [];
    private readonly HashSet<(string Peer, CloseReason Reason)> _told = [];
    private int _sessions;
    private int _greetings;

    /// <summary>Sessions whose peer is known.</summary>
    public int SessionCount
    {
        get
        {
            lock (_lock)
            {
                return _sessions;
            }
        }
    }

    /// <summary>Connections that are still in the handshake.</summary>
    public int GreetingCount
    {
        get
        {
            lock (_lock)
            {
                return _greetings;
            }
        }
    }

    /// <summary>How often connections were refused for a reason.</summary>
    public long RefusedCount(CloseReason reason)
    {
        lock (_lock)
        {
            return _refused.GetValueOrDefault(reason);
        }
    }

    /// <summary>Accepts connections until the listener is unbound.</summary>
    public async Task ListenAsync(IConnectionListener listener)
    {
        string name = $"replica port {listener.EndPoint}";
        while (await AcceptLoop.NextAsync(name, listener.AcceptAsync, TimeProvider.System)
            .ConfigureAwait(false) is { } connection)
        {
            Background.Start("session with another node", OnConnectedAsync(connection));
        }
    }

    /// <inheritdoc/>
    public override async Task OnConnectedAsync(ConnectionContext connection)
    {
        string peer = PeerOf(connection.RemoteEndPoint);
        if (!TryBegin())
        {
            const string Text = "too many connections";
            Count(peer, new SessionEnd(SessionEndCause.Refused, CloseReason.Overloaded, Text));
            connection.Abort(new ConnectionAbortedException(Text));
            await connection.DisposeAsync().ConfigureAwait(false);
            return;
        }

        bool isOpened = false;
        SessionEnd? end = null;
        try
        {
            end = await host.RunAsync(connection, () => Open(ref isOpened)).ConfigureAwait(false);
        }
        finally
        {
            End(isOpened);
        }

        if (end.Cause == SessionEndCause.Refused)
        {
            Count(peer, end);
        }
    }

    private bool TryBegin()
    {
        lock (_lock)
        {
            bool hasRoom = _greetings < options.MaxGreetings && _sessions + _greetings < options.MaxSessions;
            Move(hasRoom ? 1 : 0, 0);
            return hasRoom;
        }
    }

    private void Move(int greetings, int sessions)
    {
        _greetings += greetings;
        _sessions += sessions;
        WireMeters.Greeting(greetings);
        WireMeters.Session(sessions);
    }

    private void Open(ref bool isOpened)
    {
        lock (_lock)
        {
            if (!isOpened)
            {
                isOpened = true;
                Move(-1, 1);
            }
        }
    }

    private void End(bool isOpened)
    {
        lock (_lock)
        {
            Move(isOpened ? 0 : -1, isOpened ? -1 : 0);
        }
    }

    private void Count(string peer, SessionEnd end)
    {
        WireMeters.Refused(end.Reason);
        bool isNew;
        lock (_lock)
        {
            _refused[end.Reason] = _refused.GetValueOrDefault(end.Reason) + 1;
            isNew = _told.Count < options.MaxKnownRefusals && _told.Add((peer, end.Reason));
        }

        if (isNew)
        {
            onRefused(peer, end);
        }
    }

    // Omits the port, which differs for each connection.
    private static string PeerOf(EndPoint? endPoint) =>
        endPoint is IPEndPoint address ? address.Address.ToString() : endPoint?.ToString() ?? "unknown";
}
