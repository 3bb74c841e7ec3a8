using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Tests.Unit.Uring;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Runtime;

/// <summary>Replicas in real files, whose volume outgrows their metadata rings.</summary>
public sealed class LongerRingTests
{
    private const long Large = 100L << 30;

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void WritesGoOnAndNoReplicaIsCopied(int replicas)
    {
        using LocalVolume volume = new LocalVolume(replicas).Start();
        var random = new Random(replicas);
        volume.Work(random, 60);
        Superblock before = ReplicaStore.TryReadSuperblock(volume.Images[0])!;
        foreach (long size in (long[])[Large, 8 * Large])
        {
            Task growth = volume.Target.GrowAsync(size);
            while (!growth.IsCompleted)
            {
                ulong write = volume.BeginWrite(random.Next(256) << 16, 4096, random, isDurable: true);
                Assert.Equal(BlockStatus.Ok, volume.Await(write));
            }

            Assert.Null(growth.Exception);
        }

        volume.Work(random, 60);
        Assert.All(volume.Target.Status(),
            one => Assert.Equal((ReplicaStage.InSync, null), (one.Stage, one.Problem)));
        volume.Stop();
        Superblock after = ReplicaStore.TryReadSuperblock(volume.Images[0])!;
        Assert.Equal(before with { RingRecords = RingSpace.RingRecordsFor(8 * Large) }, after);
        volume.Start();
        Assert.Equal(8 * Large, volume.Target.SizeBytes);
        volume.CheckAll();
    }

    [Fact]
    public void TheNewFileStillKnowsItsImage()
    {
        using var volume = new LocalVolume(1);
        string image = volume.Images[0];
        Task growth = volume.Start().Target.GrowAsync(Large);
        volume.Loop.Until(() => growth.IsCompleted);
        Assert.Null(growth.Exception);
        volume.Stop();
        File.Move(image, image + ".real");
        using (FileStream other = File.Create(image))
        {
            other.SetLength(Large);
        }

        Assert.Equal(ReplicaStoreError.WrongImage, Assert.Throws<ReplicaStoreException>(
            () => ReplicaFiles.Open(image, DirectMode.Off, volume.LiveDirectory)).Error);
    }

    [Fact]
    public void AFileThatWasNotRenamedCountsForNothing()
    {
        using LocalVolume volume = new LocalVolume(1).Start();
        volume.Work(new Random(1), 30);
        volume.Stop();
        string image = volume.Images[0];
        Superblock longer = LongerRing.For(ReplicaStore.TryReadSuperblock(image)!, Large)!;
        Assert.Equal(0, LongerRing.Prepare(image, longer));
        _ = LongerRing.Write(image, longer, new MetadataState(volume.SizeBytes));
        volume.Start().CheckAll();
        Assert.False(File.Exists(LongerRing.PathOf(image)));
    }
}
