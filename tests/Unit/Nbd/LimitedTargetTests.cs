using Microsoft.Extensions.Time.Testing;
using Ublk.Frontend.Targets;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.Nbd;

/// <summary>The limits of a volume, on a clock that the test moves.</summary>
public sealed class LimitedTargetTests : IDisposable, IBlockCompletion
{
    private const int Page = 4096;

    private readonly FakeTimeProvider _time = new();
    private readonly Loop _loop;
    private readonly LimitedTarget _limited;
    private readonly Sink _sink = new();
    private readonly List<BlockStatus> _answers = [];

    public LimitedTargetTests()
    {
        _loop = new Loop(new LoopOptions(), _time);
        var volume = new SwitchedTarget(_sink.Limits, _sink.SizeBytes);
        volume.Open(_sink);
        _limited = new LimitedTarget(volume, _loop);
    }

    public void Dispose() => _loop.Dispose();

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status) => _answers.Add(status);

    [Theory]
    [InlineData(1, 500, 0, 5000)]
    [InlineData(64, 500, 0, 5000)]
    [InlineData(1, 0, 100 * Page, 1000)]
    [InlineData(64, 500, 100 * Page, 1000)]
    [InlineData(64, 50, 100 * Page, 500)]
    public void TheLowerLimitHoldsOverTenSeconds(int depth, long requests, long bytes, int expected)
    {
        _limited.Set(requests, bytes, TimeSpan.Zero);
        Assert.InRange(Work(depth, seconds: 10), expected, expected * 1.02);
        Assert.True(_limited.HasHeldBack);
    }

    [Fact]
    public void AnIdleVolumeSavesUpToItsBurstAndNoMore()
    {
        _limited.Set(100, 0, TimeSpan.FromSeconds(3));
        Assert.InRange(Work(depth: 4, seconds: 1), 395, 405);
        _time.Advance(TimeSpan.FromMinutes(1));
        Assert.False(_limited.HasHeldBack);
        Assert.InRange(Work(depth: 4, seconds: 1), 395, 405);
    }

    [Fact]
    public void AFlushPassesAndAHigherLimitAppliesToWhatWaits()
    {
        _limited.Set(0, Page, TimeSpan.Zero);
        Submit(BlockOperation.Write, 1000 * Page);
        Submit(BlockOperation.Write, Page);
        Submit(BlockOperation.Flush, 0);
        Assert.Equal((2, 1), (_answers.Count, _limited.WaitingCount));
        _limited.Set(0, 2 * Page, TimeSpan.Zero);
        Submit(BlockOperation.Discard, 1L << 30);
        Assert.Equal((3, 1), (_answers.Count, _limited.WaitingCount));
        _limited.Dispose();
        Assert.Equal((4, 0), (_answers.Count, _limited.WaitingCount));
    }

    [Fact]
    public void AReadThatNeedsMemoryIsNotPaidFor()
    {
        _limited.Set(10, 0, TimeSpan.Zero);
        for (int i = 0; i < 50; i++)
        {
            _limited.Submit(
                new(BlockOperation.Read, default, 0, Page, IoBuffer.Registered(0, Page), (ulong)i), this);
        }

        Assert.Equal(Enumerable.Repeat(BlockStatus.NeedsMemory, 50), _answers);
    }

    [Fact]
    public void AReadOnlySwitchPassesNoChange()
    {
        var volume = new SwitchedTarget(_sink.Limits with { IsReadOnly = true }, _sink.SizeBytes);
        volume.Open(_sink);
        foreach (BlockOperation operation in Enum.GetValues<BlockOperation>())
        {
            volume.Submit(new BlockRequest(operation, default, 0, Page, default, 0), this);
            bool changes = operation is not (BlockOperation.Read or BlockOperation.Flush);
            Assert.Equal(changes ? BlockStatus.ReadOnly : BlockStatus.Ok, _answers[^1]);
        }
    }

    private void Submit(BlockOperation operation, long lengthBytes) =>
        _limited.Submit(new BlockRequest(operation, default, 0, lengthBytes, default, 0), this);

    // Returns how many writes were answered.
    private int Work(int depth, int seconds)
    {
        int before = _answers.Count;
        for (int ms = 0; ms < seconds * 1000; ms++)
        {
            while (_limited.WaitingCount < depth)
            {
                Submit(BlockOperation.Write, Page);
            }

            _time.Advance(TimeSpan.FromMilliseconds(1));
            _ = _loop.Drain();
        }

        return _answers.Count - before;
    }

    private sealed class Sink : IBlockTarget
    {
        public BlockLimits Limits { get; } = new();

        public long SizeBytes => 1L << 40;

        public void Submit(in BlockRequest request, IBlockCompletion completion) =>
            completion.OnBlockCompleted(
                request.Token, request.Buffer.IsMemory ? BlockStatus.Ok : BlockStatus.NeedsMemory);

        public long RefreshSize() => SizeBytes;

        public void Dispose()
        {
        }
    }
}
