using Ublk.Common;

namespace Ublk.Cli.Bench;

/// <summary>What a workload does.</summary>
internal enum WorkloadKind
{
    /// <summary>A write, and a flush when it has completed.</summary>
    Commit,
    Read,
    Write,
}

/// <summary>Requests of one kind and size, with a fixed number in flight.</summary>
internal sealed record Workload(WorkloadKind Kind, int SizeBytes, int Depth)
{
    /// <summary>Requests from this size on are sequential, and are judged by their bytes.</summary>
    public const int LargeBytes = 256 << 10;

    public bool IsLarge => SizeBytes >= LargeBytes;

    /// <summary>Commits are sequential too, as in a database's log.</summary>
    public bool IsSequential => IsLarge || Kind == WorkloadKind.Commit;

    public override string ToString() =>
        $"{Kind.ToString().ToLowerInvariant()} {Sizes.Format(SizeBytes)}, depth {Depth}";
}

/// <summary>What the operator has asked a benchmark to do.</summary>
/// <param name="Duration">How long each is measured.</param>
/// <param name="SpanBytes">How much of the start of the volume they use; whole MiB.</param>
internal sealed record BenchPlan(
    string Volume, IReadOnlyList<Workload> Workloads, TimeSpan Duration, long SpanBytes)
{
    public const int Mebibyte = 1 << 20;

    /// <summary>The most requests that an NBD connection or a queue of a device has in flight.</summary>
    public const int MaxDepth = 128;

    /// <summary>A volume with the smallest write window still takes this in one request.</summary>
    public const int MaxSizeBytes = 4 * Mebibyte;

    /// <summary>Writes the span before the workloads: reading a hole would not reach a disk.</summary>
    public static Workload Fill { get; } = new(WorkloadKind.Write, Mebibyte, LargeDepth);

    private const int LargeDepth = 8;

    /// <summary>Whether nothing may be written to the volume.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>Whether data in the span may be destroyed.</summary>
    public bool Overwrites { get; init; }

    /// <summary>Commits, then reads and writes of each size at each depth.</summary>
    /// <param name="sizes">Sizes in bytes; empty for the usual ones.</param>
    /// <param name="depths">Depths; empty for those that suit each size.</param>
    public static IReadOnlyList<Workload> WorkloadsOf(int[] sizes, int[] depths) =>
    [
        new(WorkloadKind.Commit, 8 << 10, 1),
        .. from size in sizes.Length > 0 ? sizes : [4 << 10, Mebibyte]
           from kind in (WorkloadKind[])[WorkloadKind.Read, WorkloadKind.Write]
           from depth in depths.Length > 0 ? depths : UsualDepths(size)
           select new Workload(kind, size, depth),
    ];

    private static int[] UsualDepths(int size) => size >= Workload.LargeBytes ? [LargeDepth] : [1, 32];

    /// <summary>The plan with a span that fits into a volume.</summary>
    /// <exception cref="CommandException">A request does not fit into that span.</exception>
    public BenchPlan Within(long volumeBytes)
    {
        long span = Math.Min(SpanBytes, volumeBytes) / Mebibyte * Mebibyte;
        long needed = (Workloads.Max(one => one.SizeBytes) + Mebibyte - 1) / Mebibyte * Mebibyte;
        if (span >= needed)
        {
            return this with { SpanBytes = span };
        }

        (string limit, string advice) = volumeBytes < needed
            ? ($"volume {Volume} has only {Sizes.Format(volumeBytes)}", "choose a larger volume")
            : ($"--span is {Sizes.Format(SpanBytes)}", "raise it");
        throw new CommandException(
            ExitCode.Usage, $"the requests need a span of {Sizes.Format(needed)}, but {limit}", advice);
    }
}
