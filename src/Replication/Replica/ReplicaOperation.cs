using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>The progress of an operation on a replica.</summary>
internal enum OperationStage : byte
{
    /// <summary>The slot is free.</summary>
    None,
    /// <summary>Came while the epoch's start was being recorded.</summary>
    Held,
    /// <summary>No room for its intents yet.</summary>
    Crowded,
    /// <summary>Its intents are being written to the ring.</summary>
    Marking,
    /// <summary>An earlier operation on its range is not done.</summary>
    Ordered,
    /// <summary>It comes after a cut that is not reached yet.</summary>
    Paused,
    /// <summary>Issued to the image.</summary>
    Issued,
    /// <summary>The image had no room for it: it is tried again.</summary>
    OutOfRoom,
    /// <summary>It is being dropped.</summary>
    Dropped,
    /// <summary>It failed, and its regions are being recorded as missing.</summary>
    Breaking,
}

/// <summary>An operation of the stream from its arrival until it is applied.</summary>
internal struct ReplicaOperation
{
    public OperationStage Stage;
    public Mutation Operation;
    public MutationFlags Flags;

    /// <summary>The writer changed while it was issued to the image, so it is not retried.</summary>
    public bool IsOfBefore;

    /// <summary>Its result, once it has ended.</summary>
    public AnswerStatus Status;
    public int LengthBytes;
    public ulong Sequence;
    public long OffsetBytes;

    /// <summary>The mark that it waits for.</summary>
    public ulong Ticket;

    /// <summary>The bytes of a write.</summary>
    public IoBuffer Payload;

    /// <summary>The checksums of its blocks; null unless it is a long write.</summary>
    public uint[]? Checksums;

    /// <summary>Whether it has I/O in flight: on the image, or on the ring after a failure.</summary>
    public readonly bool IsWithImage =>
        Stage is OperationStage.None or OperationStage.Issued or OperationStage.Breaking;
}
