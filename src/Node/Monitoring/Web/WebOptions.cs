using System.Net;
using System.Net.Security;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Monitoring.Web;

/// <summary>What a node shows to clients on other hosts, and whom it lets in.</summary>
/// <param name="State">Its own copy of the metadata, with the logins.</param>
internal sealed record WebCredentials(SslStreamCertificateContext Certificate, ClusterState State);

/// <summary>Where the web listener runs, and what a client may cost it.</summary>
/// <param name="Credentials">
/// Asked for each connection and request; gives null while the node belongs to no cluster. Null for plain
/// HTTP without logins.
/// </param>
internal sealed record WebOptions(IPEndPoint Listen, Func<WebCredentials?>? Credentials)
    : ListenerOptions(Listen)
{
    /// <summary>Cancelled when the daemon begins to stop its parts.</summary>
    public CancellationToken Stopping { get; init; }

    /// <summary>Time for making a reply, and for the client to take it.</summary>
    public TimeSpan ReplyLimit { get; init; } = TimeSpan.FromSeconds(60);
}
