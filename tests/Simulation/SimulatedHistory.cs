using Ublk.Tests.Simulation.Cluster;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation;

/// <summary>What the faults of a history are aimed at.</summary>
internal enum HistoryKind
{
    /// <summary>Faults of all kinds at random times; at the end a disk decays and is scrubbed.</summary>
    Mixed,
    /// <summary>A short one: a replica is copied to, another one is lost, a few faults follow.</summary>
    SecondLoss,
    /// <summary>A mixed one without decay, in which replicas are cut and read all the time.</summary>
    Snapshots,
    /// <summary>A short one with a witness: replicas are excluded, and return.</summary>
    Witness,
    /// <summary>
    /// A short mixed one, in which the volume grows often and gets a longer ring each time.
    /// </summary>
    Growth,
    /// <summary>Short histories in which a disk rots while nodes crash, reboot and lose power.</summary>
    Rot,
}

/// <summary>A history that has kept all guarantees.</summary>
/// <param name="Fingerprint">Equal for two runs of one seed.</param>
/// <param name="HasSecondLoss">Whether an in-sync replica was lost during the resync of another.</param>
/// <param name="Snapshots">How many snapshots were taken and judged.</param>
/// <param name="Exclusions">How many exclusions the log has accepted.</param>
/// <param name="Batches">How many batches were begun for spare replicas.</param>
/// <param name="ImagesRefused">How many images were lost, and refused when they were opened.</param>
/// <param name="LossesTold">How often the host was told that a power cut may have taken its writes.</param>
/// <param name="RingsCutOff">How often a kill or a power cut came during the move to a longer ring.</param>
/// <param name="Backlogs">How often a replica has caught up from a backlog at the writer.</param>
internal readonly record struct SimulatedHistory(
    ulong Fingerprint, bool HasSecondLoss, int Snapshots, int Exclusions, int Batches, int ImagesRefused,
    int LossesTold, int RingsCutOff, int Backlogs)
{
    /// <inheritdoc cref="ClusterWorld.HolesSkipped"/>
    public int HolesSkipped { get; init; }

    /// <inheritdoc cref="ClusterWorld.RelayedWrites"/>
    public int RelayedWrites { get; init; }

    /// <inheritdoc cref="ClusterWorld.UnverifiedRot"/>
    public int UnverifiedRot { get; init; }

    /// <inheritdoc cref="ReplicaWatch.SparingJoins"/>
    public int SparingJoins { get; init; }

    /// <inheritdoc cref="ReplicaWatch.StartsAfterOutage"/>
    public int StartsAfterOutage { get; init; }

    /// <inheritdoc cref="ClusterHistory.ExactReboots"/>
    public int ExactReboots { get; init; }

    /// <summary>Runs the history of a seed.</summary>
    /// <param name="pools">Memory; may be used by one history at a time.</param>
    /// <exception cref="Judge.HistoryException">A guarantee was violated.</exception>
    public static SimulatedHistory Run(HistoryKind kind, ulong seed, WorldPools pools) =>
        ClusterHistory.Run(SimulationOptions.Draw(kind, seed), pools);
}
