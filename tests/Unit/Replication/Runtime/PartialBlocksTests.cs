using Ublk.Replication.Runtime;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Runtime;

/// <summary>Neighbouring sectors are changed at once, on a disk that works in any order.</summary>
public sealed class PartialBlocksTests
{
    private const int Sector = 512, Block = PartialBlocks.BlockBytes, SizeBytes = 100 * Block + 3 * Sector;

    private static readonly ImageAction[] s_actions =
        [ImageAction.Write, ImageAction.Write, ImageAction.Punch, ImageAction.Zero, ImageAction.Read];

    [Fact]
    public void OnlyWholeBlocksAreWrittenAndAFailureHarmsNoNeighbour()
    {
        var random = new Random(1);
        byte[] disk = new byte[SizeBytes];
        using MemoryMapping memory = MemoryMapping.Allocate(SizeBytes);
        List<ImageOperation> pieces = [];
        Dictionary<long, int> results = [];
        using var blocks = new PartialBlocks(
            () => SizeBytes, pieces.Add, (operation, result) => results.Add(operation.OffsetBytes, result));
        for (int round = 0; round < 100; round++)
        {
            random.NextBytes(memory.Slice(0, SizeBytes).Span);
            byte[] expected = [.. disk];
            List<ImageOperation> started = [.. Neighbours(random, memory)];
            started.ForEach(operation => Apply(operation, expected));
            started.ForEach(operation => blocks.Start(operation));
            int failures = 0;
            while (pieces.Count > 0)
            {
                int at = random.Next(pieces.Count);
                ImageOperation piece = pieces[at];
                pieces.RemoveAt(at);
                Assert.True(piece.Action == ImageAction.Read || !PartialBlocks.IsPartial(piece) ||
                    (piece.OffsetBytes, piece.LengthBytes) == (100 * Block, 3 * Sector));
                bool fails = failures == 0 && random.Next(200) == 0;
                failures += fails ? 1 : 0;
                Apply(piece, fails ? new byte[SizeBytes] : disk);
                blocks.OnEnded(piece, fails ? -Errno.EIO : 0);
            }

            Assert.Equal(failures, results.Values.Count(result => result < 0));
            foreach (ImageOperation failed in started.Where(one => results[one.OffsetBytes] < 0))
            {
                Array.Copy(disk, failed.OffsetBytes, expected, failed.OffsetBytes, failed.LengthBytes);
            }

            Assert.Equal(SizeBytes, expected.AsSpan().CommonPrefixLength(disk));
            results.Clear();
        }
    }

    private static IEnumerable<ImageOperation> Neighbours(Random random, MemoryMapping memory)
    {
        for (int at = 0, length; at < SizeBytes; at += length + random.Next(2) * Sector)
        {
            length = Math.Min(SizeBytes - at, random.Next(1, random.Next(2, 24)) * Sector);
            yield return new(random.GetItems(s_actions, 1)[0], 0, at, length, memory.Slice(at, length));
        }
    }

    private static void Apply(ImageOperation operation, byte[] disk)
    {
        Span<byte> range = disk.AsSpan((int)operation.OffsetBytes, (int)operation.LengthBytes);
        switch (operation.Action)
        {
            case ImageAction.Read:
                range.CopyTo(operation.Buffer.Span);
                break;
            case ImageAction.Write:
                operation.Buffer.Span.CopyTo(range);
                break;
            default:
                range.Clear();
                break;
        }
    }
}
