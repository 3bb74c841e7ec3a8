using Ublk.Replication.Snapshots;
using Xunit;

namespace Ublk.Tests.Unit.Snapshots;

public sealed class DataRangesTests
{
    private const long Block = 4096, Grain = 16 * Block;

    [Fact]
    public void AGrainIsWholeInSeveralExtentsUnlessABlockIsMissing() => Assert.Equal(
        [new(0, 2 * Grain), new ByteRange(3 * Grain, Grain)],
        DataRanges.WholeGrains(
            [(0, Block), (Block, 20 * Block), (20 * Block, 40 * Block), (41 * Block, 79 * Block)]));
}
