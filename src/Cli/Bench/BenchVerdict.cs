namespace Ublk.Cli.Bench;

/// <summary>What takes the largest part of a request's time.</summary>
internal enum Bottleneck
{
    /// <summary>The figures do not tell.</summary>
    Unknown,
    Disk,
    Network,
    /// <summary>What neither explains: processor time, and disks that are slower than this node's.</summary>
    Nodes,
}

/// <summary>What limits a volume, derived from its figures without I/O.</summary>
/// <param name="Text">For people: one sentence.</param>
internal sealed record BenchVerdict(Bottleneck Limit, string Text)
{
    // A volume cannot be faster than its disk; up to this factor, that is the scatter of two measurements.
    private const double Scatter = 1.5;

    /// <summary>Whether the disk's flush is so cheap that a sync of every write costs little.</summary>
    public static bool HasCheapFlushes(IReadOnlyList<WorkloadResult> results) =>
        results.FirstOrDefault(one => one.Kind == WorkloadKind.Commit) is { Disk: { } commit } first &&
        results.Any(one => one is { Kind: WorkloadKind.Write, Depth: 1, Disk: { } write } &&
            one.SizeBytes <= first.SizeBytes && commit.P50Us <= write.P50Us * Scatter);

    /// <summary>
    /// Splits the median latency of commits, or without them of the lightest reads, into the local disk's
    /// time for the same workload, the round trips that a request must wait for, and the rest.
    /// </summary>
    /// <param name="results">At least one of commits or reads.</param>
    public static BenchVerdict Of(IReadOnlyList<WorkloadResult> results, ReplicaLayout replicas)
    {
        WorkloadResult judged = results
            .OrderBy(one => one.Kind).ThenBy(one => one.Depth).ThenBy(one => one.SizeBytes).First();
        bool isCommit = judged.Kind == WorkloadKind.Commit;
        string subject = isCommit ? "commits" : "reads";
        double totalUs = judged.Volume.P50Us;
        string takes = $"one takes {BenchText.Time(totalUs)}";

        // A commit waits twice for the farthest replica of the nearest quorum: for its write and its flush.
        int peers = (isCommit ? replicas.WriteQuorum : 1) - (replicas.HasLocalReplica ? 1 : 0);
        double? tripUs = peers == 0 ? 0 : replicas.Peers.Select(peer => peer.RoundTripUs)
            .Where(trip => trip is not null).Order().ElementAtOrDefault(peers - 1);
        double? networkUs = tripUs * (isCommit ? 2 : 1);
        if (judged.Disk?.P50Us is not { } diskUs || networkUs is not { } wireUs)
        {
            return new(Bottleneck.Unknown, $"What limits {subject} is unknown: {takes}, but the " +
                $"{(judged.Disk is null ? "disk" : "network")} could not be measured.");
        }

        if (diskUs > totalUs * Scatter)
        {
            return new(Bottleneck.Unknown, $"What limits {subject} is unknown: {takes}, but the disk alone " +
                $"needed {BenchText.Time(diskUs)}, so other work has disturbed it or the volume did not " +
                "wait for it.");
        }

        double restUs = totalUs - diskUs - wireUs;
        string parts = $"{takes}, the disk alone needs {BenchText.Time(diskUs)}, and " + (peers == 0
            ? "it waits for no other node"
            : $"{(isCommit ? "two round trips take" : "a round trip takes")} {BenchText.Time(wireUs)}");
        if (restUs > Math.Max(diskUs, wireUs))
        {
            return new(Bottleneck.Nodes,
                $"Neither this disk nor the network limits {subject}: {parts}; the " +
                $"other {BenchText.Time(restUs)} are the nodes' own work and waits for processors" +
                $"{(peers == 0 ? "" : " or slower disks")}.");
        }

        if (wireUs > diskUs)
        {
            return new(Bottleneck.Network, $"The network limits {subject}: {parts}.");
        }

        return new(Bottleneck.Disk, $"The disk limits {subject}: {parts}.");
    }
}
