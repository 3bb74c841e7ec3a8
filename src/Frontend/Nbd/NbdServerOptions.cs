using Microsoft.AspNetCore.Connections;

namespace Ublk.Frontend.Nbd;

/// <summary>Secures connections, after a client asked for that by STARTTLS.</summary>
public interface INbdTls
{
    /// <summary>
    /// Runs the server side of the TLS handshake and verifies the client. Called on the loop's thread. The
    /// task must complete on that thread, and the returned pipes must run their continuations there.
    /// </summary>
    /// <param name="connection">The connection; the returned connection owns it.</param>
    /// <returns>The secured connection.</returns>
    /// <exception cref="IOException">The handshake failed; the connection is closed.</exception>
    ValueTask<ConnectionContext> SecureAsync(ConnectionContext connection);
}

/// <summary>Decides who may connect. Called on the loop's thread.</summary>
public interface INbdGate
{
    /// <summary>Whether a new connection is served; otherwise it is closed.</summary>
    bool Admits(ConnectionContext connection);

    /// <summary>An admitted connection has closed.</summary>
    void OnEnded(ConnectionContext connection, NbdEnd how);
}

/// <summary>How a connection has ended.</summary>
public enum NbdEnd
{
    /// <summary>It broke, or the server has closed it.</summary>
    CutOff,
    /// <summary>The client has closed it in order.</summary>
    HungUp,
    /// <summary>The same, after the target had failed a request.</summary>
    HungUpAfterError,
}

/// <summary>Limits of a server. Each is per connection unless it says otherwise.</summary>
public sealed record NbdServerOptions
{
    /// <summary>Whether clients secure the connection; anything but none needs <see cref="Tls"/>.</summary>
    public NbdTlsPolicy TlsPolicy { get; init; }

    /// <summary>Secures connections; null without TLS.</summary>
    public INbdTls? Tls { get; init; }

    /// <summary>Null admits every client.</summary>
    public INbdGate? Gate { get; init; }

    /// <summary>
    /// Is told why a connection broke, or was closed after a client's error or timeout. Runs on the loop.
    /// </summary>
    public Action<string>? OnFault { get; init; }

    /// <summary>
    /// Maximum open connections over all listeners; further ones are closed. Connections that have not chosen
    /// an export count too, but only until <see cref="NegotiationLimit"/>.
    /// </summary>
    public int MaxConnections { get; init; } = 256;

    /// <summary>Maximum requests in flight, 1 or more. The next is read when one is answered.</summary>
    public int MaxRequests { get; init; } = 128;

    /// <summary>
    /// Memory for payload in bytes: 1 MiB or more, so that one client cannot have all of it. The longest read
    /// or write that is advertised is 32 MiB, this, or what the server's memory holds, whichever is least.
    /// </summary>
    public long MaxPayloadMemoryBytes { get; init; } = NbdProtocol.MaxPayloadBytes;

    /// <summary>Longest time until a client has chosen an export.</summary>
    public TimeSpan NegotiationLimit { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Longest time that a client may stall while it sends a request or reads replies.</summary>
    public TimeSpan StallLimit { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>
    /// Longest time without a request; zero for no limit. A mounted filesystem may be idle for days.
    /// </summary>
    public TimeSpan IdleLimit { get; init; }

    /// <summary>Longest wait for the client to close after the server has closed its side.</summary>
    public TimeSpan CloseLimit { get; init; } = TimeSpan.FromSeconds(1);
}
