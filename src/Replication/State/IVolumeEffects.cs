using Ublk.Uring;

namespace Ublk.Replication.State;

/// <summary>Why a replica leaves the stream.</summary>
public enum LeaveReason : byte
{
    /// <summary>Its session ended.</summary>
    Disconnected,
    /// <summary>It alone holds more than half of the write window.</summary>
    TooSlow,
    /// <summary>The volume is being released, and the replica has no space for pending writes.</summary>
    OutOfRoom,
    /// <summary>It could not apply an operation.</summary>
    Failed,
}

/// <summary>
/// Actions that a volume's primary requests, executed in request order. The driver turns them into messages
/// and ring entries, the simulator into simulated events.
/// </summary>
public interface IVolumeEffects
{
    /// <summary>Sends an operation of the window; the local replica is treated like any other.</summary>
    /// <param name="replica">The replica's place.</param>
    /// <param name="operation">The operation, kept in the window until the replica has answered.</param>
    /// <param name="committed">C, sent with the operation.</param>
    void SendOperation(int replica, in WindowOperation operation, ulong committed);

    /// <summary>Asks for everything up to a sequence to be brought to stable media.</summary>
    /// <param name="replica">The replica's place.</param>
    void SendFlush(int replica, ulong through);

    /// <summary>
    /// Whether every replica that has a place votes, and has an open session. Otherwise a recovery might
    /// prefer one that has not synced.
    /// </summary>
    bool CanAllSync { get; }

    /// <summary>Asks for a sync of the image; ends with <see cref="VolumeMachine.OnSynced"/>.</summary>
    /// <param name="replica">The replica's place.</param>
    /// <param name="through">The sequence that it must have applied first.</param>
    void SendSync(int replica, ulong through);

    /// <summary>Asks for one call of <see cref="VolumeMachine.OnAlarm"/>, in place of earlier ones.</summary>
    /// <param name="at">When; the highest value for never.</param>
    void SetAlarm(long at);

    /// <summary>Let writes to these replicas wait, and send what waits for all others.</summary>
    void Cork(ReplicaMask replicas);

    /// <summary>
    /// Keeps the operations above a sequence at the writer, with all messages that follow them except
    /// heartbeats, and sends those before. The end of the session drops them and ends the hold.
    /// </summary>
    /// <param name="replica">The replica's place.</param>
    /// <param name="sequence">The sequence; the highest value ends the hold.</param>
    void HoldAbove(int replica, ulong sequence);

    /// <summary>Sets how much of the node's memory the window has beyond its own.</summary>
    /// <returns>What it has now, which may be less than it has asked for.</returns>
    long Borrow(long bytes);

    /// <summary>Copies a range first to the replicas that miss it, because a request waits for it.</summary>
    void CopyFirst(long offsetBytes, long lengthBytes, CopyWaiter waiter);

    /// <summary>Asks for a grant.</summary>
    /// <param name="replica">The replica's place.</param>
    /// <param name="sentAt">The primary's clock now; comes back with the grant.</param>
    /// <param name="acknowledged">Highest acknowledged sequence.</param>
    /// <param name="committed">C.</param>
    void SendHeartbeat(int replica, long sentAt, ulong acknowledged, ulong committed);

    /// <summary>Whether the local replica has the current bytes of a range.</summary>
    bool CanReadLocally(long offsetBytes, long lengthBytes);

    /// <summary>Whether a read into this buffer can be verified, or need not be, without a message.</summary>
    bool CanReadDirectly(long offsetBytes, in IoBuffer buffer);

    /// <summary>Reads from the local image; ends with <see cref="VolumeMachine.OnReadEnded"/>.</summary>
    /// <param name="read">The read's ID.</param>
    /// <param name="buffer">Where the bytes go.</param>
    void ReadLocally(ulong read, long offsetBytes, in IoBuffer buffer);

    /// <summary>Reads from a peer; ends with <see cref="VolumeMachine.OnReadEnded"/>.</summary>
    /// <param name="read">The read's ID.</param>
    /// <param name="buffer">Where the bytes go.</param>
    /// <param name="acknowledged">The peer must have applied everything up to this.</param>
    void ReadFromPeer(int replica, ulong read, long offsetBytes, in IoBuffer buffer, ulong acknowledged);

    /// <summary>Removes a replica from the stream; it has to rejoin.</summary>
    /// <param name="replica">The replica's place.</param>
    void LeaveStream(int replica, LeaveReason reason);

