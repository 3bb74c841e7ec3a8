namespace Ublk.Wire.Messages;

// Enumerations of the wire protocol. A value that is not listed is a protocol error. The values of each are
// contiguous, which a test checks.

/// <summary>What a sequenced operation does.</summary>
public enum Mutation : byte
{
    /// <summary>Stores the payload.</summary>
    Write = 1,
    /// <summary>The range is no longer needed and reads as zeros.</summary>
    Discard = 2,
    /// <summary>The range reads as zeros.</summary>
    WriteZeroes = 3,
}

/// <summary>How a sequenced operation is done.</summary>
[Flags]
public enum MutationFlags : byte
{
    /// <summary>No flags.</summary>
    None = 0,
    /// <summary>
    /// FUA: a flush through this operation follows. A replica may begin early; it answers as usual.
    /// </summary>
    ForceUnitAccess = 1,
    /// <summary>Write zeroes must keep the range's space allocated; only with write zeroes.</summary>
    NoUnmap = 2,
}

/// <summary>Outcome of a request to a replica.</summary>
public enum AnswerStatus : byte
{
    /// <summary>Done, completely.</summary>
    Ok = 0,
    /// <summary>The range touches regions missing here; the operation does not count.</summary>
    Missing = 1,
    /// <summary>
    /// Not everything that was acknowledged for the range is applied here, or the replica is not in sync.
    /// </summary>
    NotCurrent = 2,
    /// <summary>The medium failed; after a write its region is missing here.</summary>
    IoError = 3,
    /// <summary>No free space is left for the image or in the metadata ring.</summary>
    NoSpace = 4,
    /// <summary>The replica has failed permanently (fsync error) and gives only this reply.</summary>
    Failed = 5,
    /// <summary>The epoch is not the promised one, or its start record is not durable here.</summary>
    WrongEpoch = 6,
    /// <summary>The payload's checksum does not match.</summary>
    BadChecksum = 7,
    /// <summary>The range is outside the volume or misaligned.</summary>
    InvalidRange = 8,
    /// <summary>The replica has no capacity now; retry later.</summary>
    Busy = 9,
    /// <summary>The stored data is corrupt: its checksum does not match.</summary>
    Corrupt = 10,
}

/// <summary>What a session is for.</summary>
public enum SessionRole : byte
{
    /// <summary>The writer of the epoch, or a candidate for it: may send any message.</summary>
    Writer = 1,
    /// <summary>A replica that pulls missing data: may request only versions, digests and copies.</summary>
    Puller = 2,
}

/// <summary>A replica's stage in the operation stream.</summary>
public enum StreamStage : byte
{
    /// <summary>Takes operations from A + 1 on.</summary>
    InStream = 1,
    /// <summary>Lacks more than the window holds: must be resynced.</summary>
    Behind = 2,
    /// <summary>Accepts operations while it pulls its missing data in the background.</summary>
    Resyncing = 3,
}

/// <summary>A replica's status flags.</summary>
[Flags]
public enum ReplicaFlags : byte
{
    /// <summary>No flags.</summary>
    None = 0,
    /// <summary>The replica lost power with hot grains, and has not been fully in sync since.</summary>
    Voided = 1,
    /// <summary>An fsync failed; only D counts, and all hot grains are voided.</summary>
    Failed = 2,
    /// <summary>Same boot as when it was last written: A is exact. Otherwise only D is claimed.</summary>
    MemoryIntact = 4,
    /// <summary>Being filled; does not count towards any quorum yet.</summary>
    Learner = 8,
}

/// <summary>Reply to a promise request.</summary>
public enum ClaimAnswer : byte
{
    /// <summary>Promised, durably.</summary>
    Granted = 0,
    /// <summary>A higher epoch is promised.</summary>
    HigherEpoch = 1,
    /// <summary>This epoch is promised to another writer.</summary>
    OtherWriter = 2,
    /// <summary>A newer configuration is known here.</summary>
    NewerConfiguration = 3,
    /// <summary>The promise could not be stored, or accepted operations did not end in time.</summary>
    Failed = 4,
}

