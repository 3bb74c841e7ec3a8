using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>What the parts of a replica share.</summary>
internal sealed class ReplicaContext
{
    private const int KindShift = 56;

    public required ReplicaOptions Options { get; init; }

    public required Superblock Superblock { get; init; }

    public required MetadataLog Log { get; init; }

    public required IReplicaEffects Effects { get; init; }

    /// <summary>Takes all changes of the image.</summary>
    public OverlayAccess Image { get; set; } = null!;

    /// <summary>Takes the reads of the image, and keeps its checksums.</summary>
    public ReplicaChecksums Checksums { get; set; } = null!;

    /// <summary>The live page; replaced when the volume grows.</summary>
    public required LivePage<MappedLiveMemory> Live { get; set; }

    /// <summary>Which blocks the changes behind the live page's versions have touched.</summary>
    public ChangeRecord Changes { get; set; } = new();

    /// <summary>The clock, in nanoseconds that also pass while the host sleeps.</summary>
    public long Now { get; set; }

    /// <summary>The durable state.</summary>
    public MetadataState State => Log.State;

    /// <summary>D, in the last history.</summary>
    public ulong Durable => State.Durable.Epoch == State.History.Last.Epoch ? State.Durable.Sequence : 0;

    /// <summary>The newest view of the last epoch that is durable here; 0 before the first.</summary>
    public ulong View => State.View.Epoch == State.History.Last.Epoch ? State.View.Number : 0;

    /// <summary>
    /// Whether making data durable has failed since the image was opened. D then no longer advances.
    /// </summary>
    public bool IsFailed { get; set; }

    public static ulong Name(ReplicaIo kind, ulong value = 0) => (ulong)kind << KindShift | value;

    public static ReplicaIo KindOf(ulong name) => (ReplicaIo)(name >> KindShift);

    public static ulong ValueOf(ulong name) => name & (1ul << KindShift) - 1;

    public static int RegionOf(long offsetBytes) => (int)(offsetBytes / StoreFormat.RegionBytes);

    /// <summary>Gives a region a version that no operation of the stream has brought.</summary>
    /// <param name="changed">The blocks that may have changed up to that version; null for all.</param>
    public void SetVersion(int region, ulong version, BlockSet? changed = null)
    {
        foreach ((int first, int end) in (changed ?? BlockSet.All).Runs())
        {
            Changes.Add(region, first, end, version, Live);
        }

        Live.SetVersion(region, version);
    }

    /// <summary>Whether a range is inside the volume and block-aligned.</summary>
    public bool IsLegal(long offsetBytes, long lengthBytes) =>
        offsetBytes % Options.BlockBytes == 0 && lengthBytes % Options.BlockBytes == 0 &&
        offsetBytes + lengthBytes <= State.SizeBytes;

    /// <summary>Why an operation is refused; null if it is accepted.</summary>
    /// <param name="crc">The CRC-32C of the payload that has arrived.</param>
    /// <param name="next">The next sequence of the session.</param>
    /// <param name="highest">Highest sequence that may be in flight.</param>
    public string? RefusalOf(in Write write, uint crc, ulong next, ulong highest)
    {
        if (write.Sequence.Value != next)
        {
            return $"operation {write.Sequence} arrived, but {next} was expected";
        }

        if (!IsLegal(write.OffsetBytes, write.LengthBytes))
        {
            return $"operation {write.Sequence} at {write.OffsetBytes}+{write.LengthBytes} is invalid for " +
                $"a volume of {State.SizeBytes} bytes in blocks of {Options.BlockBytes}";
        }

        if (next > highest)
        {
            return $"operation {next} is beyond {highest}, the last that may be in flight";
        }

        return write.Operation == Mutation.Write && crc != write.Crc32C
            ? $"the bytes of operation {next} do not match their checksum" : null;
    }

    /// <summary>Why a pushed piece is refused; null if it is accepted.</summary>
    /// <param name="payload">Its bytes, if it has any.</param>
    public string? RefusalOf(in CopyChunk chunk, in IoBuffer payload)
    {
        if (chunk.Status != AnswerStatus.Ok)
        {
            return "a pushed piece has an error status";
        }

        if (chunk.Flags == CopyFlags.ChecksumOnly && !Checksums.IsKept)
        {
            return "a checksum-only piece was sent to a replica without checksums";
        }

        if (!IsLegal(chunk.OffsetBytes, chunk.LengthBytes))
        {
            return "a pushed piece has an invalid range";
        }

        if (chunk.PayloadBytes > 0 && Crc32C.Compute(payload.Span) != chunk.Crc32C)
        {
            return $"the bytes of the piece at {chunk.OffsetBytes} do not match their checksum";
        }

        return null;
    }

