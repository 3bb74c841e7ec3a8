using Ublk.Replication.Meters;
using Ublk.Replication.Pacing;
using Ublk.Replication.State;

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
    void OnHostReadEnded(ReplicaDriver driver, in ImageOperation read, int result);

    /// <summary>A block is corrupt.</summary>
    /// <param name="offsetBytes">Start of the 4 KiB.</param>
    void OnCorrupt(long offsetBytes);

    /// <summary>A block matches its checksum.</summary>
    /// <param name="offsetBytes">Start of the 4 KiB.</param>
    void OnIntact(long offsetBytes);

    /// <inheritdoc cref="CorruptBlocks.LeaveOut"/>
    RegionRuns WithoutCorrupt(RegionRuns regions);

    /// <summary>A stopped replica has no more I/O in flight.</summary>
    void OnReplicaQuiet(ReplicaDriver driver);
}