/// <summary>The list that one part of a claim carries.</summary>
public enum ClaimList : byte
{
    /// <summary>Grains that may hold bytes newer than D: <see cref="IntentRun"/>.</summary>
    Intents = 1,
    /// <summary>Regions known stale, with their old claim: <see cref="MissingRun"/>.</summary>
    Missing = 2,
    /// <summary>Operations applied above A: <see cref="OutOfOrderEntry"/>.</summary>
    OutOfOrder = 3,
    /// <summary>Digests of the pages of region versions: <see cref="VersionDigest"/>.</summary>
    VersionDigests = 4,
    /// <summary>
    /// Grains that may hold data that is not on stable media on W replicas: <see cref="IntentRun"/>. It is
    /// the last list of every claim, even if it is empty.
    /// </summary>
    Uncommitted = 5,
}

/// <summary>
/// The features that a side offers in its handshake. A node refuses a peer that lacks one of the first seven.
/// </summary>
[Flags]
public enum SessionFeatures : ulong
{
    /// <summary>No features.</summary>
    None = 0,
    /// <summary>
    /// Claims list the grains that may not be on stable media on W replicas:
    /// <see cref="ClaimList.Uncommitted"/>.
    /// </summary>
    Uncommitted = 1,
    /// <summary>The replica understands <see cref="Messages.Sync"/>.</summary>
    Sync = 2,
    /// <summary>The writer understands <see cref="Messages.Congested"/>.</summary>
    Congestion = 4,
    /// <summary>The replica understands <see cref="HolesRequest"/>.</summary>
    Holes = 8,
    /// <summary>A voided replica becomes sound if its list of missing regions repeats its claim.</summary>
    Outage = 16,
    /// <summary>
    /// The replica understands <see cref="ChangesRequest"/> and <see cref="ChangedBlocks"/>.
    /// </summary>
    Changes = 32,
    /// <summary>The replica understands <see cref="Messages.Relay"/> and <see cref="WriteHead"/>.</summary>
    Relay = 64,
    /// <summary>
    /// Both sides understand <see cref="Unverified"/>, <see cref="Agreed"/> and <see cref="Damaged"/>.
    /// </summary>
    Checksums = 128,
    /// <summary>
    /// The first three features. Callers compile this value in, so it cannot grow;
    /// <see cref="ProtocolVersion.Features"/> also has the later ones.
    /// </summary>
    All = Uncommitted | Sync | Congestion,
}

/// <summary>The content of a copy chunk.</summary>
[Flags]
public enum CopyFlags : byte
{
    /// <summary>The payload holds the bytes.</summary>
    None = 0,
    /// <summary>The range is all zeros, and the payload empty.</summary>
    Zero = 1,
    /// <summary>
    /// The block's data is lost; only its checksum is known, as stored by replicas that keep checksums. The
    /// payload is empty, and its checksum field carries the block's checksum.
    /// </summary>
    ChecksumOnly = 2,
}

/// <summary>Stage of a change of configuration.</summary>
public enum ConfigurationKind : byte
{
    /// <summary>The old and the new set must both agree.</summary>
    Joint = 1,
    /// <summary>The new set alone counts.</summary>
    New = 2,
}

/// <summary>Why a connection is closed.</summary>
public enum CloseReason : byte
{
    /// <summary>A normal close.</summary>
    Done = 1,
    /// <summary>The process is shutting down.</summary>
    Shutdown = 2,
    /// <summary>A message was malformed or unexpected.</summary>
    ProtocolError = 3,
    /// <summary>No common protocol version.</summary>
    Version = 4,
    /// <summary>The peer belongs to another cluster.</summary>
    WrongCluster = 5,
    /// <summary>This node has no replica of that volume, number and incarnation.</summary>
    UnknownReplica = 6,
    /// <summary>Size or units differ from the replica's.</summary>
    WrongGeometry = 7,
    /// <summary>A higher epoch, or another writer, is promised.</summary>
    WrongEpoch = 8,
    /// <summary>A newer configuration is known here.</summary>
    WrongConfiguration = 9,
    /// <summary>A newer session of the same peer took over.</summary>
    Superseded = 10,
    /// <summary>The peer was silent for too long.</summary>
    TimedOut = 11,
    /// <summary>The replica failed.</summary>
    Failed = 12,
    /// <summary>No room for another session.</summary>
    Overloaded = 13,
    /// <summary>The peer is not the node that it claims to be, or is not trusted.</summary>
    NotTrusted = 14,
}
