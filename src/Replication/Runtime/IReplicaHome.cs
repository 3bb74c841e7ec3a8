using Ublk.Replication.Checksums;
using Ublk.Replication.Meters;
using Ublk.Replication.Pacing;

namespace Ublk.Replication.Runtime;

/// <summary>Callbacks from a replica's driver; called within the turn.</summary>
internal interface IReplicaHome
{
    /// <inheritdoc cref="IReplicaImageOwner.Impairment"/>
    DiskImpairment? Impairment { get; }

    /// <inheritdoc cref="IReplicaImageOwner.Meter"/>
    DiskMeter Meter { get; }

    /// <summary>Shared with the other replicas on its disk.</summary>
    Contention Contention { get; }

    /// <summary>A read of the host has ended.</summary>
    /// <param name="result">Bytes, or −errno.</param>
    void OnHostReadEnded(ReplicaDriver driver, in HostRead read, int result);

    /// <summary>Another block is corrupt, or the last one is intact again.</summary>
    void OnDamageChanged();

    /// <summary>A stopped replica has no more I/O in flight.</summary>
    void OnReplicaQuiet(ReplicaDriver driver);
}
