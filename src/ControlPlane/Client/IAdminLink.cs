using Ublk.Common;

namespace Ublk.ControlPlane.Client;

/// <summary>The way to a daemon: its socket on this host, or the nodes of a remote cluster.</summary>
internal interface IAdminLink : IDisposable
{
    /// <summary>Where the last connection went, for messages.</summary>
    string Place { get; }

    /// <summary>Takes whole requests, if the link has no connections.</summary>
    HttpMessageHandler? Handler => null;

    /// <summary>Opens a connection, and sends no request on it.</summary>
    /// <exception cref="CommandException">No daemon can be reached.</exception>
    ValueTask<Stream> ConnectAsync(CancellationToken cancellationToken);

    /// <summary>Has the next connection go to another daemon; false if all have had their turn.</summary>
    /// <param name="tried">How many daemons have declined the request.</param>
    bool TryAnother(int tried);
}
