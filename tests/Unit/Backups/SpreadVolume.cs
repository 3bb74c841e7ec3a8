using Ublk.Backups;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>
/// A small volume whose MiB lie far apart in a large one, in several segments and sections.
/// </summary>
internal sealed class SpreadVolume(ChangingVolume inner) : IFrozenImage
{
    // Two in one segment, one in the next, the last of the first section, and two in the third section.
    private static readonly long[] s_places = [0, 63, 64, 16383, 32768, 33000];

    public static int InnerBytes => s_places.Length * Mebibyte;

    public long SizeBytes => OuterOf(inner.SizeBytes - 1) + 1;

    public int BlockBytes => inner.BlockBytes;

    public ChangeMark Mark => inner.Mark;

    /// <summary>Whether a restored file holds these bytes of the small volume, and no other data.</summary>
    public static bool IsIn(string path, byte[] expected)
    {
        using var file = File.OpenHandle(path);
        byte[] found = new byte[expected.Length];
        foreach (ByteRange part in RangeCuts.Cut(new(0, found.Length), Mebibyte))
        {
            _ = RandomAccess.Read(
                file, found.AsSpan((int)part.OffsetBytes, (int)part.LengthBytes), OuterOf(part.OffsetBytes));
        }

        return found.SequenceEqual(expected) &&
            RandomAccess.GetLength(file) == OuterOf(found.Length - 1) + 1 &&
            BlockImage.AllocatedBytesOf(path) <= found.Length + 4096;
    }

    public ValueTask ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken ended) =>
        inner.ReadAsync(
            ((long)Array.IndexOf(s_places, offsetBytes / Mebibyte) * Mebibyte) + (offsetBytes % Mebibyte),
            buffer, ended);

    public async Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken ended) =>
        Spread(await inner.DataAsync(ended));

    public async Task<IReadOnlyList<ByteRange>?> ChangedAsync(ChangeMark since, CancellationToken ended) =>
        await inner.ChangedAsync(since, ended) is { } changed ? Spread(changed) : null;

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private static long OuterOf(long offsetBytes) =>
        (s_places[offsetBytes / Mebibyte] * Mebibyte) + (offsetBytes % Mebibyte);

    private static List<ByteRange> Spread(IEnumerable<ByteRange> ranges) => DataRanges.Union(
        ranges.SelectMany(range => RangeCuts.Cut(range, Mebibyte))
            .Select(part => part with { OffsetBytes = OuterOf(part.OffsetBytes) }),
        []);
}
