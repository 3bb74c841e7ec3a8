using Ublk.Frontend.Ublk;
using Ublk.Testing;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;
using Xunit;
using static Ublk.Tests.Unit.Ublk.QueueBench;

namespace Ublk.Tests.Unit.Ublk;

/// <summary>The same life of a device on every data path, with every way to spread it over loops.</summary>
public sealed class UblkSpreadTests : IDisposable
{
    private FakeUblkDriver _driver = null!;
    private ModelTarget _disk = null!;

    public UblkSpreadTests() => Boot(KernelProfile.V7_3);

    public static TheoryData<UblkDataPath, int, int, int> Spreads
    {
        get
        {
            var data = new TheoryData<UblkDataPath, int, int, int>();
            foreach (UblkDataPath path in Enum.GetValues<UblkDataPath>())
            {
                data.Add(path, 1, 1, 0);
                data.Add(path, 3, 2, 0);
                data.Add(path, 2, 3, 0);
                if (path != UblkDataPath.AutoBuffers)
                {
                    data.Add(path, 1, 1, 2);
                    data.Add(path, 2, 2, 1);
                }
            }

            return data;
        }
    }

    public void Dispose()
    {
        _driver.Dispose();
        _disk.Dispose();
    }

    [Fact]
    public void EveryTagHasOneShare()
    {
        for (int shape = 0; shape < 5 * 7 * 12; shape++)
        {
            (int queues, int depth, int loops) = (1 + shape % 5, 1 + shape / 5 % 7, 1 + shape / 35);
            var info = new UblkDeviceInfo { QueueCount = (ushort)queues, QueueDepth = (ushort)depth };
            Assert.Equal(queues, UblkQueueShare.Plan(info, loops).Length);
            info.Flags = UblkFeatures.PerIoDaemon;
            UblkQueueShare[] shares = UblkQueueShare.Plan(info, loops);
            Assert.DoesNotContain(shares, share => share.TagCount == 0);
            Assert.Equal(Enumerable.Range(0, queues * depth), shares.SelectMany(
                share => Enumerable.Range(0, share.TagCount).Select(
                    i => share.Queue * depth + share.FirstTag + i * share.Stride)).Order());
        }
    }

    [Fact]
    public void NoLoopGetsMoreTagsThanItsTargetTakes()
    {
        for (int shape = 0; shape < 8 * 8 * 8 * 8; shape++)
        {
            (int asked, int loops, int fetchLoops) = (1 + shape % 8, 1 + shape / 8 % 8, shape / 64 % 8);
            var options = new UblkDeviceOptions { QueueCount = asked, QueueDepth = 5 };
            var granted = new UblkDeviceInfo
            {
                QueueCount = (ushort)Math.Min(asked, 1 + shape / 512),
                QueueDepth = 5,
                Flags = UblkFeatures.PerIoDaemon,
            };
            int most = UblkQueueShare.Plan(granted, Math.Max(loops, fetchLoops)).Index()
                .GroupBy(share => share.Index % loops).Max(loop => loop.Sum(share => share.Item.TagCount));
            Assert.InRange(most, 1, options.TargetRequests(loops, fetchLoops));
        }
    }

    [Theory]
    [MemberData(nameof(Spreads))]
    public async Task EveryLoopServesUntilTheStop(UblkDataPath path, int queues, int loops, int fetchLoops)
    {
        await using SpreadBench server = await StartAsync(new(path, queues, loops, fetchLoops));
        UblkDevice device = await server.CreateAsync();
        Assert.Equal(path, device.DataPath);
        await AssertDoneAsync(Writes(64));
        FakeBlockRequest[] reads = await AssertReadsBackAsync(64);
        Assert.All(reads, read => Assert.Equal(path.Registers(), read.WasRegistered));
        Assert.All(server.Serving, serving => Assert.True(serving.Target.SubmitCount > 0));
        await device.StopAsync(force: false);
        Assert.Equal(UblkEnd.Stopped, await device.Ended);
        Assert.Equal(64, Enumerable.Range(0, loops).Sum(i => device.Counters.OfLoop(i)[UblkCounter.Reads]));
        await server.AssertNothingLeaksAsync();
    }

    [Theory]
    [MemberData(nameof(Spreads))]
    public async Task AKilledServerIsReplaced(UblkDataPath path, int queues, int loops, int fetchLoops)
    {
        await using SpreadBench server = await StartAsync(new(path, queues, loops, fetchLoops));
        await server.CreateAsync();
        await server.OnTargetsAsync(target => target.IsManual = true);
        FakeBlockRequest read = _driver.Submit(0, Read, 64 * Block, Block);
        FakeBlockRequest[] writes = Writes(32);
        await server.HoldAsync(queues * DeviceBench.Depth);
        _driver.KillServer();
        await TakeOverAsync(new(path, queues, loops, fetchLoops), [read, .. writes]);
        Assert.Equal(2, read.DeliveryCount);
    }

