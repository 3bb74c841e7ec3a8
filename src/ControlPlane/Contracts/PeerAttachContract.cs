using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to attach a volume to a node.</summary>
internal sealed record PeerAttachRequest
{
    /// <summary>Its name.</summary>
    public required string Volume { get; init; }

    /// <summary>Whether to create a ublk device.</summary>
    public bool IsDevice { get; init; }

    /// <summary>The NBD address; empty for the default socket; null for no NBD.</summary>
    public string? Nbd { get; init; }

    /// <summary>Replaces <see cref="Nbd"/> if clients must use TLS.</summary>
    public SecureNbd? SecureNbd { get; init; }

    /// <summary>The path of its vhost-user socket; empty for the default one; null for none.</summary>
    public string? VhostUser { get; init; }

    /// <summary>Its export over NVMe/TCP; null for none.</summary>
    public NvmeOrder? Nvme { get; init; }

    /// <summary>Whether to take it over from another node, or from an earlier run of this daemon.</summary>
    public bool TakesOver { get; init; }

    /// <summary>The name of the only node that it may be taken from; null for any.</summary>
    public string? Holder { get; init; }

    /// <summary>Whether its frontends refuse writes.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>Whether the node that has the volume keeps it, and the two share it.</summary>
    public bool IsShare { get; init; }

    /// <summary>True if a service is about to use the volume, so that the hook starts nothing.</summary>
    public bool? IsForService { get; init; }

    /// <summary>Builds a request with the frontends of an earlier attachment.</summary>
    /// <param name="volume">Its name.</param>
    /// <param name="before">Its attachment.</param>
    public static PeerAttachRequest As(string volume, AttachmentRecord before) => new()
    {
        Volume = volume, IsDevice = before.IsDevice, Nbd = before.Nbd, SecureNbd = before.SecureNbd,
        VhostUser = before.VhostUser, Nvme = NvmeOrder.Continuing(before.Nvme),
        IsReadOnly = before.IsReadOnly,
    };
}

/// <summary>A request to detach a volume from a node.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="IsForced">Detach even if the device is in use; its users get I/O errors.</param>
internal sealed record PeerDetachRequest(string Volume, bool IsForced)
{
    /// <summary>Whether to spare an attachment with a frontend: the order may arrive late.</summary>
    public bool IsOnlyTemporary { get; init; }

    /// <summary>Whether to spare an attachment that was not made for a service.</summary>
    public bool IsOnlyForService { get; init; }

    /// <summary>Whether the volume is shared, and the other node keeps it.</summary>
    public bool IsUnshare { get; init; }
}
