using Ublk.Replication.Pacing;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Pacing;

/// <summary>Commits are recognised, alone and among other writes, and nothing else is.</summary>
public sealed class CommitPatternTests
{
    private const int Page = 4096, Log = 1 << 20;

    private readonly CommitPattern _pattern = new();
    private readonly Random _random = new(1);

    [Fact]
    public void LoneWritesCountWhileFlushesFollowThem()
    {
        bool[] learning = [.. Enumerable.Range(0, 4).Select(_ => Commit(RandomPage(), isAlone: true))];
        Assert.Equal([false, false, true, true], learning);
        bool[] forgetting = [.. Enumerable.Range(0, 4).Select(_ => Write(RandomPage(), isAlone: true))];
        Assert.Equal([true, true, false, false], forgetting);
    }

    [Theory]
    [InlineData(2)] // Appends.
    [InlineData(1)] // Writes its last 4 KiB again.
    [InlineData(0)] // Writes its last 8 KiB again.
    public void ALogIsFoundAmongTheWritesOfACheckpoint(int pagesPerCommit)
    {
        int found = 0, mistaken = 0;
        for (int commit = 0; commit < 200; commit++)
        {
            mistaken += Enumerable.Range(0, 300).Count(_ => Write(RandomPage(), isAlone: false));
            found += Commit(Log + commit * pagesPerCommit, isAlone: false) ? 1 : 0;
        }

        Assert.InRange(found, 180, 200);
        Assert.InRange(mistaken, 0, 60);
    }

    [Fact]
    public void ASequentialWriterThatFlushesNowAndThenIsNoLog()
    {
        for (int write = 0; write < 1000; write++)
        {
            Assert.False(Write(Log + 2 * write, isAlone: true));
            Assert.False(write % 4 == 3 && _pattern.OnFlush());
        }
    }

    private long RandomPage() => 2L * _random.Next(25_600);

    private bool Commit(long page, bool isAlone)
    {
        bool isExpected = Write(page, isAlone);
        Assert.True(_pattern.OnFlush() || !isExpected);
        return isExpected;
    }

    private bool Write(long page, bool isAlone) => _pattern.OnWrite(
        new BlockRequest(BlockOperation.Write, BlockRequestFlags.None, page * Page, 2 * Page, default, 0),
        isAlone);
}
