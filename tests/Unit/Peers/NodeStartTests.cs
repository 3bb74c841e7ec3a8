using System.Net;
using Microsoft.AspNetCore.Connections;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;
using Xunit;

namespace Ublk.Tests.Unit.Peers;

/// <summary>The many volumes of a node that starts do not get in each other's way.</summary>
public sealed class NodeStartTests
{
    [Fact]
    public async Task AHandshakeThatFailsPassesItsTurnOn()
    {
        var peer = new SlowFactory();
        using var turns = new SemaphoreSlim(2);
        var factory = new QueuedFactory(peer, turns);
        var beta = new DnsEndPoint("beta", 1);
        Task[] all = [.. Enumerable.Range(0, 5).Select(_ => factory.ConnectAsync(beta, default).AsTask())];
        Assert.Equal(2, peer.Begun);
        peer.Answer.SetException(new IOException("refused"));
        _ = await Assert.ThrowsAsync<IOException>(() => Task.WhenAll(all));
        Assert.Equal((5, 2), (peer.Begun, turns.CurrentCount));
    }

    [Fact]
    public async Task CallersDuringAReadShareTheNextOne()
    {
        TaskCompletionSource begun = new(), answered = new();
        ulong reads = 0;
        var shared = new SharedRead(async () =>
        {
            ClusterState state = ClusterState.Empty with { Revision = ++reads };
            _ = begun.TrySetResult();
            await answered.Task;
            return state;
        });
        Task<ClusterState?> first = shared.NextAsync();
        await begun.Task;
        Task<ClusterState?> second = shared.NextAsync(), third = shared.NextAsync();
        answered.SetResult();
        ClusterState?[] states = await Task.WhenAll(first, second, third);
        Assert.Equal([1ul, 2ul, 2ul], states.Select(one => one!.Revision));
    }

    private sealed class SlowFactory : IConnectionFactory
    {
        private int _begun;

        public int Begun => Volatile.Read(ref _begun);

        public TaskCompletionSource<ConnectionContext> Answer { get; } = new();

        public ValueTask<ConnectionContext> ConnectAsync(
            EndPoint endpoint, CancellationToken cancellationToken = default)
        {
            _ = Interlocked.Increment(ref _begun);
            return new(Answer.Task);
        }
    }
}
