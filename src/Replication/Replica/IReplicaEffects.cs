using Ublk.Replication.Checksums;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Actions that a replica requests. They run in request order and never complete from within the call. The
/// driver turns them into ring entries and messages, the simulator into simulated events.
/// </summary>
public interface IReplicaEffects
{
    /// <summary>
    /// Write a record of the metadata file durably; ends with <see cref="ReplicaMachine.OnMetadataWritten"/>.
    /// One at a time.
    /// </summary>
    /// <param name="record">The bytes, unchanged until the end.</param>
    void WriteMetadata(long offsetBytes, in IoBuffer record);

    /// <summary>Write to the image; ends with <see cref="ReplicaMachine.OnImageEnded"/>.</summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="bytes">The bytes, unchanged until the end.</param>
    void WriteImage(ulong io, long offsetBytes, in IoBuffer bytes);

    /// <summary>Make a range of the image read as zeros; ends like a write.</summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="keepsSpace">Whether the range stays allocated.</param>
    void ZeroImage(ulong io, long offsetBytes, long lengthBytes, bool keepsSpace);

    /// <summary>Read from the image; ends like a write, the result is the number of bytes.</summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="buffer">Where the bytes go.</param>
    void ReadImage(ulong io, long offsetBytes, in IoBuffer buffer);

    /// <summary>
    /// Find the regions that are holes in the image, and whose stored checksums allow zeros; ends with
    /// <see cref="ReplicaMachine.OnHolesFound"/>. A region that cannot be examined is no hole.
    /// </summary>
    /// <param name="search">The search's ID.</param>
    void FindHoles(ulong search, RegionRuns regions) =>
        throw new NotSupportedException("this replica cannot search for holes");

    /// <summary>
    /// Bring every write that has ended to stable media (fdatasync); ends like a write. One at a time.
    /// </summary>
    /// <param name="io">The operation's ID.</param>
    void SyncImage(ulong io);

    /// <summary>Read a page of the checksum file; ends like a read of the image.</summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="page">The page, from 0: the checksums of 4 MiB of the volume.</param>
    /// <param name="buffer">Where its 4096 bytes go.</param>
    void ReadChecksums(ulong io, int page, in IoBuffer buffer);

    /// <summary>
    /// Write a page or the header of the checksum file; ends like a write. Checksums may change meanwhile;
    /// writing either the old or the new value is correct.
    /// </summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="buffer">Its 4096 bytes.</param>
    void WriteChecksums(ulong io, int page, in IoBuffer buffer);

    /// <summary>Bring the checksum file to stable media (fdatasync); ends like a write.</summary>
    /// <param name="io">The operation's ID.</param>
    void SyncChecksums(ulong io);

    /// <summary>A block is corrupt, and was not known to be: its checksum does not match.</summary>
    /// <param name="offsetBytes">Start of the 4 KiB in the volume.</param>
    /// <param name="isLost">Whether it was marked as lost, which is no fault of this disk.</param>
    void FoundCorrupt(long offsetBytes, bool isLost);

    /// <summary>The last block that was known to be corrupt is intact again.</summary>
    void FoundIntact();

    /// <summary>A read that was given to <see cref="ReplicaMachine.OnHostRead"/> has ended.</summary>
    /// <param name="result">Bytes, or −errno; −EILSEQ if it could not be verified in its buffer.</param>
    void HostReadEnded(in HostRead read, int result);

    /// <summary>
    /// Extend the image, the checksum file, and the live page, durably; ends with
    /// <see cref="ReplicaMachine.OnImageGrown"/>.
    /// </summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="sizeBytes">New size of the volume.</param>
    void GrowImage(ulong io, long sizeBytes);

    /// <summary>
    /// Write the state to the longer ring that the growth has announced, and durably put its file in place of
    /// the old one; ends with <see cref="ReplicaMachine.OnRingMoved"/>. The state does not change meanwhile.
    /// </summary>
    void MoveRing() => throw new NotSupportedException("no longer ring was announced");

    /// <summary>Rents memory for a reply's payload; false if none is free.</summary>
    /// <param name="lengthBytes">Length, up to <see cref="MessageLimits.MaxPayloadBytes"/>.</param>
    bool TryRent(int lengthBytes, out IoBuffer buffer);

    /// <summary>Returns rented memory.</summary>
    void Return(in IoBuffer buffer);

    /// <summary>The bytes that came with a message are no longer needed.</summary>
    /// <param name="payload">The buffer as it was received.</param>
    void ReleasePayload(in IoBuffer payload);

    /// <summary>Send a message without payload.</summary>
    /// <param name="session">The session; if it has ended or is −1, the message is dropped.</param>
    /// <typeparam name="T">Its type.</typeparam>
    void Send<T>(int session, in T message) where T : struct, IMessage<T>, allows ref struct;

    /// <summary>Send a message with payload.</summary>
    /// <param name="session">The session; if it has ended or is −1, the message is dropped.</param>
    /// <param name="payload">Rented memory; returned by the driver when it was sent.</param>
    /// <typeparam name="T">Type of the message.</typeparam>
    void Send<T>(int session, in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct;

    /// <summary>End a session; none of its messages may be delivered afterwards.</summary>
    /// <param name="text">A human-readable explanation.</param>
    void Close(int session, CloseReason reason, string text);
}
