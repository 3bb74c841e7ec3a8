using System.Net.Sockets;
using System.Text.Json;
using Ublk.Testing;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Cluster.Drills;

/// <summary>
/// Watches a fault on gamma from outside, by what the kernel shows. It restarts a killed daemon.
/// </summary>
internal sealed class FaultWitness : IAsyncDisposable
{
    private const long Second = 1_000_000_000;

    private readonly CancellationTokenSource _over = new();
    private readonly TaskCompletionSource _begun = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly DrillCluster _cluster;
    private readonly Task _watching;
    private long _deadlineNs;
    private long _seenNs;
    private long _absentNs;

    public FaultWitness(DrillCluster cluster, string fault)
    {
        _cluster = cluster;
        List<Task> tasks = [WatchAsync(fault)];
        if (fault == "kill")
        {
            tasks.Add(DrillCluster.SuperviseAsync(cluster.Gamma, _over.Token));
        }

        _watching = Task.WhenAll(tasks);
    }

    /// <summary>Whether the fault was last seen over a second before its deadline.</summary>
    public bool HasEndedEarly => Volatile.Read(ref _seenNs) < Volatile.Read(ref _deadlineNs) - Second;

    /// <summary>Completes when the fault is seen in force.</summary>
    public Task Begun => _begun.Task.WaitAsync(Wait.Limit);

    /// <summary>
    /// Waits until the deadline of any fault that was armed, or is being armed, has passed, and the fault is
    /// seen to be over.
    /// </summary>
    public Task OutlastAsync(int faultSeconds)
    {
        long latestNs = BootClock.NowNs + ((faultSeconds + 2) * Second);
        return Wait.UntilAsync(
            () => _watching.IsFaulted || Volatile.Read(ref _absentNs) > Math.Max(
                Volatile.Read(ref _seenNs),
                Volatile.Read(ref _deadlineNs) is > 0 and long ns ? ns : latestNs),
            "the fault does not end by itself");
    }

    /// <summary>Asserts that the fault is over; for 'eng/bench deadlines', that it ended in time.</summary>
    public void AssertOver()
    {
        Assert.False(_watching.IsFaulted, $"{_watching.Exception}");
        Assert.True(Volatile.Read(ref _absentNs) > Volatile.Read(ref _seenNs), "the fault is in force again");
        double late = (double)(_seenNs - _deadlineNs) / Second;
        TestContext.Current.TestOutputHelper?.WriteLine(
            _seenNs == 0 ? "no fault began" : $"the fault was last seen {late:F2} s after its deadline");
        Assert.False(
            Thoroughness.IsMeasured && _seenNs != 0 && late > 1, "it outlasted its deadline and a second");
    }

    public async ValueTask DisposeAsync()
    {
        await _over.CancelAsync();
        await _watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _over.Dispose();
    }

    private async Task WatchAsync(string fault)
    {
        string armed = Path.Combine(_cluster.Gamma.Run, "drill", "armed.json");
        while (!_over.IsCancellationRequested)
        {
            long nowNs = BootClock.NowNs;
            bool isInForce = false;
            try
            {
                if (_deadlineNs == 0)
                {
                    using var order = JsonDocument.Parse(await File.ReadAllBytesAsync(armed));
                    _deadlineNs = order.RootElement.GetProperty("local").GetProperty("deadlineNs").GetInt64();
                }

                isInForce = await IsInForceAsync(fault);
            }
            catch (IOException)
            {
                // No fault is armed yet, or the daemon has just ended.
            }

            Volatile.Write(ref isInForce ? ref _seenNs : ref _absentNs, nowNs);
            _ = isInForce && _begun.TrySetResult();
            await Task.Delay(50);
        }
    }

    private async Task<bool> IsInForceAsync(string fault) => fault switch
    {
        "freeze" => (await File.ReadAllTextAsync($"/proc/{_cluster.Gamma.ProcessId}/stat")).Contains(") T "),
        "node-disk-full" => new DriveInfo(_cluster.Gamma.Data).AvailableFreeSpace < 1 << 20,
        "kill" => File.Exists(Path.Combine(_cluster.Gamma.Run, "hold")) && !await ListensAsync(),
        _ => (await Qublk.ProgramAsync(new Dictionary<string, string>(StringComparer.Ordinal),
            "nsenter", $"--net=/run/netns/{_cluster.All.Network.SpaceOf(2).Name}", "nft", "list", "ruleset"))
            .Done().Output.Contains("expires"),
    };

    private async Task<bool> ListensAsync()
    {
        using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        Task connected = socket.ConnectAsync(
            new UnixDomainSocketEndPoint(Path.Combine(_cluster.Gamma.Run, "admin.sock")));
        await connected.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return connected.IsCompletedSuccessfully;
    }
}