    [Theory]
    [MemberData(nameof(Spreads))]
    public async Task AQuiescedServerHandsOver(UblkDataPath path, int queues, int loops, int fetchLoops)
    {
        await using SpreadBench server = await StartAsync(new(path, queues, loops, fetchLoops));
        UblkDevice device = await server.CreateAsync();
        await server.OnTargetsAsync(target => target.IsManual = true);
        FakeBlockRequest[] inHand = [.. Enumerable.Range(0, queues * DeviceBench.Depth - 1).Select(
            i => _driver.Submit(0, Read, i * Block, Block))];
        await server.HoldAsync(inHand.Length);
        server.First.Clock.Polled = _ => server.Serving.ForEach(
            serving => serving.Loop.Post(() => serving.Target.CompleteAll()));
        Assert.True(await device.QuiesceAsync());
        Assert.All(inHand, request => Assert.Equal((true, 0), (request.IsDone, request.Result)));
        FakeBlockRequest[] writes = Writes(32);
        _driver.KillServer();

        // The next server has other options, and follows them as far as the device allows.
        await TakeOverAsync(new(UblkDataPath.ExplicitBuffers, 1, fetchLoops + 1, loops - 1), writes);
    }

    [Theory]
    [MemberData(nameof(Spreads))]
    public async Task NoLoopAllocates(UblkDataPath path, int queues, int loops, int fetchLoops)
    {
        await using SpreadBench server = await StartAsync(new(path, queues, loops, fetchLoops));
        UblkDevice device = await server.CreateAsync();
        FakeBlockRequest[] requests = [.. Writes(16), _driver.Submit(0, Flush)];
        await AssertDoneAsync(requests);
        requests = [.. requests, .. await AssertReadsBackAsync(16)];
        long least = long.MaxValue;
        for (int attempt = 0; attempt < 20 && least > 0; attempt++)
        {
            long before = server.Loops.Sum(AllocatedOn);
            for (int round = 0; round < 10; round++)
            {
                Array.ForEach(requests, request => _driver.Submit(0, request));
                await AssertDoneAsync(requests);
            }

            least = Math.Min(least, server.Loops.Sum(AllocatedOn) - before);
        }

        Assert.Equal(0, least);
        await device.StopAsync(force: false);
    }

    [Fact]
    public async Task WithoutPerIoDaemonsAQueueStaysOnOneLoop()
    {
        Boot(KernelProfile.V6_12);
        await using SpreadBench server = await StartAsync(new(null, 2, 3, 3));
        UblkDevice device = await server.CreateAsync();
        await AssertDoneAsync(Writes(32));
        Assert.Equal([true, true, false], server.Serving.Select(serving => serving.Target.SubmitCount > 0));
        await device.StopAsync(force: false);
        await server.AssertNothingLeaksAsync();
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public async Task ALoopThatCannotJoinLeavesNothingBehind(int opened)
    {
        await using SpreadBench server = await StartAsync(new(null, 2, 2, 1));
        _driver.Inject(FakeCommand.OpenQueue, FakeErrno.Invalid, skip: opened);
        await Assert.ThrowsAsync<SystemCallException>(server.CreateAsync);
        Assert.Empty(_driver.ListDevices());
        await server.AssertNothingLeaksAsync();
    }

    // Not through a task, whose completion would allocate on the loop.
    private static long AllocatedOn(Loop loop)
    {
        long bytes = -1;
        Assert.True(loop.Post(() => Volatile.Write(ref bytes, GC.GetAllocatedBytesForCurrentThread())));
        Assert.True(SpinWait.SpinUntil(() => Volatile.Read(ref bytes) >= 0, Wait.Limit));
        return bytes;
    }

    private void Boot(KernelProfile kernel)
    {
        _driver = new FakeUblkDriver(kernel) { PostsToLoops = true, WaitLimit = TimeSpan.FromMinutes(1) };
        _disk = new ModelTarget(1 << 20,
            new BlockLimits { ReadsIntoRegistered = true, WritesFromRegistered = true }, _driver);
    }

    private Task<SpreadBench> StartAsync(Spread spread) => SpreadBench.StartAsync(_driver, _disk, spread);

    private FakeBlockRequest[] Writes(int count) => [.. Enumerable.Range(0, count).Select(
        i => _driver.Submit(0, Write, i * Block, Block, 0, Filled((byte)(i + 1))))];

    private async Task<FakeBlockRequest[]> AssertReadsBackAsync(int count)
    {
        FakeBlockRequest[] reads =
            [.. Enumerable.Range(0, count).Select(i => _driver.Submit(0, Read, i * Block, Block))];
        await AssertDoneAsync(reads);
        Assert.All(reads, (read, i) => Assert.Equal(Filled((byte)(i + 1)), read.Data));
        return reads;
    }

    private async Task AssertDoneAsync(FakeBlockRequest[] requests)
    {
        Assert.True(await Task.Run(() => _driver.WaitUntil(() => requests.All(request => request.IsDone))));
        Assert.All(requests, request => Assert.Equal(0, request.Result));
    }

    private async Task TakeOverAsync(Spread spread, FakeBlockRequest[] waiting)
    {
        await using SpreadBench next = await StartAsync(spread);
        UblkDevice device = await next.RecoverAsync();
        await AssertDoneAsync(waiting);
        await AssertReadsBackAsync(32);
        await device.StopAsync(force: false);
        await next.AssertNothingLeaksAsync();
    }
}
