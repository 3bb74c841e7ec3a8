using Ublk.Replication.Replica;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Checksums;

/// <summary>
/// Verifies the reads that a writer makes directly from the image of its own process, in the host's buffer. A
/// guest may change that buffer meanwhile, so a mismatch proves nothing: the read ends with −EILSEQ, and the
/// writer repeats it by message. A buffer that only the kernel can reach gets verified blocks alone
/// (docs/internals/replication.md, rule 37).
/// </summary>
internal sealed class HostReads(ReplicaContext context, ReplicaChecksums checksums)
{
    private const int Block = BlockChecksum.BlockBytes;

    private readonly ChecksumCache _cache = checksums.Cache;
    private readonly Queue<HostRead> _waiting = new();

    /// <summary>
    /// Whether a read may go directly to the image. If so, its checksums are fetched beside it.
    /// </summary>
    public bool TryBegin(long offsetBytes, in IoBuffer buffer)
    {
        if (!checksums.IsKept)
        {
            return true;
        }

        if (!buffer.IsMemory && !buffer.IsScattered)
        {
            checksums.Touch();
            return AreVerified(offsetBytes, buffer.LengthBytes);
        }

        checksums.Prefetch(offsetBytes, buffer.LengthBytes);
        return IsWholeBlocks(offsetBytes, buffer.LengthBytes);
    }

    /// <summary>Whether all blocks of a range may be read without verification.</summary>
    public bool AreVerified(long offsetBytes, long lengthBytes)
    {
        int frame = ChecksumCache.None;
        for (long block = offsetBytes / Block; block * Block < offsetBytes + lengthBytes; block++)
        {
            frame = FrameOf(block, frame);
            if (frame == ChecksumCache.None || !_cache.Verified.Contains(frame, block, context.Now))
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>The image was read; ends with <see cref="IReplicaEffects.HostReadEnded"/>.</summary>
    /// <param name="result">Bytes, or −errno.</param>
    public void OnRead(in HostRead read, int result)
    {
        bool isVisible = read.Buffer.IsMemory || read.Buffer.IsScattered;
        if (result == read.Buffer.LengthBytes && checksums.IsKept && isVisible)
        {
            long first = read.OffsetBytes / Block, last = (read.OffsetBytes + result - 1) / Block;
            if (_cache.IsLoading(ChecksumCache.PageOf(first)) || _cache.IsLoading(ChecksumCache.PageOf(last)))
            {
                _waiting.Enqueue(read);
                return;
            }

            result = Passes(read) ? result : -Errno.EILSEQ;
        }

        context.Effects.HostReadEnded(read, result);
    }

    /// <summary>A page of checksums was read, or could not be.</summary>
    public void OnPageRead()
    {
        for (int count = _waiting.Count; count > 0 && _waiting.TryDequeue(out HostRead read); count--)
        {
            OnRead(read, read.Buffer.LengthBytes);
        }
    }

    /// <summary>Fails the reads that wait for their checksums, because the replica stops.</summary>
    public void FailWaiting()
    {
        while (_waiting.TryDequeue(out HostRead read))
        {
            context.Effects.HostReadEnded(read, -Errno.EIO);
        }
    }

    private static bool IsWholeBlocks(long offsetBytes, int lengthBytes) =>
        (offsetBytes | (long)lengthBytes) % Block == 0;

    // Looks a page up only for the first block of a range, and where the next page begins.
    private int FrameOf(long block, int before) =>
        before == ChecksumCache.None || block % ChecksumCache.BlocksPerPage == 0
            ? _cache.Find(ChecksumCache.PageOf(block)) : before;

    private bool Passes(in HostRead read)
    {
        // The replica may have begun to keep checksums since the read began.
        if (!IsWholeBlocks(read.OffsetBytes, read.Buffer.LengthBytes))
        {
            return false;
        }

        long block = read.OffsetBytes / Block;
        int frame = ChecksumCache.None, joined = 0;
        for (int part = 0; part < read.Buffer.Parts; part++)
        {
            for (Span<byte> left = read.Buffer.PartAt(part); !left.IsEmpty;)
            {
                Span<byte> bytes = left[..Math.Min(left.Length, Block - joined)];
                left = left[bytes.Length..];
                if (bytes.Length < Block)
                {
                    bytes.CopyTo(Joined.AsSpan(joined));
                    joined = (joined + bytes.Length) % Block;
                    bytes = joined == 0 ? Joined : [];
                }

                if (bytes.IsEmpty)
                {
                    continue;
                }

                frame = FrameOf(block, frame);
                if (frame == ChecksumCache.None || !Passes(frame, block++, bytes))
                {
                    return false;
                }
            }
        }

        return true;
    }

    // For a block that lies in several parts of a buffer.
    private byte[] Joined => field ??= new byte[Block];

    private bool Passes(int frame, long block, ReadOnlySpan<byte> bytes)
    {
        uint kept = _cache.ChecksumsIn(frame)[(int)(block % ChecksumCache.BlocksPerPage)];
        bool passes = BlockChecksum.Of(bytes) == kept ||
            (!checksums.Doubts.IsSure(block, kept) && !LostBlock.Is(bytes, block * Block, out _));
        if (passes)
        {
            _cache.Verified.Add(frame, block, context.Now);
        }

        return passes;
    }
}

/// <summary>A read of the host that goes directly to the image.</summary>
/// <param name="Id">The writer's name for it.</param>
public readonly record struct HostRead(ulong Id, long OffsetBytes, IoBuffer Buffer);
