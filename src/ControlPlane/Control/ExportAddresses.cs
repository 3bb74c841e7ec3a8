using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>The ports and socket paths that attached volumes have taken on each node.</summary>
internal sealed class ExportAddresses(IReadOnlyList<VolumeRecord> volumes)
{
    private readonly ILookup<uint, (string Volume, string Address)> _taken = (
        from volume in volumes
        where HasAddress(volume.Attachment) || HasAddress(volume.Sharing?.Standby)
        from attachment in new[] { volume.Attachment, volume.Sharing?.Standby }.OfType<AttachmentRecord>()
        from address in Named(attachment.NbdAddress, attachment.VhostUser)
        select (attachment.Node, Use: (volume.Name, address))).ToLookup(one => one.Node, one => one.Use);

    /// <summary>Whether a volume that moves would find its addresses free on a node.</summary>
    /// <param name="from">The node that it leaves; null if that was removed.</param>
    public bool AreFree(string volume, AttachmentRecord attachment, NodeRecord? from, NodeRecord to) =>
        !HasAddress(attachment) ||
        !Named(HostChoice.NbdOn(attachment.NbdAddress, from, to), attachment.VhostUser).Any(
            wanted => _taken[to.Id].Any(use => use.Volume != volume && Collide(use.Address, wanted)));

    private static bool HasAddress(AttachmentRecord? attachment) =>
        (attachment?.NbdAddress ?? attachment?.VhostUser) is not null;

    // A default socket has the name of its volume, and the kernel finds a free port for port 0.
    private static IEnumerable<string> Named(string? nbd, string? vhostUser) =>
        new[] { nbd, vhostUser }.OfType<string>()
            .Where(address => address.Length > 0 && !address.EndsWith(":0", StringComparison.Ordinal));

    private static bool Collide(string one, string other) => one == other ||
        (HostPort.TryParse(one, out _) && HostPort.TryParse(other, out _) && PortOf(one) == PortOf(other) &&
            (HostPort.IsWildcard(one) || HostPort.IsWildcard(other)));

    private static string PortOf(string address) => address[address.LastIndexOf(':')..];
}
