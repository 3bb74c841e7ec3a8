using Ublk.Frontend.Targets;
using Ublk.Testing;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.Volumes;

/// <summary>The switch between a volume's frontends and its writers.</summary>
public sealed class SwitchedTargetTests : IBlockCompletion, IDisposable
{
    private const long Size = 1 << 20;

    private readonly MemoryTarget _memory = new(2 * Size, 8);
    private readonly SwitchedTarget _switch = new(new BlockLimits(), Size);
    private readonly List<(ulong, BlockStatus)> _answers = [];

    [Fact]
    public void HeldRequestsReachTheNextTarget()
    {
        Assert.False(_switch.Holding.IsCompleted);
        Submit(BlockOperation.WriteZeroes, 1);
        Submit(BlockOperation.Flush, 2);
        Assert.True(_switch.Holding.IsCompleted);
        Assert.Empty(_answers);

        _switch.Open(_memory);
        Assert.Equal([(1, BlockStatus.Ok), (2, BlockStatus.Ok)], _answers);
        _switch.Hold();
        Assert.False(_switch.Holding.IsCompleted);
        Assert.Equal(new BlockExtent(2 * Size, IsHole: false), _switch.ExtentAt(0));
    }

    [Fact]
    public void AFlushNeedsNoTargetOnlyWhileEverythingIsDurable()
    {
        Submit(BlockOperation.Flush, 1);
        _switch.HoldFlushed();
        Submit(BlockOperation.Flush, 2);
        Assert.Equal([(1, BlockStatus.Ok), (2, BlockStatus.Ok)], _answers);
        Assert.False(_switch.Holding.IsCompleted);

        _switch.Open(_memory);
        _switch.Hold();
        Submit(BlockOperation.Flush, 3);
        Assert.Equal(2, _answers.Count);
    }

    [Fact]
    public void AFlushWaitsOnceTheTurnIsTaken()
    {
        _switch.HoldFlushed();
        _switch.Hold();
        Submit(BlockOperation.Flush, 1);
        Assert.Empty(_answers);
    }

    [Fact]
    public void AfterItsEndEveryRequestFails()
    {
        _switch.HoldFlushed();
        Submit(BlockOperation.WriteZeroes, 1);
        _switch.Dispose();
        _switch.Open(_memory);
        Submit(BlockOperation.Flush, 2);
        Assert.Equal([(1, BlockStatus.Gone), (2, BlockStatus.Gone)], _answers);
    }

    [Fact]
    public void AnOpenSwitchAllocatesNothing()
    {
        _switch.Open(_memory);
        Assert.Equal(0, Allocation.Steady(() =>
        {
            _answers.Clear();
            Submit(BlockOperation.WriteZeroes, 1);
        }));
        Assert.Equal([(1, BlockStatus.Ok)], _answers);
    }

    public void Dispose()
    {
        _switch.Dispose();
        _memory.Dispose();
    }

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status) => _answers.Add((token, status));

    private void Submit(BlockOperation operation, ulong token) => _switch.Submit(
        new BlockRequest(operation, default, 0, operation == BlockOperation.Flush ? 0 : 4096, default, token),
        this);
}
