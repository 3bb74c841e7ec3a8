using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.Meters;

/// <summary>The answered requests of one kind. The loop's thread counts; any thread reads.</summary>
public sealed class RequestTally
{
    /// <summary>How long each request took, whether it failed or not.</summary>
    public DurationHistogram Latency { get; } = new();

    /// <summary>The bytes of the requests that succeeded.</summary>
    public long Bytes { get; internal set; }

    /// <summary>How many requests failed.</summary>
    public long Failed { get; internal set; }
}

/// <summary>Counts and times a volume's requests on their way back to the host. Does not allocate.</summary>
public sealed class RequestMeter : IBlockCompletion
{
    private readonly Loop _loop;
    private readonly SlotTable<Entry> _requests;
    private readonly RequestTally[] _tallies =
        Array.ConvertAll(Enum.GetValues<BlockOperation>(), static _ => new RequestTally());

    internal RequestMeter(Loop loop, int maxRequests)
    {
        _loop = loop;
        _requests = new SlotTable<Entry>(maxRequests, "metered requests");
    }

    /// <summary>The requests that are not answered yet. Any thread.</summary>
    public int InFlightCount => _requests.RentedCount;

    /// <summary>The reads that went straight into pages that this process cannot see. Any thread.</summary>
    public long ZeroCopyReads { get; private set; }

    /// <summary>The answered requests of a kind. Any thread.</summary>
    public RequestTally this[BlockOperation kind] => _tallies[(int)kind];

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status)
    {
        Entry entry = _requests[(int)token];
        _requests.Return((int)token);

        // These two ask the sender to try another way, and are no answer to its user.
        if (status is not (BlockStatus.NeedsMemory or BlockStatus.NotSupported))
        {
            RequestTally tally = this[entry.Kind];
            tally.Latency.Add(_loop.NowNs - entry.BeganAt);
            tally.Bytes += status == BlockStatus.Ok ? entry.LengthBytes : 0;
            tally.Failed += status == BlockStatus.Ok ? 0 : 1;
            ZeroCopyReads += entry.IsZeroCopy && status == BlockStatus.Ok ? 1 : 0;
        }

        entry.Completion.OnBlockCompleted(entry.Token, status);
    }

    /// <summary>Notes a request, and returns the token under which it must complete to this meter.</summary>
    internal ulong Begin(in BlockRequest request, IBlockCompletion completion)
    {
        bool isZeroCopy =
            request is { Operation: BlockOperation.Read, Buffer: { IsMemory: false, IsScattered: false } };
        _requests.Rent(out int slot) = new Entry(
            completion, request.Token, request.Operation, isZeroCopy, request.LengthBytes, _loop.RoundNs);
        return (ulong)slot;
    }

    private readonly record struct Entry(
        IBlockCompletion Completion, ulong Token, BlockOperation Kind, bool IsZeroCopy, long LengthBytes,
        long BeganAt);
}
