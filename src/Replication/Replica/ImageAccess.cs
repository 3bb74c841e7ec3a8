using Ublk.Uring;

namespace Ublk.Replication.Replica;

/// <summary>
/// Access to a replica's image: direct, or with a checksum for every block. Each operation ends once with
/// <see cref="OnEnded"/>, never within the call that began it.
/// </summary>
internal abstract class ImageAccess
{
    /// <summary>Completion callback, with the operation's ID and result: bytes, 0, or −errno.</summary>
    public required Action<ulong, int> OnEnded { get; init; }

    /// <summary>Whether reads are verified against checksums.</summary>
    public abstract bool HasChecksums { get; }

    /// <summary>Whether it has failed, so that no sync will succeed any more.</summary>
    public abstract bool HasFailed { get; }

    /// <summary>Writes.</summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="bytes">The bytes, unchanged until the end.</param>
    public abstract void Write(ulong io, long offsetBytes, in IoBuffer bytes);

    /// <summary>Makes a range read as zeros.</summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="keepsSpace">Whether the range stays allocated.</param>
    public abstract void Zero(ulong io, long offsetBytes, long lengthBytes, bool keepsSpace);

    /// <summary>Reads. Ends with −EILSEQ if the data is corrupt; the buffer is filled anyway.</summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="buffer">Where the bytes go, at most 1 MiB.</param>
    public abstract void Read(ulong io, long offsetBytes, in IoBuffer buffer);

    /// <summary>
    /// Marks a block as lost, keeping only its checksum. It is unreadable until it is fully rewritten
    /// (<see cref="LostBlock"/>).
    /// </summary>
    /// <param name="io">The operation's ID.</param>
    /// <param name="offsetBytes">Start of the block.</param>
    /// <param name="checksum">The checksum of the lost data (<see cref="BlockChecksum"/>).</param>
    public abstract void Expect(ulong io, long offsetBytes, uint checksum);

    /// <summary>Brings every operation that has ended to stable media; one at a time.</summary>
    /// <param name="io">The operation's ID.</param>
    public abstract void Sync(ulong io);

    /// <summary>The missing regions are about to count as whole, once the next sync has ended.</summary>
    public virtual void ExpectWhole()
    {
    }

    /// <summary>The stored checksums of missing regions were found to match them.</summary>
    public virtual void TrustChecksums(int firstRegion, int count)
    {
    }

    /// <summary>
    /// Whether a block is corrupt, for a read that is ending with −EILSEQ. Call only from within
    /// <see cref="OnEnded"/>.
    /// </summary>
    /// <param name="kept">The checksum of what was written.</param>
    public abstract bool IsBad(long offsetBytes, out uint kept);

    /// <summary>Handles an I/O completion from the driver.</summary>
    /// <param name="io">The ID that was given to the driver.</param>
    /// <param name="result">Bytes, 0, or −errno.</param>
    public abstract void Complete(ulong io, int result);
}

/// <summary>An image without checksums: operations are passed straight through.</summary>
internal sealed class PlainAccess(IReplicaEffects effects) : ImageAccess
{
    public override bool HasChecksums => false;

    public override bool HasFailed => false;

    public override void Write(ulong io, long offsetBytes, in IoBuffer bytes) =>
        effects.WriteImage(io, offsetBytes, bytes);

    public override void Zero(ulong io, long offsetBytes, long lengthBytes, bool keepsSpace) =>
        effects.ZeroImage(io, offsetBytes, lengthBytes, keepsSpace);

    public override void Read(ulong io, long offsetBytes, in IoBuffer buffer) =>
        effects.ReadImage(io, offsetBytes, buffer);

    // A checksum-only piece is refused before it gets here.
    public override void Expect(ulong io, long offsetBytes, uint checksum) =>
        throw new InvalidOperationException("a checksum was sent to an image without checksums");

    public override void Sync(ulong io) => effects.SyncImage(io);

    public override bool IsBad(long offsetBytes, out uint kept)
    {
        kept = BlockChecksum.Unknown;
        return false;
    }

    public override void Complete(ulong io, int result) => OnEnded(io, result);
}
