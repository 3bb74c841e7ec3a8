namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to give an attached volume the same frontends on a second node.</summary>
/// <param name="Node">Name of that node.</param>
/// <param name="Nbd">
/// The NBD address there: a path or HOST:PORT; empty for the default socket; null for the same as now.
/// </param>
internal sealed record ShareRequest(string Node, string? Nbd = null)
{
    /// <summary>Whether a TCP address is meant although the volume's export has no TLS.</summary>
    public bool? IsInsecure { get; init; }

    public static ShareRequest Checked(ShareRequest request)
    {
        // As in a takeover, the attachment decides on TLS.
        _ = RequestRules.Checked(new AttachRequest
        {
            Node = request.Node, Nbd = request.Nbd, IsInsecure = request.IsInsecure, TakesOver = true,
        });
        return request;
    }
}

/// <summary>A request to remove a shared volume from one of its two nodes.</summary>
/// <param name="Node">Name of that node.</param>
/// <param name="IsForced">Remove it even if it is in use there, or the node is unreachable.</param>
internal sealed record UnshareRequest(string Node, bool IsForced = false)
{
    public static UnshareRequest Checked(UnshareRequest request)
    {
        _ = RequestRules.Node(request.Node);
        return request;
    }
}

/// <summary>One of the two nodes of a shared volume.</summary>
/// <param name="Node">Name of the node.</param>
/// <param name="IsWriter">Whether it has the turn now.</param>
/// <param name="Device">Path of the device; null for none.</param>
/// <param name="Nbd">The address for NBD clients; null for none.</param>
/// <param name="Problem">Why the volume cannot be used there; null if it can.</param>
/// <param name="VhostUser">The path of the vhost-user socket; null for none.</param>
internal sealed record SharerView(
    string Node, bool IsWriter, string? Device = null, string? Nbd = null, string? Problem = null,
    string? VhostUser = null);

/// <summary>The two nodes that have a volume during a live migration.</summary>
/// <param name="Since">When it was shared.</param>
/// <param name="Source">The node that had it before.</param>
/// <param name="Destination">The node with which it was shared.</param>
internal sealed record SharingView(DateTimeOffset Since, SharerView Source, SharerView Destination);
