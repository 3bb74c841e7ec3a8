using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Checksums;
using Ublk.Replication.Primary;
using Ublk.Wire.Blocks;
using Ublk.Wire.Messages;
using Xunit;

namespace Ublk.Tests.Unit.Explain;

/// <summary>Messages use words and units that an operator knows.</summary>
public sealed class MessageWordTests
{
    [Theory]
    [InlineData(513, "513 bytes")]
    [InlineData(3L << 29, "1.5 GiB")]
    [InlineData((1L << 44) + 1, "16 TiB (17592186044417 bytes)")]
    [InlineData(long.MaxValue, "8192 PiB (9223372036854775807 bytes)")]
    public void ASizeHidesNoByte(long bytes, string text) => Assert.Equal(text, ByteSize.Exact(bytes));

    [Fact]
    public void ALimitHasAUnit() => Assert.Matches(
        "^a volume of 65 TiB .* at most 64 TiB$", ClusterRules.ProblemOfSize(65L << 40, 4096));

    [Fact]
    public void EveryRefusalOfAReplicaHasWords() => Assert.All(
        Enum.GetValues<AnswerStatus>().Except([AnswerStatus.Ok]),
        status => Assert.DoesNotMatch($"unexpected|{status}", AnswerWords.NotCopied(52, status)));

    [Fact]
    public void DamageIsReportedUntilTheLastBlockIsIntact()
    {
        var blocks = new CorruptBlocks();
        Assert.True(blocks.Add(1));
        Assert.True(blocks.Add(2));
        Assert.False(blocks.Add(2));
        Assert.False(blocks.Remove(0));
        Assert.False(blocks.Remove(1));
        Assert.Contains("byte 8192", blocks.Describe(), StringComparison.Ordinal);
        Assert.True(blocks.Remove(2));
        Assert.Null(blocks.Describe());
    }
}
