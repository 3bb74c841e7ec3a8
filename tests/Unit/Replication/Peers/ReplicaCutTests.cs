using Ublk.Replication.Pacing;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;
using Ublk.Testing.Replicas;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Peers;

/// <summary>Cuts of real replicas, with their side files, while the host writes.</summary>
[Trait("Kind", "Integration")]
public sealed class ReplicaCutTests : IDisposable
{
    private const int Block = PeerVolume.BlockBytes;

    private static readonly BackgroundPace s_pace = new(new Contention(), TimeProvider.System);

    // The last grain is not whole.
    private const int SizeBytes = (16 << 20) + 3 * Block;

    private PeerVolume _world = new([new LoopbackNet(), new LoopbackNet()], sizeBytes: SizeBytes);

    public ReplicaCutTests()
    {
        _world.Attach();
        _world.UntilInSync();
    }

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    private PeerNode Taker => _world.Nodes[2];

    private string Saved => Taker.Image + ".img";

    private string Versions => Taker.Image + ".versions";

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(0)]
    [InlineData(6)]
    [InlineData(3000)]
    public void ACutAndItsFilesStayAsTheVolumeWas(int writesBefore)
    {
        Write(writesBefore);
        ulong[] stamps = _world.Stamps;
        ReplicaCut cut = Cut();
        Write(100);
        Assert.Equal(stamps, Get(StampsAsync(cut), whileWriting: true));
        _ = Get(cut.SaveAsync(Saved, Versions, _ => true, s_pace, Stop), whileWriting: true);
        _world.Run(cut.DisposeAsync().AsTask());

        SavedImage saved = SavedImage.Open(Saved, Versions);
        Assert.Equal(cut.Mark, saved.Mark);
        Assert.Equal(stamps, Get(StampsAsync(saved)));
        Assert.Equal(stamps, SectorStamps.ReadAll(Saved, cut.SizeBytes).Where((_, at) => at % 8 == 0));
        _world.Run(saved.DisposeAsync().AsTask());
        _world.CheckAll();
    }

    [Fact]
    public void ALaterCutListsWhatHasChanged()
    {
        Write(500);
        ulong[] before = _world.Stamps;
        ReplicaCut first = Cut();
        Write(2);
        ulong[] after = _world.Stamps;
        IReadOnlyList<ByteRange> changed = Get(Cut().ChangedAsync(first.Mark, Stop))!;
        Assert.Equal(
            Enumerable.Range(0, after.Length).Where(block => before[block] != after[block]),
            DataRanges.Pieces(changed, Block).Select(range => (int)(range.OffsetBytes / Block)));
        Assert.Equal(before, Get(StampsAsync(first)));
    }

    [Fact]
    public void ACutWithoutRoomIsDroppedAndWritesGoOn()
    {
        Write(500);
        ReplicaCut cut = Cut(roomBytes: 1 << 20);
        Write(500);
        _world.Until(() => cut.Problem is not null);
        Assert.Contains("space", Assert.Throws<SnapshotException>(() => Get(StampsAsync(cut))).Message,
            StringComparison.Ordinal);
        Assert.InRange(cut.SavedBytes, 1, 1 << 20);
        _world.Stop();
        _world.AssertIdentical();
    }

    [Fact]
    public void ASaveWithoutRoomLeavesNoFile()
    {
        Write(500);
        ReplicaCut cut = Cut();
        Write(500);
        _ = Assert.Throws<SnapshotException>(
            () => Get(cut.SaveAsync(Saved, Versions, _ => false, s_pace, Stop)));
        Assert.False(File.Exists(Saved) || File.Exists(Versions));
    }

    [Fact]
    public void ACutEndsWithItsReplica()
    {
        Write(500);
        ReplicaCut cut = Cut();
        Write(50, isAwaited: false);
        Taker.Stop();
        _ = Assert.Throws<SnapshotException>(() => Get(StampsAsync(cut)));
        _world.Run(cut.DisposeAsync().AsTask());
        _world.CheckAll();
    }

    [Fact]
    public void AFileThatIsCutShortIsNotReadAsZeros()
    {
        Write(500);
        _ = Get(Cut().SaveAsync(Saved, Versions, _ => true, s_pace, Stop));
        SavedImage saved = SavedImage.Open(Saved, Versions);
        File.WriteAllBytes(Saved, []);
        _ = Assert.Throws<SnapshotException>(() => Get(saved.DataAsync(Stop)));
        _ = Assert.Throws<SnapshotException>(() => SavedImage.Open(Saved, Versions));
        _world.Run(saved.DisposeAsync().AsTask());
    }

    [Fact]
    public void AnImageThatIsCutShortIsNotTakenForHoles()
    {
        Write(500);
        _world.CheckAll();
        ReplicaCut cut = Cut();
        using (FileHandle image = FileHandle.Open(Taker.Image, FileAccess.ReadWrite))
        {
            Assert.Equal(0, image.Truncate(0));
        }

        _ = Assert.Throws<SnapshotException>(() => Get(cut.DataAsync(Stop)));
    }

    [Fact]
    public void DataThatTheFilesystemHasLostIsNotTakenForAHole()
    {
        _world.Dispose();
        _world = new([new LoopbackNet(), new LoopbackNet()], sizeBytes: SizeBytes, hasChecksums: true);
        _world.Attach();
        _world.UntilInSync();
        Write(100);
        ReplicaCut cut = Cut();
        _world.Until(() => Taker.Served.Replica.Driver!.Machine.Durable >= cut.Point.Sequence);
        IReadOnlyList<ByteRange> data = Get(cut.DataAsync(Stop));
        using (FileHandle image = FileHandle.Open(Taker.Image, FileAccess.ReadWrite))
        {
            Assert.Equal(0, image.Zero(data[^2].OffsetBytes, data[^2].LengthBytes));
        }

        Assert.Equal(data, Get(cut.DataAsync(Stop)));
        Assert.Contains("corrupt", Assert.Throws<SnapshotException>(
            () => Get(cut.SaveAsync(Saved, Versions, _ => true, s_pace, Stop))).Message);
    }

    [Fact]
    public void AFileThatRotsOrGetsAHoleIsNotRead()
    {
        Write(500);
        _ = Get(Cut().SaveAsync(Saved, Versions, _ => true, s_pace, Stop));
        SavedImage saved = SavedImage.Open(Saved, Versions);
        long at = Get(saved.DataAsync(Stop))[0].OffsetBytes;
        using FileHandle file = FileHandle.Open(Saved, FileAccess.ReadWrite);
        Assert.Equal(3, file.WriteAt("rot"u8, at + 100));
        Assert.Contains(
            $"block at {at} ", Assert.Throws<SnapshotException>(() => Get(StampsAsync(saved))).Message);
        Assert.Equal(0, file.Zero(at, 64 << 10));
        Assert.Contains(
            "is damaged", Assert.Throws<SnapshotException>(() => Get(StampsAsync(saved))).Message);
        _world.Run(saved.DisposeAsync().AsTask());
    }

    [Fact]
    public void AHoldTellsWhetherItLasted()
    {
        StreamPoint held = Get(_world.Volume.PositionAsync(holds: true));
        Assert.True(Get(_world.Volume.ReleaseAsync(held)));
        held = Get(_world.Volume.PositionAsync(holds: true));
        Write(1);
        Assert.False(Get(_world.Volume.ReleaseAsync(held)));
    }

    [Fact]
    public void APositionOfAnotherEpochIsRefused()
    {
        StreamPoint other = Get(_world.Volume.PositionAsync(holds: false)) with { Epoch = 99 };
        _ = Assert.Throws<SnapshotException>(() => Get(Taker.Served.CutAsync(other, Saved, 0)));
        _ = Assert.Throws<SnapshotException>(() => _world.Run(_world.Volume.ConfirmAsync(other, Stop)));
    }

    // Reads only what the image lists as data, in pieces that begin inside a grain.
    private static async Task<ulong[]> StampsAsync(IFrozenImage image)
    {
        ulong[] stamps = new ulong[image.SizeBytes / Block];
        foreach (ByteRange piece in DataRanges.Pieces(await image.DataAsync(Stop), 255 * Block))
        {
            byte[] bytes = new byte[piece.LengthBytes];
            await image.ReadAsync(piece.OffsetBytes, bytes, Stop);
            for (int at = 0; at < bytes.Length; at += Block)
            {
                stamps[(piece.OffsetBytes + at) / Block] = SectorStamps.Read(bytes.AsSpan(at, 512));
            }
        }

        return stamps;
    }

    private ReplicaCut Cut(long roomBytes = long.MaxValue)
    {
        StreamPoint position = Get(_world.Volume.PositionAsync(holds: false));
        ReplicaCut cut = Get(Taker.Served.CutAsync(position, Taker.Image + ".side", roomBytes));
        Assert.False(File.Exists(Taker.Image + ".side"));
        _world.Run(_world.Volume.ConfirmAsync(cut.Point, Stop));
        return cut;
    }

    private void Write(int count, bool isAwaited = true)
    {
        for (int write = 0; write < count; write++)
        {
            _world.Until(() => _world.OpenCount < 16 && _world.TryWrite());
        }

        _world.Until(() => !isAwaited || _world.OpenCount == 0);
    }

#pragma warning disable VSTHRD002 // The task has ended; the loop was turned for it.
    private T Get<T>(Task<T> task, bool whileWriting = false)
    {
        _world.Until(() =>
        {
            _ = whileWriting && _world.OpenCount < 16 && _world.TryWrite();
            return task.IsCompleted;
        });
        return task.GetAwaiter().GetResult();
    }
#pragma warning restore VSTHRD002
}