    /// <summary>The window no longer needs the bytes of a write.</summary>
    /// <param name="payload">The buffer as it was received with the request.</param>
    void ReleasePayload(in IoBuffer payload);

    /// <summary>Serving has ended: the volume was released, or promised to another writer.</summary>
    /// <param name="stage">Fenced or released.</param>
    void Ended(VolumeStage stage);
}

/// <summary>The lifecycle stage of a volume at its primary.</summary>
public enum VolumeStage : byte
{
    /// <summary>Serves requests, or holds them while too few replicas are available.</summary>
    Serving,
    /// <summary>Refuses new requests and finishes pending ones, for a planned switchover.</summary>
    Releasing,
    /// <summary>Finished and flushed: the next primary may take over.</summary>
    Released,
    /// <summary>A replica has promised another writer: every request fails.</summary>
    Fenced,
    /// <summary>
    /// Only claims can show which replica has which data: a new epoch begins and takes over pending requests.
    /// </summary>
    GivenUp,
}

/// <summary>What happens to requests while no write quorum of replicas is available.</summary>
public enum QuorumLoss : byte
{
    /// <summary>They wait, up to a limit.</summary>
    Suspend,
    /// <summary>They fail at once.</summary>
    Error,
}

/// <summary>How a replica answered an operation.</summary>
public enum ApplyStatus : byte
{
    /// <summary>Applied.</summary>
    Applied,
    /// <summary>Its copy of the range is stale; the operation does not count there.</summary>
    Stale,
    /// <summary>Its disk is full; it retries until there is free space.</summary>
    OutOfRoom,
    /// <summary>Not applied: its disk failed.</summary>
    Failed,
}

/// <summary>Settings of a volume at its primary.</summary>
public sealed record VolumeOptions
{
    /// <summary>Operations of the window, a power of two; less than the gap between epochs.</summary>
    public int WindowOperations { get; init; } = 4096;

    /// <summary>Bytes of the window.</summary>
    public long WindowBytes { get; init; } = 64L << 20;

    /// <summary>The window may grow until its oldest operation is this old, in ticks; 0 for never.</summary>
    public long BacklogLimit { get; init; }

    /// <summary>A full window grows when no operation has left it for this long, in ticks.</summary>
    public long PauseLimit { get; init; } = 10_000_000;

    /// <summary>Requests of the host at once.</summary>
    public int MaxRequests { get; init; } = 256;

    /// <summary>Whether every write is completed only when it is on stable media of a quorum.</summary>
    public bool AcknowledgesDurable { get; init; }

    /// <summary>
    /// Whether the window, while it has room, keeps the operations for an in-sync replica whose session
    /// ended. If that replica returns soon, it follows the stream at once, without a resync.
    /// </summary>
    public bool KeepsForAbsent { get; init; } = true;

    /// <summary>
    /// How long the host waits for a silent replica that alone keeps the window full, in ticks. A replica
    /// that still replies gets more time.
    /// </summary>
    public long SilenceLimit { get; init; } = 500_000_000;

    /// <summary>
    /// How long a write that has its quorum waits for the local replica, and a read for a peer's disk, in
    /// ticks.
    /// </summary>
    public long LocalLimit { get; init; } = 10_000_000_000;

    /// <summary>How long a read waits for a peer whose grant has run out while others renew theirs.</summary>
    public long SourceLimit { get; init; } = 5_000_000_000;

    /// <summary>What happens while too few replicas are available.</summary>
    public QuorumLoss OnQuorumLoss { get; init; }

    /// <summary>Longest time a request waits, in ticks of the machine's clock; 0 for no limit.</summary>
    public long RequestLimit { get; init; }

    /// <summary>Time between heartbeats, in ticks; at most a quarter of the lease.</summary>
    public long HeartbeatInterval { get; init; } = 500_000_000;

    /// <summary>An idle volume is flushed after this long without a flush, in ticks.</summary>
    public long IdleFlushInterval { get; init; } = 1_000_000_000;

    /// <summary>How long a write may wait before it is sent to a spare replica, in ticks.</summary>
    public long BatchDelay { get; init; }

    /// <summary>Writes that must follow each other closely, without a flush, before any waits.</summary>
    public int WritesBeforeBatches { get; init; } = 16;
}

/// <summary>The kind of request that waits for the copy of a region.</summary>
public enum CopyWaiter : byte
{
    /// <summary>A read or a write of it.</summary>
    Request,
    /// <summary>The next flush, which may need thousands of regions.</summary>
    Flush,
}
