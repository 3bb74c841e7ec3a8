namespace Ublk.Replication.Pacing;

/// <summary>
/// What the volumes of a node know of each other: whether bulk writes run, and whether they delay requests
/// that somebody waits for. Volumes only read and count here, so no loop ever wakes another. Any thread.
/// </summary>
/// <param name="isPaced">Whether bulk writes yield to the requests of this node.</param>
public sealed class Contention(bool isPaced = true)
{
    /// <summary>The longest pause: one stalled request must not stop the others for long.</summary>
    internal const long MaxPauseNs = 20_000_000;

    /// <summary>Reads and writes that all background copies together may have on a disk in use.</summary>
    internal const int CopiesAtOnce = 3;

    /// <summary>A disk is in use for this long after a host's read or write.</summary>
    internal const long InUseNs = 1_000_000_000;

    // Nobody sees when bytes leave the queues of a socket and of the switches.
    private const long TransferNs = 100_000_000;

    private readonly Lock _gate = new();
    private long _bulkBegun;
    private long _bulkEnded;
    private long _delays;
    private long _copiesQueued;
    private long _copiesEnded;
    private long _usedAt = long.MinValue / 2;
    private long _transferredAt = long.MinValue / 2;
    private long _chargedUntil = long.MinValue;
    private long _pausedUntil = long.MinValue;

    // A request also loses time that no node sees: in its socket, and in a client that waits for a processor.
    // With a factor of 2, a client on the same two processors kept half of its rate.
    private int _pausePerLoss = 5;
    private long _maxPauseNs = MaxPauseNs;

    /// <summary>
    /// Creates one for <see cref="Network"/>. A reader may have many MiB on their way when a pause begins,
    /// and so needs longer ones.
    /// </summary>
    public static Contention OfNetwork(bool isPaced = true) =>
        new(isPaced) { _pausePerLoss = 4, _maxPauseNs = 1_000_000_000 };

    /// <summary>
    /// The same for the copies on the node's network, which its disks share; null for none.
    /// </summary>
    public Contention? Network { get; init; }

    /// <summary>Whether the disk has so little free space that images may take no more blocks.</summary>
    public bool IsAtFloor { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Requests that bulk writes have delayed so far.</summary>
    internal long Delays => Volatile.Read(ref _delays);

    /// <summary>No bulk write begins before this time.</summary>
    internal long PausedUntil => Volatile.Read(ref _pausedUntil);

    /// <summary>Marks the present for <see cref="HadBulkSince"/>.</summary>
    internal long Mark => Volatile.Read(ref _bulkEnded);

    /// <summary>Whether a write is bulk: long, or one of many, as in a checkpoint or write-back.</summary>
    /// <param name="others">Other writes of its volume in flight.</param>
    internal static bool IsBulk(long lengthBytes, long others) => lengthBytes > 64 << 10 || others >= 4;

    /// <summary>Whether a bulk write was in flight at any time since a mark.</summary>
    internal bool HadBulkSince(long mark) => Volatile.Read(ref _bulkBegun) > mark;

    internal void BeginBulk() => Interlocked.Increment(ref _bulkBegun);

    internal void EndBulk() => Interlocked.Increment(ref _bulkEnded);

    /// <summary>Bytes of a copy are sent or received.</summary>
    internal void OnTransfer(long now) => Volatile.Write(ref _transferredAt, now);

    internal bool HadTransferSince(long time) => time < Volatile.Read(ref _transferredAt) + TransferNs;

    /// <summary>Notes a host's read or write, from this node or another.</summary>
    internal void OnHostRequest(long now)
    {
        // It is seldom written, so that loops do not take the cache line from each other.
        if (isPaced && now - Volatile.Read(ref _usedAt) > InUseNs / 16)
        {
            Volatile.Write(ref _usedAt, now);
        }
    }

    /// <summary>Gives a copy's read or write a ticket, which <see cref="EndCopies"/> returns.</summary>
    internal long QueueCopy() => Interlocked.Increment(ref _copiesQueued);

    internal bool MayCopy(long ticket, long now) =>
        ticket - Volatile.Read(ref _copiesEnded) <= CopiesAtOnce ||
        now - Volatile.Read(ref _usedAt) > InUseNs;

    internal void EndCopies(int count) => Interlocked.Add(ref _copiesEnded, count);

    /// <summary>Pauses bulk writes for a multiple of the time that they cost a request.</summary>
    /// <param name="lostNs">How much longer than usual the request took.</param>
    internal void OnDelayed(long lostNs, long now)
    {
        if (!isPaced)
        {
            return;
        }

        lock (_gate)
        {
            // Time that several requests have lost together counts once. If it lies within a pause, because
            // writes were still in flight, it was no rest.
            long from = Math.Max(now - lostNs, _chargedUntil);
            _chargedUntil = Math.Max(now, from);
            long until = Math.Max(from, _pausedUntil) + (1 + _pausePerLoss) * (_chargedUntil - from);
            Volatile.Write(ref _pausedUntil, Math.Min(until, now + _maxPauseNs));
            Volatile.Write(ref _delays, _delays + 1);
        }
    }
}
