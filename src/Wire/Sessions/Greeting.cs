using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Wire.Sessions;

/// <summary>The result of the handshake. Both sides reach the same result independently.</summary>
/// <param name="Refusal">Why the session is refused; null if it is accepted.</param>
/// <param name="Version">The version of the protocol.</param>
/// <param name="Features">The features that both offer.</param>
internal readonly record struct Greeting(GreetingRefusal? Refusal, byte Version, ulong Features)
{
    /// <summary>Evaluates the peer's handshake.</summary>
    /// <param name="proved">The authenticated peer; null if the connection is not authenticated.</param>
    public static Greeting Of(SessionOptions options, NodeId? proved, in Handshake theirs)
    {
        byte version = Math.Min(options.Versions.Newest, theirs.NewestVersion);
        GreetingRefusal? refusal = null;
        if (theirs.Cluster != options.Cluster)
        {
            refusal = new(CloseReason.WrongCluster, $"this is cluster {options.Cluster}");
        }
        else if (version < options.Versions.Oldest || version < theirs.OldestVersion)
        {
            refusal = new(
                CloseReason.Version,
                $"versions {options.Versions.Oldest} to {options.Versions.Newest} are supported here, " +
                $"{theirs.OldestVersion} to {theirs.NewestVersion} there; upgrade one version at a time");
        }
        else if (proved is { } node ? node != theirs.Node : !options.AllowsUnproved)
        {
            refusal = new(
                CloseReason.NotTrusted,
                proved is null ? "connections without TLS are not allowed here"
                    : $"the peer claims to be node {theirs.Node} with the certificate of node {proved}");
        }
        else if (options.Peer is { } wanted && wanted != theirs.Node)
        {
            refusal = new(CloseReason.NotTrusted, $"expected node {wanted}, but got node {theirs.Node}");
        }
        else if (theirs.Node.Value == 0 || (theirs.Node == options.Node && proved is null))
        {
            // An authenticated connection to itself is allowed: a writer reaches a new replica on its own
            // node by address.
            refusal = new(CloseReason.NotTrusted, $"peer node {theirs.Node} is this node itself, or invalid");
        }
        else if ((options.Features & (ulong)ProtocolVersion.RequiredFeatures & ~theirs.Features) != 0)
        {
            refusal = new(
                CloseReason.Version,
                $"node {theirs.Node} runs a release before 0.5; upgrade it to 0.5 first, or stop all nodes " +
                "and upgrade them together");
        }

        return new Greeting(refusal, version, options.Features & theirs.Features);
    }
}

/// <summary>Why a peer is refused.</summary>
/// <param name="Text">The human-readable reason.</param>
internal readonly record struct GreetingRefusal(CloseReason Reason, string Text);
