using Ublk.Frontend.Targets;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Tests.Unit.Uring;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Runtime;

/// <summary>Volumes over real files through the real ring: what is written is read, and lies in all images.
/// </summary>
public sealed class MirrorTargetTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(5)]
    public void WritesReachAllImages(int replicas)
    {
        using LocalVolume volume = new LocalVolume(replicas).Start();
        var random = new Random(replicas);
        volume.Work(random, 200);
        volume.CheckAll();
        volume.UntilInSync();
        volume.Stop();
        volume.AssertIdentical();
    }

    [Fact]
    public void AFrontendLearnsWhichReadsComeFromThePageCache()
    {
        using var volume = new LocalVolume();
        volume.Start(options: volume.Options with { Direct = DirectMode.Off }).UntilInSync();
        using var served = new SwitchedTarget(volume.Target.Limits, volume.SizeBytes);
        Assert.False(served.IsCached(0, 4096));
        served.Open(volume.Target);
        volume.Loop.Until(() => served.IsCached(0, 4096));

        // Another replica answers now.
        volume.Close(0);
        Assert.False(served.IsCached(0, 4096));
    }

    [Fact]
    public void TheNextProcessGoesOn()
    {
        using var volume = new LocalVolume();
        var random = new Random(2);
        for (int life = 1; life <= 3; life++)
        {
            volume.Start();
            Assert.True(volume.Target.Epoch.Value >= (ulong)life);
            volume.CheckAll();
            volume.Work(random, 50);
            volume.Stop();
            volume.AssertIdentical();
        }
    }

    [Fact]
    public void ManyRequestsAtOnceOnTheSameBlocks()
    {
        using LocalVolume volume = new LocalVolume().Start();
        var random = new Random(3);
        for (int round = 0; round < 20; round++)
        {
            var tokens = new List<ulong>();
            for (int i = 0; i < 100; i++)
            {
                int length = LocalVolume.BlockBytes * random.Next(1, 33);
                tokens.Add(volume.BeginWrite(random.Next(64) * LocalVolume.BlockBytes, length, random));
            }

            Assert.All(tokens, token => Assert.Equal(BlockStatus.Ok, volume.Await(token)));
            volume.Check(0, 64 << 10);
        }

        volume.Stop();
        volume.AssertIdentical();
    }

    [Fact]
    public void AnEpochThatIsGivenUpLeavesItsRequestsToTheNextOne()
    {
        using LocalVolume volume = new LocalVolume().Start();
        var random = new Random(6);
        for (int round = 0; round < 5; round++)
        {
            ulong epoch = volume.Target.Epoch.Value;
            var tokens = new List<ulong>();
            for (int block = 0; block < 60; block++)
            {
                long offset = block * LocalVolume.BlockBytes;
                tokens.Add(volume.BeginWrite(
                    offset, LocalVolume.BlockBytes, random, isDurable: block % 5 == 0));
                if (block == 30)
                {
                    volume.Target.Primary.Volume!.GiveUp(volume.Loop.NowNs);
                }
            }

            Assert.All(tokens, token => Assert.Equal(BlockStatus.Ok, volume.Await(token)));
            volume.Check(0, 64 << 10);
            Assert.True(volume.Target.Epoch.Value > epoch);
        }

        volume.UntilInSync();
        volume.Stop();
        volume.AssertIdentical();
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public void AReopenedReplicaGetsAllWritesThatItMissed(int place)
    {
        using LocalVolume volume = new LocalVolume().Start();
        var random = new Random(place);
        volume.Work(random, 50);
        volume.UntilInSync();
        volume.Close(place);
        Assert.Equal(ReplicaStage.Closed, volume.Target.Status()[place].Stage);
        volume.Work(random, 100);
        volume.CheckAll();
        volume.Target.ReopenReplica(place);
        volume.Work(random, 50);
        volume.UntilInSync();
        volume.CheckAll();
        volume.Stop();
        volume.AssertIdentical();
    }

    // Whether zeros that keep their space are fast is known only once a filesystem was asked for them.
    [Theory]
    [InlineData(BlockRequestFlags.None, BlockStatus.Ok)]
    [InlineData(BlockRequestFlags.NoUnmap, BlockStatus.NotSupported)]
    public void ZerosThatMayNotBeSlowAreRefusedAtOnce(BlockRequestFlags flags, BlockStatus status)
    {
        const ulong Token = 1 << 20;
        using LocalVolume volume = new LocalVolume().Start();
        volume.Write(0, 1 << 20, new Random(4));
        volume.Target.Submit(new BlockRequest(
            BlockOperation.WriteZeroes, flags | BlockRequestFlags.OnlyFast, 0, 1 << 20, default, Token),
            volume);
        Assert.Equal(status, volume.Await(Token));
        volume.Model.AsSpan(0, status == BlockStatus.Ok ? 1 << 20 : 0).Clear();
        volume.Check(0, 1 << 20);
    }

    [Fact]
    public void AReplacedReplicaIsCopiedInFull()
    {
        using LocalVolume volume = new LocalVolume().Start();
        var random = new Random(5);
        volume.Work(random, 100);
        volume.UntilInSync();
        volume.Close(1);
        File.Delete(volume.Images[1]);
        volume.Format(1, ImageContent.Replacement);
        volume.Target.ReopenReplica(1);
        volume.UntilInSync();
        volume.Stop();
        volume.AssertIdentical();
    }

    [Fact]
    public void AnImportedImageIsCopiedToTheOthers()
    {
        using var volume = new LocalVolume();
        new Random(6).NextBytes(volume.Model);
        File.WriteAllBytes(volume.Images[2], volume.Model);
        volume.Format(2, ImageContent.Imported);
        volume.Format(0, ImageContent.Replacement);
        volume.Format(1, ImageContent.Replacement);
        volume.Start();
        volume.CheckAll();
        volume.UntilInSync();
        volume.Stop();
        volume.AssertIdentical();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AnImportIsRefusedBesideOtherData(bool wasServed)
    {
        using var volume = new LocalVolume();
        if (wasServed)
        {
            volume.Start();
            volume.Work(new Random(7), 20);
            volume.Stop();
        }
        else
        {
            volume.Format(0, ImageContent.Imported);
        }

        new Random(6).NextBytes(volume.Model);
        File.WriteAllBytes(volume.Images[2], volume.Model);
        volume.Format(2, ImageContent.Imported);
        Assert.Contains("was imported", Assert.Throws<ReplicaStoreException>(() => volume.Start()).Message);
        Assert.Equal(volume.Model, File.ReadAllBytes(volume.Images[2]));
    }

    [Fact]
    public void AReplicaOfAnotherMirrorWithTheSameIdsIsRefused()
    {
        using LocalVolume own = new(), other = new();
        foreach (LocalVolume volume in (LocalVolume[])[own, other])
        {
            volume.Start();
            volume.Work(new Random(7), 20);
            volume.UntilInSync();
            volume.Stop();
        }

        File.Move(other.Images[1], own.Images[1], overwrite: true);
        File.Move(
            ReplicaFormat.MetadataPath(other.Images[1]), ReplicaFormat.MetadataPath(own.Images[1]),
            overwrite: true);
        Assert.Contains("different mirrors", Assert.Throws<ReplicaStoreException>(() => own.Start()).Message);
    }

    [Fact]
    public void AnEpochThatIsTooLowIsFollowedByAHigherOne()
    {
        using var volume = new LocalVolume();
        var random = new Random(9);
        volume.Start(files => files.FirstEpoch = new Epoch(40));
        volume.Work(random, 20);
        volume.Stop();
        volume.Start(files => files.FirstEpoch = new Epoch(7));
        Assert.Equal(41ul, volume.Target.Epoch.Value);
        volume.CheckAll();
        volume.UntilInSync();
        volume.Stop();
        volume.AssertIdentical();
    }

    [Fact]
    public void BelowTheQuorumRequestsWait()
    {
        using LocalVolume volume = new LocalVolume().Start();
        var random = new Random(7);
        volume.Work(random, 20);
        volume.Close(1);
        volume.Close(2);
        ulong token = volume.BeginWrite(0, 4096, random);
        for (int i = 0; i < 20; i++)
        {
            volume.Loop.DrainOrWait(TimeSpan.FromMilliseconds(5));
        }

        volume.Target.ReopenReplica(2);
        Assert.Equal(BlockStatus.Ok, volume.Await(token));
        volume.Check(0, 4096);
    }

    [Fact]
    public void AMirrorStartsWithAQuorumAndResyncsALateReplica()
    {
        using var volume = new LocalVolume();
        var random = new Random(8);
        volume.Start();
        volume.Work(random, 20);
        volume.Stop();
        File.Move(volume.Images[0], volume.Images[0] + ".away");
        volume.Start();
        Assert.NotNull(volume.Target.Status()[0].Problem);
        volume.Work(random, 50);
        File.Move(volume.Images[0] + ".away", volume.Images[0]);
        volume.Target.ReopenReplica(0);
        volume.UntilInSync();
        volume.CheckAll();
        volume.Stop();
        volume.AssertIdentical();
    }
}
