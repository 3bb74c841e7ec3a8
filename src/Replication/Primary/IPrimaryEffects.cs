using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>Sends messages to the replicas of a volume.</summary>
public interface IReplicaSender
{
    /// <summary>Send a message without payload.</summary>
    /// <param name="replica">The recipient; without a session the message is dropped.</param>
    /// <typeparam name="T">Its type.</typeparam>
    void Send<T>(int replica, in T message) where T : struct, IMessage<T>, allows ref struct;

    /// <summary>Send a message with payload.</summary>
    /// <param name="replica">The recipient; without a session the message is dropped.</param>
    /// <param name="payload">
    /// The bytes; unchanged until the replica has replied or its session has ended.
    /// </param>
    /// <typeparam name="T">Type of the message.</typeparam>
    void Send<T>(int replica, in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct;
}

/// <summary>
/// Actions that a volume's writer requests from its driver. They run in request order and never complete from
/// within the call. Replicas are identified by their place in the volume's list. The local replica is treated
/// like any other, with its own session.
/// </summary>
public interface IPrimaryEffects : IReplicaSender
{
    /// <summary>Send a message with a short payload, which is copied.</summary>
    /// <param name="replica">The recipient; without a session the message is dropped.</param>
    /// <typeparam name="T">Type of the message.</typeparam>
    void SendBytes<T>(int replica, in T message, ReadOnlySpan<byte> payload)
        where T : struct, IMessage<T>, allows ref struct;

    /// <summary>
    /// Let writes to these replicas wait, and send what waits for all others. A message of another kind
    /// uncorks its session, so it never waits, and the order stays.
    /// </summary>
    /// <param name="replicas">Their places; never that of the local replica.</param>
    void Cork(ReplicaMask replicas);

    /// <inheritdoc cref="IVolumeEffects.HoldAbove"/>
    void HoldAbove(int replica, ulong sequence);

    /// <inheritdoc cref="IVolumeEffects.Borrow"/>
    long Borrow(long bytes);

    /// <summary>A replica has left the stream while the volume was served.</summary>
    void LeftStream(LeaveReason reason);

    /// <summary>
    /// End a session; ends with <see cref="VolumePrimary.OnSessionEnded"/>. The driver opens the next one.
    /// </summary>
    /// <param name="replica">The replica's place.</param>
    /// <param name="text">A human-readable explanation.</param>
    void Close(int replica, CloseReason reason, string text);

    /// <summary>Whether its session is open. It may have closed before the writer is told.</summary>
    /// <param name="replica">The replica's place.</param>
    bool IsOpen(int replica);

    /// <summary>Ask for one call of <see cref="VolumePrimary.OnAlarm"/>, in place of earlier ones.</summary>
    /// <param name="at">When; the highest value for never.</param>
    void SetAlarm(long at);

    /// <summary>Whether the local replica has the current bytes of a range.</summary>
    bool CanReadLocally(long offsetBytes, long lengthBytes);

    /// <inheritdoc cref="IVolumeEffects.CanReadDirectly"/>
    bool CanReadDirectly(long offsetBytes, in IoBuffer buffer);

    /// <summary>
    /// Read from the local image; ends with <see cref="VolumePrimary.OnLocalReadEnded"/>, with an error if
    /// the local replica no longer has the current data by then.
    /// </summary>
    /// <param name="read">The read's ID.</param>
    /// <param name="buffer">Where the bytes go.</param>
    void ReadLocally(ulong read, long offsetBytes, in IoBuffer buffer);

    /// <summary>The bytes that came with a request or a message are no longer needed.</summary>
    /// <param name="payload">The buffer as it was received.</param>
    void ReleasePayload(in IoBuffer payload);

    /// <summary>The writer has entered another stage.</summary>
    void StageChanged(PrimaryStage stage);

    /// <summary>
    /// Data copied to a replica reads back differently and is copied again. The replica's disk or memory
    /// cannot be trusted.
    /// </summary>
    /// <param name="replica">The replica's place.</param>
    void StillDiffers(int replica, int region);

    /// <summary>
    /// A block is lost: its newest copy is corrupt, and no other connected replica has it intact. Reads of it
    /// fail until the host writes it, or a replica with an intact copy connects.
    /// </summary>
    /// <param name="offsetBytes">Start of the 4 KiB.</param>
    void BlockLost(int replica, long offsetBytes);

    /// <summary>A scrub has found that replicas differ, and has repaired them if it could.</summary>
    /// <param name="difference">The range and the outcome.</param>
    void Differs(in ScrubDifference difference);

    /// <summary>Corrupt blocks that a replica has reported were repaired.</summary>
    void Repaired(in ScrubDifference difference);

    /// <summary>A scrub has finished or was aborted.</summary>
    void ScrubEnded(ScrubReport report);

    /// <summary>A configuration has come into force, or the old set of a joint one can be left.</summary>
    void ConfigurationChanged();
}
