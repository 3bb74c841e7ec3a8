using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>Which chunks a run in format 1 takes over from an earlier backup, and what it reads.</summary>
/// <param name="Kept">The chunks that have not changed.</param>
/// <param name="Reads">
/// For each other chunk that may hold data, the part from its first data to its last.
/// </param>
internal sealed record BackupPlan(IReadOnlyList<ChunkEntry> Kept, IReadOnlyList<ByteRange> Reads)
{
    /// <summary>Reads all data.</summary>
    public static BackupPlan Full(IReadOnlyList<ByteRange> data) => new([], [.. ByChunk(data)]);

    /// <summary>
    /// Reads what has changed since a backup, and what the repository has lost of that backup.
    /// </summary>
    /// <param name="sizeBytes">The image's size, which is at least the parent's.</param>
    /// <param name="data">Where the image may hold data.</param>
    /// <param name="isStored">Whether the repository has a chunk.</param>
    public static BackupPlan Increment(
        long sizeBytes, IReadOnlyList<ByteRange> data, Manifest parent, IReadOnlyList<ByteRange> changed,
        Func<ChunkName, bool> isStored)
    {
        HashSet<long> stale = [.. ByChunk(changed).Select(NumberOf)];
        List<ChunkEntry> kept = new(parent.Chunks.Count);
        foreach (ChunkEntry chunk in parent.Chunks.Where(chunk => !stale.Contains(chunk.Number)))
        {
            // Growth makes a short last chunk longer, and so another chunk, although nobody wrote to it.
            if (isStored(chunk.Name) &&
                parent.LengthOf(chunk.Number) == Manifest.LengthOf(chunk.Number, sizeBytes))
            {
                kept.Add(chunk);
            }
            else
            {
                _ = stale.Add(chunk.Number);
            }
        }

        return new BackupPlan(kept, [.. ByChunk(data)
            .Where(part => stale.Contains(NumberOf(part)) || part.EndBytes > parent.SizeBytes)]);
    }

    /// <summary>The chunk in which a range begins.</summary>
    public static long NumberOf(ByteRange part) => part.OffsetBytes / Manifest.ChunkBytes;

    /// <summary>All chunks of the new backup, in order.</summary>
    /// <param name="read">Those that were read; they are sorted in place.</param>
    public IReadOnlyList<ChunkEntry> With(List<ChunkEntry> read)
    {
        read.Sort((one, other) => one.Number.CompareTo(other.Number));
        var all = new ChunkEntry[Kept.Count + read.Count];
        for (int old = 0, fresh = 0; old + fresh < all.Length;)
        {
            bool isOld = fresh == read.Count || (old < Kept.Count && Kept[old].Number < read[fresh].Number);
            int place = old + fresh;
            all[place] = isOld ? Kept[old++] : read[fresh++];
        }

        return all;
    }

    /// <summary>Cuts a range at the multiples of a unit.</summary>
    public static IEnumerable<ByteRange> Cut(ByteRange range, long unitBytes)
    {
        for (long start = range.OffsetBytes, end; start < range.EndBytes; start = end)
        {
            end = Math.Min(range.EndBytes, ((start / unitBytes) + 1) * unitBytes);
            yield return new ByteRange(start, end - start);
        }
    }

    private static IEnumerable<ByteRange> ByChunk(IReadOnlyList<ByteRange> ranges)
    {
        ByteRange? open = null;
        foreach (ByteRange part in ranges.SelectMany(range => Cut(range, Manifest.ChunkBytes)))
        {
            if (open is { } done && NumberOf(done) != NumberOf(part))
            {
                yield return done;
                open = null;
            }

            long first = open?.OffsetBytes ?? part.OffsetBytes;
            open = new ByteRange(first, part.EndBytes - first);
        }

        if (open is { } last)
        {
            yield return last;
        }
    }
}
