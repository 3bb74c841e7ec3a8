using Ublk.Replication.State;
using Ublk.Replication.Store;
using Xunit;

namespace Ublk.Tests.Unit.Replication;

/// <summary>Where a volume was written since a replica left.</summary>
public sealed class WrittenSinceTests
{
    private const int Region = StoreFormat.RegionBytes, Block = 4096;

    private readonly WrittenSince _written = new();

    [Fact]
    public void AReplicaIsComparedFromTheFirstBlockThatWasWrittenToTheLast()
    {
        _written.Add(5L * Region + 3 * Block, 2 * Block);
        Assert.Equal((3 * Block, 2 * Block), Within(5));
        _written.Add(5L * Region + 9 * Block + 512, 512);
        Assert.Equal((3 * Block, 7 * Block), Within(5));
        Assert.Equal((0, Block), Within(4));
        Assert.Equal((0, Block), Within(9000));
    }

    [Fact]
    public void ADiscardTouchesManyRegions()
    {
        _written.Add(Region - Block, 2L * Region + 2 * Block);
        Assert.Equal((Region - Block, Block), Within(0));
        Assert.Equal((0, Region), Within(1));
        Assert.Equal((0, Region), Within(2));
        Assert.Equal((0, Block), Within(3));
    }

    [Fact]
    public void TheEndOfAVolumeMayBeShorterThanABlock()
    {
        const int Left = Block + 512;
        _written.Add(Region + Block, 512);
        Assert.Equal((Region + Block, 512), _written.Within(1, (Region, Left)));
    }

    [Fact]
    public void RegionsBeyondTheLimitAreComparedWhole()
    {
        const int Listed = 128 << 10, Far = 5 << 20;
        for (int region = Listed - 1; region >= 0; region--)
        {
            _written.Add(8L * region * Region + Block, Block);
        }

        Assert.Equal((0, Block), Within(1));
        _written.Add(Region + 9 * Block, Block);
        Assert.Equal((0, Region), Within(1));

        // More room for a larger volume must not hide the write that was not listed.
        _written.Add((long)Far * Region, Block);
        _written.Add(Region, Block);
        _written.Add(8L * Region + 2 * Block, Block);
        Assert.Equal([(0, Region), (0, Region), (Block, 2 * Block)], [Within(Far), Within(1), Within(8)]);
    }

    private (long, int) Within(int region)
    {
        long start = (long)region * Region;
        (long offset, int length) = _written.Within(region, (start, Region));
        return (offset - start, length);
    }
}
