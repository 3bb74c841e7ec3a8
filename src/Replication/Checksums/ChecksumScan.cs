using System.Runtime.InteropServices;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Checksums;

/// <summary>What a scan has found; all in blocks of 4 KiB, the last of which may be shorter.</summary>
public sealed record ChecksumReport
{
    /// <summary>Blocks that match their checksums.</summary>
    public long Sound { get; init; }

    /// <summary>Blocks that have no checksum yet.</summary>
    public long Unknown { get; init; }

    /// <summary>Blocks that were being written when the replica crashed, or that it misses.</summary>
    public long InDoubt { get; init; }

    /// <summary>Blocks that are corrupt or unreadable.</summary>
    public long Damaged { get; init; }

    /// <summary>Where the damaged ones are: the first ranges, ascending.</summary>
    public IReadOnlyList<(long OffsetBytes, long LengthBytes)> Ranges { get; init; } = [];
}

/// <summary>Verifies the whole image of an unused replica against its checksums. Changes nothing.</summary>
public static class ChecksumScan
{
    /// <summary>Why an image does not hold its volume alone; null if it does, or is no replica.</summary>
    public static string? FlawOf(string image)
    {
        if (!File.Exists(ReplicaFormat.MetadataPath(image)))
        {
            return null;
        }

        try
        {
            OpenedReplica replica = ReplicaStore.Inspect(image, SystemBoot.Of(image));
            if (replica.State.Missing.Count > 0)
            {
                return "was in a resync, and mixes old and new data";
            }

            return replica.KeepsChecksums &&
                Run(image, SystemBoot.Of(image), (_, _) => { }).Damaged is > 0 and var blocks
                ? $"has corrupt blocks of 4 KiB: {blocks}" : null;
        }
        catch (ReplicaStoreException unusable)
        {
            return $"cannot be checked ({unusable.Message})";
        }
    }

    /// <summary>Maximum number of ranges reported.</summary>
    public const int MaxRanges = 100;

    private const int ChunkBytes = 1 << 20;
    private const int Block = BlockChecksum.BlockBytes;

    /// <summary>Scans a replica on the caller's thread.</summary>
    /// <param name="onProgress">Called periodically with the bytes done and the total.</param>
    /// <exception cref="ReplicaStoreException">The replica cannot be used, or keeps no checksums.</exception>
    /// <exception cref="BlockImageException">The replica is in use, or cannot be read.</exception>
    public static ChecksumReport Run(string image, BootEntry boot, Action<long, long> onProgress)
    {
        using var locks = new Locks(image);
        OpenedReplica replica = ReplicaStore.Inspect(image, boot);
        string? problem = !replica.KeepsChecksums ? $"{image} has no checksums yet"
            : ChecksumFile.ProblemOf(image, replica.Superblock.Identity.Incarnation, replica.State);
        if (problem is not null)
        {
            throw new ReplicaStoreException(ReplicaStoreError.WrongReplica,
                $"{problem}; the replica gets checksums when it is next served and scrubbed");
        }

        using FileHandle bytes = Opened(image);
        using FileHandle checksums = FileHandle.Open(ChecksumFile.PathOf(image), FileAccess.Read);
        using var scan = new Scan(replica.State, bytes, checksums);
        return scan.Run(onProgress);
    }

    // Bypass the page cache if possible, to check what is really on disk.
    private static FileHandle Opened(string image)
    {
        _ = FileHandle.TryOpen(image, FileAccess.Read, OpenOptions.Direct, out FileHandle? direct);
        return direct ?? FileHandle.Open(image, FileAccess.Read);
    }

    /// <summary>Locks the replica's files against other users.</summary>
    private sealed class Locks : IDisposable
    {
        private readonly List<BlockImage> _held = [];

        public Locks(string image)
        {
            try
            {
                string[] paths = [image, ReplicaFormat.MetadataPath(image), ChecksumFile.PathOf(image)];
                foreach (string path in paths)
                {
                    // A missing file is reported when it is read.
                    if (File.Exists(path))
                    {
                        _held.Add(BlockImage.Open(path, readOnly: true, DirectMode.Off));
                    }
                }
            }
            catch
            {
                Dispose();
                throw;
            }
        }

        public void Dispose() => _held.ForEach(held => held.Dispose());
    }

