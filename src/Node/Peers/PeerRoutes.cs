namespace Ublk.Node.Peers;

/// <summary>The HTTP paths of requests between nodes.</summary>
internal static class PeerRoutes
{
    /// <summary>
    /// The authority certificates and this node's key handovers, PEM; needs no authentication.
    /// </summary>
    public const string Authority = "v1/authority";

    /// <summary>Joins the cluster; needs a token.</summary>
    public const string Join = "v1/join";

    /// <summary>The same, as a witness of release 0.5 asks for it.</summary>
    public const string JoinAsWitness = "v1/join-as-witness";

    public const string Certify = "v1/certify";

    public const string Commands = "v1/metadata/commands";

    public const string View = "v1/metadata/view";

    public const string Barrier = "v1/metadata/barrier";

    /// <summary>In the query of a command or a barrier: pass it on to the leader.</summary>
    public const string Relay = "relay";

    public const string Invite = "v1/metadata/invite";

    public const string Dismiss = "v1/metadata/dismiss";

    public const string Heartbeat = "v1/node/heartbeat";

    public const string Addresses = "v1/node/addresses";
}
