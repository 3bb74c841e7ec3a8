using System.Net.Sockets;
using System.Text.Json;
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

    public FaultWitness(DrillCluster cluster, string fault)
    {
        _cluster = cluster;
        _watching = Task.WhenAll(
            WatchAsync(fault),
            fault == "kill" ? DrillCluster.SuperviseAsync(cluster.Gamma, _over.Token) : Task.CompletedTask);
    }

    /// <summary>Completes when the fault is seen in force.</summary>
    public Task Begun => _begun.Task.WaitAsync(TimeSpan.FromMinutes(2));

    /// <summary>Waits until any fault that was armed, or is being armed, is two seconds overdue.</summary>
    public async Task OutlastAsync(int faultSeconds)
    {
        long latestNs = BootClock.NowNs + (faultSeconds * Second);
        while (BootClock.NowNs < (Volatile.Read(ref _deadlineNs) is > 0 and long ns ? ns : latestNs) +
            (2 * Second))
        {
            await Task.Delay(100);
        }
    }

    public void AssertOverInTime(int graceSeconds = 1)
    {
        Assert.False(_watching.IsFaulted, $"{_watching.Exception}");
        double late = (double)(Volatile.Read(ref _seenNs) - _deadlineNs) / Second;
        TestContext.Current.TestOutputHelper?.WriteLine(
            _seenNs == 0 ? "no fault began" : $"the fault was last seen {late:F2} s after its deadline");
        Assert.True(_seenNs == 0 || late <= graceSeconds, $"the fault lasted {late:F2} s past its deadline");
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
            try
            {
                if (_deadlineNs == 0)
                {
                    using var order = JsonDocument.Parse(await File.ReadAllBytesAsync(armed));
                    _deadlineNs = order.RootElement.GetProperty("local").GetProperty("deadlineNs").GetInt64();
                }

                if (await IsInForceAsync(fault))
                {
                    Volatile.Write(ref _seenNs, nowNs);
                    _ = _begun.TrySetResult();
                }
            }
            catch (IOException)
            {
                // No fault is armed yet, or the daemon has just ended.
            }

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
