namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// A volume's second node during a live migration. The two nodes take turns as the writer:
/// <see cref="VolumeRecord.Attachment"/> is always the one that has the turn.
/// </summary>
/// <param name="Standby">The node without the turn, and its frontends; its epoch means nothing.</param>
/// <param name="Source">The node that had the volume before it was shared.</param>
/// <param name="SinceMs">When it was shared, as Unix time in milliseconds.</param>
internal sealed record SharingRecord(AttachmentRecord Standby, uint Source, long SinceMs)
{
    /// <summary>Whether requests on the standby wait for the turn.</summary>
    public bool IsTurnWanted { get; init; }
}

/// <summary>Gives an attached volume a standby.</summary>
/// <param name="NowMs">Unix time in milliseconds, by the proposer's clock.</param>
internal sealed record ShareVolume(string Volume, AttachmentRecord Standby, long NowMs)
    : ClusterCommand, INamesVolume;

/// <summary>Ends a sharing. If the node that leaves has the turn, the other gets it.</summary>
internal sealed record UnshareVolume(string Volume, uint Node) : ClusterCommand, INamesVolume;

/// <summary>The standby asks for the turn.</summary>
/// <param name="Nonce">Identifies its daemon process.</param>
internal sealed record WantTurn(string Volume, uint Node, ulong Nonce) : ClusterCommand, INamesVolume;

/// <summary>The writer has released the volume. The standby gets new epochs, and they swap roles.</summary>
/// <param name="Epoch">The epoch of the attachment whose turn ends.</param>
internal sealed record PassTurn(string Volume, ulong Epoch) : ClusterCommand, INamesVolume;
