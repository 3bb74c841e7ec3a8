using System.Runtime.InteropServices;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>
/// Several chains of numbered writes, each on blocks of its own. A write begins when the one before it is
/// acknowledged, and goes to the next volume. So any one moment shows the first so many writes of each chain.
/// </summary>
internal sealed class ChainLoad : IAsyncDisposable
{
    public const int VolumeBytes = Chains * BlocksOfChain * Block;

    private const int Block = 4096, Chains = 4, BlocksOfChain = 512, Stride = 37;

    private readonly (TestNode Host, string Name)[] _volumes;
    private readonly long[] _acknowledged = new long[Chains];
    private readonly CancellationTokenSource _ending = new();
    private readonly Task _running;
    private volatile TestNode? _host;

    /// <summary>Begins to write to empty volumes. It waits for a host that restarts.</summary>
    public ChainLoad(params (TestNode Host, string Name)[] volumes)
    {
        _volumes = volumes;
        _running = Task.WhenAll(Enumerable.Range(0, Chains).Select(chain => Task.Run(() => RunAsync(chain))));
    }

    /// <summary>The wait before each write.</summary>
    public TimeSpan Pause { get; init; }

    /// <summary>How many writes of each chain are acknowledged.</summary>
    public long[] Counts => [.. Enumerable.Range(0, Chains).Select(i => Volatile.Read(ref _acknowledged[i]))];

    /// <summary>Sends the writes to the node that serves the volumes now.</summary>
    public void MoveTo(TestNode host) => _host = host;

    public static VolumeRequest Volume(string name) => new() { Name = name, SizeBytes = VolumeBytes };

    /// <summary>Waits for more writes of each chain.</summary>
    public Task GoOnAsync()
    {
        long[] before = Counts;
        return Wait.UntilAsync(
            () => Task.FromResult(Counts.Zip(before).All(pair => pair.First > pair.Second + 20)),
            () => $"the load stands still: {_running.Exception}");
    }

    /// <summary>Takes a snapshot of all volumes, and checks it after more writes.</summary>
    public async Task<IReadOnlyList<SnapshotView>> TakeAndCheckAsync(TestNode asked, SnapshotRequest request)
    {
        await GoOnAsync();
        long[] before = Counts;
        IReadOnlyList<SnapshotView> taken = await asked.TakeAsync(request);
        long[] after = Counts;
        await GoOnAsync();
        Check(
            await Task.WhenAll(taken.Select(one => asked.BytesAsync($"{one.Volume}@{one.Name}"))),
            before, after);
        return taken;
    }

    /// <summary>Asserts that images of the volumes show one moment between two counts.</summary>
    public void Check(byte[][] images, long[] before, long[] after)
    {
        for (int chain = 0; chain < Chains; chain++)
        {
            Span<long> BlockAt(int volume, int offset) =>
                MemoryMarshal.Cast<byte, long>(images[volume].AsSpan(offset, Block));

            (int Volume, int Offset)[] places =
                [.. Enumerable.Range(1, BlocksOfChain * images.Length).Select(n => PlaceOf(chain, n))];
            long last = places.Max(place => BlockAt(place.Volume, place.Offset)[0]);
            Assert.InRange(last, before[chain], after[chain] + 1);
            var expected = places.ToDictionary(place => place, _ => 0L);
            for (long number = Math.Max(1, last - places.Length); number <= last; number++)
            {
                expected[PlaceOf(chain, number)] = number;
            }

            Assert.All(expected, pair => Assert.False(
                BlockAt(pair.Key.Volume, pair.Key.Offset).ContainsAnyExcept(pair.Value),
                $"after write {last}, {pair.Key} should hold write {pair.Value}"));
        }
    }

    public async ValueTask DisposeAsync()
    {
        if (!_ending.IsCancellationRequested)
        {
            await _ending.CancelAsync();
        }

        await _running.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        _ending.Dispose();
    }

    private (int Volume, int Offset) PlaceOf(int chain, long number) => (
        (int)(number % _volumes.Length),
        (((int)(number / _volumes.Length * Stride % BlocksOfChain) * Chains) + chain) * Block);

    private async Task RunAsync(int chain)
    {
        var clients = new NbdClient?[_volumes.Length];
        try
        {
            for (long number = 1; ;)
            {
                (int volume, int offset) = PlaceOf(chain, number);
                (TestNode host, string name) = _volumes[volume];
                byte[] block = new byte[Block];
                MemoryMarshal.Cast<byte, long>(block.AsSpan()).Fill(number);
                try
                {
                    clients[volume] ??=
                        await NbdClient.ConnectAsync((_host ?? host).SocketOf(name), name, _ending.Token);
                    await Task.Delay(Pause, _ending.Token);
                    Assert.Equal(
                        0u, await clients[volume]!.WriteAsync(offset, block, false).WaitAsync(_ending.Token));
                    Volatile.Write(ref _acknowledged[chain], number++);
                }
                catch (IOException)
                {
                    Interlocked.Exchange(ref clients[volume], null)?.Dispose();
                    await Task.Delay(100, _ending.Token);
                }

                _ending.Token.ThrowIfCancellationRequested();
            }
        }
        finally
        {
            Array.ForEach(clients, client => client?.Dispose());
        }
    }
}
