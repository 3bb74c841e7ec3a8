using Ublk.Replication.Checksums;
using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Tests.Unit.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;
using Ublk.Wire.Messages;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Runtime;

/// <summary>Resyncs and scrubs skip the holes of real files, but no hole hides a difference.</summary>
public sealed class ThinVolumeTests
{
    private const int MiB = 1 << 20, Block = 4096;

    // Each discard leaves another version, so the holes are more runs than one message takes.
    [Fact]
    public void AReplacementGetsOnlyTheRegionsWithData()
    {
        const int Regions = MessageLimits.MaxHoleRuns + 20;
        using var volume = new LocalVolume(sizeBytes: Regions * MiB).Start();
        for (int region = 10; region < Regions; region++)
        {
            volume.Zero(BlockOperation.Discard, region * MiB, MiB);
        }

        volume.Write((Regions - 1) * MiB, Block, new Random(1));
        Replace(volume);
        volume.Loop.Until(() => volume.Target.Primary.SkippedAt(2) == Regions - 1);
        volume.UntilInSync();
        volume.Stop();
        volume.AssertIdentical();
    }

    [Fact]
    public void AHoleWithTheChecksumOfDataIsNotCopied()
    {
        using LocalVolume volume = new LocalVolume().Start();
        volume.Write(0, Block, new Random(1)); // The sample of the image's guard.
        volume.Flush();
        volume.UntilCold();
        volume.Write(5 * MiB, Block, new Random(2));
        volume.Flush();
        volume.UntilCold();
        using (FileHandle image = FileHandle.Open(volume.Images[0], FileAccess.ReadWrite))
        {
            Assert.Equal(0, image.Zero(5 * MiB, MiB));
        }

        Replace(volume);
        volume.UntilInSync();
        volume.Stop();
        Assert.Equal(volume.Model, TestFiles.Bytes(volume.Images[2]));
    }

    [Fact]
    public async Task AScrubFindsDataThatIsOnlyInThePageCacheOfOneReplica()
    {
        using LocalVolume volume = new LocalVolume().Start();
        volume.UntilInSync();
        using (FileHandle image = FileHandle.Open(volume.Images[1], FileAccess.ReadWrite))
        {
            Assert.Equal(1, image.WriteAt([1], 7 * MiB - 1));
        }

        Task<ScrubReport> scrub = volume.Target.ScrubAsync(new ScrubOptions(), _ => { });
        volume.Loop.Until(() => scrub.IsCompleted);
        Assert.Equal(new ScrubReport { RegionsCompared = 16, BlocksRepaired = 1 }, await scrub);
        volume.Stop();
        volume.AssertIdentical();
    }

    [Fact]
    public void ARegionThatIsReportedAsCorruptIsRead()
    {
        var corrupt = new CorruptBlocks();
        _ = corrupt.Add(3 * MiB / Block + 1);
        Assert.Equal(
            [new VersionRun(0, 3, default), new VersionRun(4, 4, default)],
            corrupt.LeaveOut(new RegionRuns([new VersionRun(0, 8, default)])).Runs.ToArray());
    }

    [Theory]
    [InlineData(0, MessageLimits.MaxHoleRegions + 1)]
    [InlineData(99_999, 2)]
    [InlineData(1L << 40, 1)]
    public void TooManyRegionsAndThoseBeyondTheVolumeAreRefused(long first, long count) =>
        Assert.Null(RegionRuns.Read(new MessageList<VersionRun>([new(first, count, default)]), 100_000));

    private static void Replace(LocalVolume volume)
    {
        volume.Flush();
        volume.UntilCold();
        volume.Close(2);
        volume.Format(2, ImageContent.Replacement, isImageMade: true);
        volume.Target.ReopenReplica(2);
    }
}
