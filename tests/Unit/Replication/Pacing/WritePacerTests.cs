using Ublk.Replication.Pacing;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Pacing;

/// <summary>Bulk writes yield to requests that they delay, and to no others.</summary>
public sealed class WritePacerTests : IBlockCompletion, IDisposable
{
    private const int Mebibyte = 1 << 20, PipeSpeed = 400;

    private readonly PacingWorld _world = new(PipeSpeed);
    private readonly IoBuffer _block;
    private readonly List<(ulong Token, BlockStatus Status)> _answers = [];

    public WritePacerTests() => Assert.True(_world.Pool.TryRent(Mebibyte, out _block));

    public void Dispose() => _world.Dispose();

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status) => _answers.Add((token, status));

    [Theory]
    [InlineData(Mebibyte, 8)]
    [InlineData(4096, 128)]
    public void WritesThatDelayNothingPassAsTheyAre(int bytes, int depth)
    {
        PacingWorld.Volume volume = _world.AddVolume();
        PacedClient client = Client(volume, bytes, depth);
        _world.Run(PacingWorld.Second);
        Assert.Equal(client.Count + depth, volume.Started.Count);
        Assert.All(volume.Started, write => Assert.Equal((bytes, default), (write.LengthBytes, write.Flags)));
    }

    [Theory]
    [InlineData(false, false, Mebibyte, 8)]
    [InlineData(true, false, Mebibyte, 8)]
    [InlineData(true, true, Mebibyte, 8)]
    [InlineData(true, true, 8192, 100)]
    public void AClientThatWaitsKeepsMostOfItsRate(bool commits, bool isSameVolume, int bytes, int depth)
    {
        PacingWorld.Volume volume = _world.AddVolume();
        PacedClient waiting = Client(volume, 8192, 1, commits);
        int alone = RateOf(waiting);
        PacedClient bulk = Client(isSameVolume ? volume : _world.AddVolume(), bytes, depth);
        Assert.InRange(RateOf(waiting), alone * 3 / 4, alone);
        Assert.InRange((long)RateOf(bulk) * bytes, PipeSpeed * 1_000_000L / 6, long.MaxValue);

        waiting.IsStopped = true;
        Assert.InRange((long)RateOf(bulk) * bytes, PipeSpeed * 990_000L, long.MaxValue);
    }

    [Fact]
    public void BulkWritersGetEqualBytesWhateverTheirDepth()
    {
        _ = Client(_world.AddVolume(), 4096, 1);
        PacedClient deep = Client(_world.AddVolume(), Mebibyte, 16);
        PacedClient shallow = Client(_world.AddVolume(), Mebibyte / 4, 2);
        Assert.InRange(4.0 * RateOf(deep) / RateOf(shallow), 0.8, 1.25);
    }

    [Fact]
    public void AVolumeThatIsSlowAnywayDoesNotHoldOthersBack()
    {
        PacedClient bulk = Client(_world.AddVolume(), Mebibyte, 8);
        int alone = RateOf(bulk);
        _ = Client(_world.AddVolume(extraNs: 50_000_000), 4096, 1);
        _world.Run(30 * PacingWorld.Second);
        Assert.InRange(RateOf(bulk), alone * 9 / 10, alone + 1);
    }

    [Fact]
    public void BulkWritesFromAnotherNodeYieldToo()
    {
        PacedClient waiting = Client(_world.AddVolume(), 4096, 1);
        int alone = RateOf(waiting);
        PacedClient bulk = Client(_world.AddVolume(isRemote: true), Mebibyte, 8);
        Assert.InRange(RateOf(waiting), alone * 6 / 10, alone);
        Assert.InRange(RateOf(bulk), PipeSpeed / 5, PipeSpeed);
    }

    [Fact]
    public void WithoutPacingNothingIsHeldBack()
    {
        _world.Contention = new Contention(isPaced: false);
        _ = Client(_world.AddVolume(), 4096, 1);
        PacingWorld.Volume volume = _world.AddVolume();
        Assert.InRange(RateOf(Client(volume, Mebibyte, 8)), PipeSpeed * 9 / 10, PipeSpeed);
        Assert.All(volume.Started, write => Assert.Equal(Mebibyte, write.LengthBytes));
    }

    [Fact]
    public void OnlyTheWritesOfCommitsCarryTheHint()
    {
        PacingWorld.Volume volume = _world.AddVolume();
        _ = Client(volume, 8192, 1, commits: true);
        _ = Client(volume, 4096, 32);
        _world.Run(PacingWorld.Second);
        Assert.All(volume.Started.TakeLast(1000), request => Assert.Equal(
            request.LengthBytes == 8192 ? BlockRequestFlags.FlushFollows : default, request.Flags));
    }

    [Theory]
    [InlineData(BlockStatus.Ok)]
    [InlineData(BlockStatus.NoSpace)]
    public void PiecesMakeUpTheWriteAndItHasOneAnswer(BlockStatus third)
    {
        const int Length = Mebibyte - 512;
        PacingWorld.Volume volume = Limited();
        volume.Outcome = piece => piece.OffsetBytes == 512 + 2 * BulkWindow.PieceBytes ? third : default;
        new Random(1).NextBytes(_block.Span);
        volume.Pacer.Submit(
            new BlockRequest(
                BlockOperation.Write, BlockRequestFlags.ForceUnitAccess, 512, Length, _block.Slice(0, Length),
                7),
            this);
        _world.Run(PacingWorld.Second);

        Assert.Equal([(7, third)], _answers);
        Assert.Equal(8, volume.Started.Count);
        byte[] image = new byte[Mebibyte];
        foreach (BlockRequest piece in volume.Started)
        {
            Assert.Equal(BlockRequestFlags.ForceUnitAccess, piece.Flags);
            piece.Buffer.Span.CopyTo(image.AsSpan((int)piece.OffsetBytes, (int)piece.LengthBytes));
        }

        Assert.Equal(_block.Span[..Length], image.AsSpan(512));
    }

    [Theory]
    [InlineData(BlockOperation.Write)]
    [InlineData(BlockOperation.Discard)]
    [InlineData(BlockOperation.WriteZeroes)]
    public void AHeldWriteDoesNotUndoALaterChange(BlockOperation operation)
    {
        PacingWorld.Volume volume = Limited();
        volume.Pacer.Submit(new BlockRequest(BlockOperation.Write, default, 0, Mebibyte, _block, 1), this);
        Assert.InRange(volume.Started.Sum(write => write.LengthBytes), 0, Mebibyte / 2);
        volume.Pacer.Submit(
            new BlockRequest(operation, default, Mebibyte - 4096, 4096, _block.Slice(0, 4096), 2), this);
        _world.Run(PacingWorld.Second);
        Assert.Equal(2, _answers.Count);
        Assert.Equal((operation, 4096), (volume.Started[^1].Operation, volume.Started[^1].LengthBytes));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3600 * PacingWorld.Second)]
    public void EndlessDelaysDoNotStopBulkWrites(long standsStillNs)
    {
        PacingWorld.Volume volume = _world.AddVolume(standsStillNs);
        for (int step = 0; step < 600; step++)
        {
            if (step % 100 == 0)
            {
                volume.Pacer.Submit(
                    new BlockRequest(BlockOperation.Write, default, 0, Mebibyte, _block, 1), this);
            }

            _world.Run(PacingWorld.Second / 200);
            _world.Contention.OnDelayed(PacingWorld.Second, _world.Now);
        }

        Assert.InRange(volume.Started.Sum(write => write.LengthBytes), 4 * Mebibyte, 6 * Mebibyte);
    }

    [Fact]
    public void APieceKeepsItsWholeBlock()
    {
        IoBuffer piece = PayloadPool.PartOf(_block, 3 * BulkWindow.PieceBytes, BulkWindow.PieceBytes);
        _world.Pool.Share(piece);
        _world.Pool.Return(_block);
        Assert.Equal(0, _world.Pool.FreeBytes);
        _world.Pool.Return(piece);
        Assert.Equal(Mebibyte, _world.Pool.FreeBytes);
        Assert.Throws<InvalidOperationException>(() => _world.Pool.Return(piece));
    }

    [Fact]
    public void AVolumeThatStopsGetsAllHeldWritesAtOnce()
    {
        PacingWorld.Volume volume = Limited();
        _ = Client(volume, Mebibyte, 8);
        Assert.InRange(volume.Started.Sum(write => write.LengthBytes), 0, Mebibyte);
        volume.Pacer.TurnOff();
        Assert.Equal(8 * Mebibyte, volume.Started.Sum(write => write.LengthBytes));
    }

    private PacedClient Client(PacingWorld.Volume volume, int bytes, int depth, bool commits = false) =>
        new(volume, _block.Slice(0, bytes), depth, commits);

    // Per second, after it has settled.
    private int RateOf(PacedClient client)
    {
        _world.Run(2 * PacingWorld.Second);
        client.Count = 0;
        _world.Run(PacingWorld.Second);
        return client.Count;
    }

    // An idle volume whose writes have just delayed another's.
    private PacingWorld.Volume Limited()
    {
        PacingWorld.Volume volume = _world.AddVolume();
        _ = Client(_world.AddVolume(), 4096, 1);
        PacedClient bulk = Client(volume, Mebibyte, 2);
        _world.Run(PacingWorld.Second);
        bulk.IsStopped = true;
        _world.Run(PacingWorld.Second / 10);
        volume.Started.Clear();
        return volume;
    }
}
