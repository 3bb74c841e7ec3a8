using Ublk.Replication.Checksums;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Replica;

public sealed class VerifiedBlocksTests
{
    [Fact]
    public void AMarkEndsAfterAnHour()
    {
        const long Hour = 3_600_000_000_000;
        var marks = new VerifiedBlocks();
        marks.Resize(1);
        marks.Add(0, block: 5, now: 0);
        Assert.True(marks.Contains(0, 5, Hour - 1));
        Assert.False(marks.Contains(0, 6, Hour - 1));
        Assert.False(marks.Contains(0, 5, Hour));

        // A new mark on the same page does not bring it back.
        marks.Add(0, block: 6, Hour);
        Assert.Equal((false, true), (marks.Contains(0, 5, Hour), marks.Contains(0, 6, Hour)));
    }
}