    /// <summary>Regions, first and last, that are about to become missing: nothing counts there.</summary>
    public List<(int First, int Last)> Breaking { get; } = [];

    /// <summary>Regions about to become whole: their record is being written.</summary>
    public List<int> Leaving { get; } = [];

    /// <summary>Holes that are about to become whole in the same way.</summary>
    public RegionRuns LeavingHoles { get; set; } = RegionRuns.None;

    /// <summary>
    /// The intents that the I-rule requires, region by region. The others could have been cleared, so they
    /// put nothing in doubt (docs/internals/replication.md, rule 27). In a copy, everything that was ever
    /// written is in doubt. It gets no intents for that, so it keeps its checksums (rule 31).
    /// </summary>
    public IEnumerable<(int Region, int First, int Count)> RequiredIntents() =>
        State.Boot.IsCopy ? WrittenRegions() : UnclearableIntents();

    private IEnumerable<(int Region, int First, int Count)> WrittenRegions()
    {
        for (int region = 0; region < State.Versions.Regions; region++)
        {
            (int first, int count) = State.Intents.OfRegion(region);
            if (Live.Version(region) > 0 || State.Intents.ContainsAny(first, count))
            {
                yield return (region, first, count);
            }
        }
    }

    private IEnumerable<(int Region, int First, int Count)> UnclearableIntents()
    {
        foreach ((int first, int count) in State.Intents.EachRun())
        {
            for (int at = first; at < first + count;)
            {
                int region = at / StoreFormat.GrainsPerRegion;
                int end = Math.Min(first + count, (region + 1) * StoreFormat.GrainsPerRegion);
                if (Live.Version(region) > Live.Clearable)
                {
                    yield return (region, at, end - at);
                }

                at = end;
            }
        }
    }

    /// <summary>Whether a region is missing, and no pending record makes it whole.</summary>
    public bool StaysMissing(int region) =>
        State.Missing.Contains(region) && !Leaving.Contains(region) && !LeavingHoles.Contains(region);

    /// <summary>Whether a range touches missing regions.</summary>
    public bool IsMissing(long offsetBytes, long lengthBytes)
    {
        int first = RegionOf(offsetBytes), last = RegionOf(offsetBytes + lengthBytes - 1);
        foreach ((int brokenFirst, int brokenLast) in Breaking)
        {
            if (brokenFirst <= last && first <= brokenLast)
            {
                return true;
            }
        }

        return State.Missing.Count > 0 && State.Missing.NextMissing(first) <= last;
    }

    /// <summary>Highest version of the regions of a range: nothing issued there is newer.</summary>
    public ulong HighestVersion(long offsetBytes, long lengthBytes)
    {
        ulong highest = 0;
        for (int region = RegionOf(offsetBytes); region <= RegionOf(offsetBytes + lengthBytes - 1); region++)
        {
            highest = Math.Max(highest, Live.Version(region));
        }

        return highest;
    }
}

/// <summary>What an image operation, or an append to the ring, is for.</summary>
internal enum ReplicaIo : byte
{
    None,
    /// <summary>An operation of the stream; its slot.</summary>
    Operation,
    /// <summary>A flush.</summary>
    Sync,
    /// <summary>A read for a peer; its slot.</summary>
    Read,
    /// <summary>A copied piece; its slot.</summary>
    Copy,
    /// <summary>A part of a piece that is laid underneath the stream; the piece.</summary>
    Piece,
    /// <summary>A region that is whole again; its number.</summary>
    Whole,
    /// <summary>The last missing region is whole, so the replica is sound again; that region.</summary>
    Healed,
    /// <summary>A view.</summary>
    View,
    /// <summary>The sync before an epoch's start, and its record.</summary>
    Start,
    /// <summary>A mark of intents; its ticket.</summary>
    Mark,
    /// <summary>A promise.</summary>
    Promise,
    /// <summary>A longer lease.</summary>
    Lease,
    /// <summary>The replica's condition.</summary>
    Condition,
    /// <summary>What a failed operation made missing; its slot.</summary>
    Broken,
    /// <summary>A configuration; the growth of the image before it.</summary>
    Configuration,
    /// <summary>What is recorded at the opening.</summary>
    Opening,
    /// <summary>A read of a block of which only a part is touched; which edge.</summary>
    Edge,
    /// <summary>A checksum page is read; its cache frame.</summary>
    ChecksumRead,
    /// <summary>A checksum page is written; its cache frame.</summary>
    ChecksumWrite,
    /// <summary>A step of a sync of the checksum file: its header, the sync, or its record.</summary>
    ChecksumSync,
    /// <summary>A read of a region with stale checksums.</summary>
    Stale,
    /// <summary>A read for an overlay; its number.</summary>
    Overlay,
    /// <summary>The record of a close in order.</summary>
    Closing,
}
