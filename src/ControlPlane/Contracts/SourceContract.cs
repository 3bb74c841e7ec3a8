using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Snapshots;
using static Ublk.ControlPlane.Contracts.RequestRules;

namespace Ublk.ControlPlane.Contracts;

/// <summary>What a standby needs to know of a volume that it follows.</summary>
/// <param name="Name">Its name.</param>
/// <param name="Id">Its ID.</param>
/// <param name="SizeBytes">Its size.</param>
/// <param name="BlockBytes">Its logical block.</param>
/// <param name="HasChecksums">Whether it was created with --checksums, and so announces 4 KiB blocks.</param>
/// <param name="Acknowledges">When a write is acknowledged.</param>
/// <param name="OnQuorumLoss">What happens while it has no quorum.</param>
/// <param name="Failover">How it moves if its node fails.</param>
internal sealed record SourceView(
    string Name, string Id, long SizeBytes, int BlockBytes, bool HasChecksums, Acknowledgement Acknowledges,
    QuorumLossPolicy OnQuorumLoss, FailoverPolicy Failover)
{
    /// <summary>Why it cannot be followed now; absent if it can.</summary>
    public string? Problem { get; init; }

    /// <summary>The last point that it has received as a standby; absent if it never was one.</summary>
    public CommonPoint? Common { get; init; }

    /// <summary>Whether it is read-only for the sake of a standby.</summary>
    public bool? IsDemoted { get; init; }

    /// <summary>
    /// The ID of the volume for which it is demoted, or 'unnamed'; absent if none was recorded.
    /// </summary>
    public string? Successor { get; init; }

    /// <summary>True if it is on encrypted disks; otherwise absent.</summary>
    public bool? IsEncrypted { get; init; }

    public static SourceView Of(VolumeRecord volume) => new(
        volume.Name, volume.Id, volume.Configuration.SizeBytes, volume.BlockBytes,
        volume.WasCreatedWithChecksums,
        volume.Acknowledges, volume.OnQuorumLoss, volume.Failover)
    {
        Problem = volume.Unavailability, Common = volume.Common,
        IsDemoted = volume.Role == SiteRole.Demoted, Successor = volume.Successor,
    };

    /// <summary>Refuses a source whose writes go elsewhere now: its copy would only seem current.</summary>
    /// <param name="follower">The ID of the standby's volume; null for a new one.</param>
    public void RequireNoSuccessorBut(string? follower)
    {
        if (Successor is not null && Successor != follower)
        {
            throw new CommandException(
                ExitCode.Busy, $"in the source cluster: {StandbyRules.DemotedFor(Name, Successor)}")
            {
                Reason = Reasons.Demoted,
            };
        }
    }
}

/// <summary>A request about the volumes that a standby follows.</summary>
/// <param name="Ids">The IDs of 1 to 16 volumes.</param>
internal sealed record SourceRequest(IReadOnlyList<string> Ids)
{
    /// <summary>For a demotion, the IDs of the volumes that take their places, in the same order.</summary>
    public IReadOnlyList<string>? Successors { get; init; }

    public static SourceRequest Checked(SourceRequest request)
    {
        IReadOnlyList<string> ids = request.Ids;
        if (ids.Count is 0 or > SnapshotRequest.MaxVolumes || !ids.All(ClusterRules.IsId) ||
            ids.Distinct(StringComparer.Ordinal).Count() < ids.Count)
        {
            throw Wrong($"ids: give the IDs of 1 to {SnapshotRequest.MaxVolumes} volumes, each once");
        }

        if (request.Successors is { } others && (others.Count != ids.Count || !others.All(ClusterRules.IsId)))
        {
            throw Wrong("successors: give one ID for each volume");
        }

        return request;
    }
}

/// <summary>A request for the bytes of some ranges.</summary>
/// <param name="Ranges">Offset and length in bytes of the first range, then of the second, and so on.</param>
internal sealed record BlocksRequest(IReadOnlyList<long> Ranges)
{
    public const int MaxBytes = IFrozenImage.MaxReadBytes;

    public static BlocksRequest Checked(BlocksRequest request)
    {
        _ = RangesOf(request.Ranges, MaxBytes);
        return request;
    }

    public static long[] NumbersOf(IEnumerable<ByteRange> ranges) =>
        [.. ranges.SelectMany(range => (long[])[range.OffsetBytes, range.LengthBytes])];

    /// <exception cref="CommandException">They are not valid.</exception>
    public static ByteRange[] RangesOf(IReadOnlyList<long> numbers, int mostBytes)
    {
        Refuse("ranges", numbers.Count % 2 == 0 ? null : "give an offset and a length for each");
        ByteRange[] ranges = [.. numbers.Chunk(2).Select(pair => new ByteRange(pair[0], pair[1]))];
        Array.ForEach(ranges, range => SnapshotRules.Range(range.OffsetBytes, range.LengthBytes, mostBytes));
        InRange("the length of all ranges", ranges.Sum(range => range.LengthBytes), 1, mostBytes);
        return ranges;
    }
}

/// <summary>A request for the digests of some ranges.</summary>
/// <param name="Ranges">Offset and length in bytes of the first range, then of the second, and so on.</param>
/// <param name="PieceBytes">
/// Each range is split into pieces of this length, and a shorter last one: a power of two, 4 KiB to 1 MiB.
/// </param>
internal sealed record DigestsRequest(IReadOnlyList<long> Ranges, int PieceBytes)
{
    public const int MaxBytes = 8 << 20;

    public static DigestsRequest Checked(DigestsRequest request)
    {
        _ = BlocksRequest.RangesOf(request.Ranges, MaxBytes);
        return request.PieceBytes is >= 4096 and <= BlocksRequest.MaxBytes && int.IsPow2(request.PieceBytes)
            ? request : throw Wrong("pieceBytes: use a power of two from 4096 to 1048576");
    }
}
