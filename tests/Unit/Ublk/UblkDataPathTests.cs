using Ublk.Frontend.Ublk;
using Ublk.Testing;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;
using Xunit;
using static Ublk.Tests.Unit.Ublk.QueueBench;

namespace Ublk.Tests.Unit.Ublk;

/// <summary>How a data path is chosen, and what is special to each.</summary>
public sealed class UblkDataPathTests
{
    private static readonly BenchOptions s_explicit = new() { DataPath = UblkDataPath.ExplicitBuffers };

    public static TheoryData<UblkDataPath> Paths => [.. Enum.GetValues<UblkDataPath>()];

    [Theory]
    [InlineData("6.4", UblkDataPath.UserCopy, 0, "6.5")]
    [InlineData("6.12", UblkDataPath.ExplicitBuffers, 0, "6.15")]
    [InlineData("6.15", UblkDataPath.AutoBuffers, 0, "6.16")]
    [InlineData("6.16", UblkDataPath.ExplicitBuffers, 1, "6.17")]
    public async Task APathThatTheKernelLacksIsRefused(
        string kernel, UblkDataPath path, int fetchLoops, string needed)
    {
        await using DeviceBench bench = await DeviceBench.StartAsync(KernelProfile.Of(kernel));
        UblkException refusal = await Assert.ThrowsAsync<UblkException>(() => bench.CreateAsync(
            DeviceBench.Options with { DataPath = path, FetchLoops = fetchLoops == 0 ? [] : [bench.Loop] }));
        Assert.Equal(UblkError.KernelTooOld, refusal.Error);
        Assert.Contains($"Linux {needed} or later", refusal.Message, StringComparison.Ordinal);
        Assert.DoesNotContain(FakeCommand.Add, bench.Driver.Log);
    }

    [Theory]
    [InlineData("6.4", UblkDataPath.PlainCopy)]
    [InlineData("6.16", UblkDataPath.UserCopy)]
    [InlineData("6.18", UblkDataPath.ExplicitBuffers)]
    public void FetchLoopsGetTheBestPathThatWorksOffTheDaemon(string kernel, UblkDataPath expected) =>
        Assert.Equal(expected, UblkDataPaths.ForNew(
            KernelProfile.Of(kernel).Features, new UblkDeviceOptions { FetchLoops = [null!] }));

    [Fact]
    public void AutoBuffersClashWithFetchLoops() => Assert.Throws<UblkException>(
        new UblkDeviceOptions { DataPath = UblkDataPath.AutoBuffers, FetchLoops = [null!] }.Validate);

    [Theory]
    [InlineData(1, 1 << 20)]
    [InlineData(128, 128 << 10)]
    [InlineData(4096, 4096)]
    public void PlainCopyingLimitsItsMemory(int depth, int transferBytes) => Assert.Equal(
        Math.Max(transferBytes, Environment.SystemPageSize),
        UblkTagMemory.TransferBytes(new UblkDeviceOptions { QueueDepth = depth }));

    [Fact]
    public void ExplicitBuffersHoldAPlaceOnlyDuringARequest()
    {
        using var bench = new QueueBench(s_explicit);
        int free = bench.Loop.Buffers.FreeCount;
        Assert.Equal(bench.Loop.Buffers.Capacity, free);
        Assert.False(bench.Run(Write, 0, Block, 0, Filled(9)).WasRegistered);
        bench.Target.IsManual = true;
        FakeBlockRequest read = bench.Run(Read);
        Assert.Equal(free - 1, bench.Loop.Buffers.FreeCount);
        bench.Target.Complete();
        Assert.True(read.IsDone && read.WasRegistered);
        Assert.Equal(Filled(9), read.Data);
        bench.AssertEndsClean();
    }

    [Fact]
    public void ARefusedRegistrationIsCopiedAround()
    {
        using var bench = new QueueBench(s_explicit);
        bench.Driver.Inject(FakeCommand.Register, -Errno.ENOMEM);
        Assert.Equal(Filled(0), bench.Run(Read).Data);
        Assert.Equal(1, bench.Count(UblkCounter.RegistrationFallbacks));
        Assert.Equal(0, bench.Target.RefusedPinCount);
        bench.AssertEndsClean();
    }

    [Fact]
    public void PagesThatTheTargetRefusesAreUnregisteredToo()
    {
        using var bench = new QueueBench(s_explicit);
        bench.Target.NeedsMemory = true;
        FakeBlockRequest read = bench.Run(Read);
        Assert.True(read.IsDone);
        Assert.Equal(Filled(0), read.Data);
        bench.AssertEndsClean();
    }

    [Fact]
    public void ARefusedUnregistrationIsAFault()
    {
        using var bench = new QueueBench(s_explicit);
        bench.Driver.Inject(FakeCommand.Unregister, -Errno.EINVAL);
        Assert.False(bench.Run(Read).IsDone);
        Assert.Contains("could not be unregistered", Assert.Single(bench.Events), StringComparison.Ordinal);
        Assert.Equal(1, bench.Count(UblkCounter.WithheldPlaces));
    }

    // The late read must not reach the client's pages, or those of the tag's next request.
    [Theory]
    [MemberData(nameof(Paths))]
    public void AReadOutlivesItsRequestInOurMemory(UblkDataPath path)
    {
        TimeSpan limit = TimeSpan.FromSeconds(1);
        using var bench = new QueueBench(new BenchOptions { DataPath = path, Depth = 1, Timeout = limit });
        bench.Run(Write, 0, Block, 0, Filled(1));
        bench.Target.IsManual = true;
        FakeBlockRequest late = bench.Run(Read);
        bench.Time.Advance(2 * limit);
        Assert.Equal(1, bench.Queue.GiveUpOverdue());
        Assert.Equal((true, ETIMEDOUT), (late.IsDone, late.Result));

        FakeBlockRequest next = bench.Run(Write, Block, Block, 0, Filled(2));
        bench.Target.Complete(0, BlockStatus.Ok);
        bench.Target.Complete(0, BlockStatus.Ok);
        Assert.Equal((true, 0), (next.IsDone, next.Result));
        Assert.Equal(Filled(FakeBlockRequest.Stale), late.Data);
        Assert.Equal(Filled(2), bench.Target.Bytes[Block..(2 * Block)]);
        bench.AssertEndsClean();
    }
}