    private sealed class Scan(MetadataState state, FileHandle image, FileHandle checksums) : IDisposable
    {
        private readonly MemoryMapping _memory = MemoryMapping.Allocate(ChunkBytes);
        private readonly byte[] _page = new byte[ChecksumFile.PageBytes];
        private readonly List<(long OffsetBytes, long LengthBytes)> _ranges = [];
        private long _sound;
        private long _unknown;
        private long _inDoubt;
        private long _damaged;

        public void Dispose() => _memory.Dispose();

        public ChecksumReport Run(Action<long, long> onProgress)
        {
            for (long at = 0; at < state.SizeBytes; at += ChunkBytes)
            {
                int length = (int)Math.Min(ChunkBytes, state.SizeBytes - at);
                Span<byte> bytes = _memory.Slice(0, ChunkBytes).Span;
                ReadPage(at);
                if (IsMissing(at) || IsHole(at, length))
                {
                    Compare([], at, length, isRead: true);
                }
                else if (TryRead(bytes, at, length))
                {
                    Compare(bytes, at, length, isRead: true);
                }
                else
                {
                    OneByOne(bytes[..Block], at, length);
                }

                onProgress(at + length, state.SizeBytes);
            }

            return new ChecksumReport
            {
                Sound = _sound, Unknown = _unknown, InDoubt = _inDoubt, Damaged = _damaged, Ranges = _ranges,
            };
        }

        private bool IsMissing(long offset) =>
            state.Missing.Contains((int)(offset / StoreFormat.RegionBytes));

        // Beyond the end of a shortened file there is no data, but no hole either.
        private bool IsHole(long offset, int length) =>
            image.IsHole(offset, length) && image.NextHole(offset + length - 1) < offset + length;

        // An unreadable checksum file says nothing about the image.
        private void ReadPage(long offset)
        {
            if (offset % ChecksumFile.VolumeBytesPerPage == 0 && !new FileMetadataReader(checksums).TryRead(
                ChecksumFile.OffsetOf((int)(offset / ChecksumFile.VolumeBytesPerPage)), _page))
            {
                throw new ReplicaStoreException(ReplicaStoreError.Damaged,
                    $"the checksums of the 4 MiB at {offset} cannot be read");
            }
        }

        // The file may end before the buffer is full.
        private bool TryRead(Span<byte> bytes, long offset, int length)
        {
            int done = 0;
            while (done < length)
            {
                int count = image.ReadAt(bytes[done..], offset + done);
                if (count <= 0)
                {
                    return false;
                }

                done += count;
            }

            return true;
        }

        private void OneByOne(Span<byte> bytes, long offset, int length)
        {
            for (int at = 0; at < length; at += Block)
            {
                int part = Math.Min(Block, length - at);
                Compare(bytes, offset + at, part, TryRead(bytes, offset + at, part));
            }
        }

        // An empty span stands for zeros.
        private void Compare(ReadOnlySpan<byte> bytes, long offset, int length, bool isRead)
        {
            ReadOnlySpan<uint> kept = MemoryMarshal.Cast<byte, uint>(_page);
            for (int at = 0; at < length; at += Block)
            {
                long block = (offset + at) / Block;
                uint checksum = kept[(int)(block % ChecksumCache.BlocksPerPage)];
                int part = Math.Min(Block, length - at);
                if (IsMissing(offset + at) ||
                    (state.Boot is not { IsClosed: true, HasStaleChecksums: false } &&
                    state.Intents.Contains((int)((offset + at) / StoreFormat.GrainBytes))))
                {
                    _inDoubt++;
                }
                else if (isRead && checksum == BlockChecksum.Of(bytes.IsEmpty ? [] : bytes.Slice(at, part)))
                {
                    _sound++;
                }
                else if (isRead && (checksum == BlockChecksum.Unknown ||
                    (checksum == 0 && offset / StoreFormat.RegionBytes >= state.Checksums?.FilledRegions)))
                {
                    _unknown++;
                }
                else
                {
                    _damaged++;
                    Note(offset + at, part);
                }
            }
        }

        private void Note(long offset, int length)
        {
            if (_ranges.Count > 0 && _ranges[^1] is var last && last.OffsetBytes + last.LengthBytes == offset)
            {
                _ranges[^1] = (last.OffsetBytes, last.LengthBytes + length);
            }
            else if (_ranges.Count < MaxRanges)
            {
                _ranges.Add((offset, length));
            }
        }
    }
}
