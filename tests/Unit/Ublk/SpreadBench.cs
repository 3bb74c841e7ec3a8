using Ublk.Frontend.Ublk;
using Ublk.Testing;
using Ublk.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Ublk;

/// <summary>The shape of a device's server.</summary>
internal sealed record Spread(UblkDataPath? Path, int Queues, int Loops, int FetchLoops);

/// <summary>A server with several loops, each a <see cref="DeviceBench"/>, over one disk.</summary>
internal sealed class SpreadBench(FakeUblkDriver driver) : IAsyncDisposable
{
    private readonly List<DeviceBench> _benches = [];
    private UblkDeviceOptions _options = DeviceBench.Options;

    public List<(Loop Loop, ModelTarget Target)> Serving { get; } = [];

    public IEnumerable<Loop> Loops => _benches.Select(bench => bench.Loop);

    public DeviceBench First => _benches[0];

    public static async Task<SpreadBench> StartAsync(FakeUblkDriver driver, ModelTarget disk, Spread spread)
    {
        var server = new SpreadBench(driver);
        List<DeviceBench> benches = server._benches;
        for (int i = 0; i < spread.Loops + spread.FetchLoops; i++)
        {
            benches.Add(await DeviceBench.StartAsync());
            benches[i].Target = disk.On(benches[i].Loop);
        }

        server.Serving.AddRange(benches[..spread.Loops].Select(bench => (bench.Loop, bench.Target)));
        server._options = DeviceBench.Options with
        {
            DataPath = spread.Path,
            QueueCount = spread.Queues,
            OtherLoops = [.. benches[1..spread.Loops].Select(
                bench => new UblkServingLoop(bench.Loop, bench.Target, bench.Pool))],
            FetchLoops = [.. benches[spread.Loops..].Select(bench => bench.Loop)],
        };
        return server;
    }

    public Task<UblkDevice> CreateAsync() => UblkDevice.CreateAsync(
        driver, First.Loop, First.Target, First.Pool, _options, First.Counters, First.Clock);

    public Task<UblkDevice> RecoverAsync() => UblkDevice.RecoverAsync(
        driver, 0, First.Loop, First.Target, First.Pool, _options, First.Counters, First.Clock);

    public Task OnTargetsAsync(Action<ModelTarget> action) =>
        Task.WhenAll(Serving.Select(serving => serving.Loop.InvokeAsync(() => action(serving.Target))));

    /// <summary>Waits until the targets hold so many requests.</summary>
    public async Task HoldAsync(int requests)
    {
        using var limit = new CancellationTokenSource(Wait.Limit);
        for (int held = 0; held < requests;)
        {
            limit.Token.ThrowIfCancellationRequested();
            held = 0;
            await OnTargetsAsync(target => Interlocked.Add(ref held, target.InFlightCount));
        }
    }

    public async Task AssertNothingLeaksAsync()
    {
        foreach (DeviceBench bench in _benches)
        {
            await bench.AssertNothingLeaksAsync();
        }

        Assert.Equal((0, 0), (driver.OpenHandleCount, driver.RegisteredCount));
        driver.AssertSound();
    }

    public async ValueTask DisposeAsync()
    {
        foreach (DeviceBench bench in _benches)
        {
            await bench.DisposeAsync();
        }
    }
}
