using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging.Abstractions;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Peers;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

public sealed class PeerConnectionLimitTests
{
    [Theory]
    [InlineData(3, 376)]
    [InlineData(ClusterRules.MaxNodes, 40_256)]
    public async Task TheLimitGrowsWithTheMembers(int members, int limit)
    {
        NodeRecord node = ClusterWorld.Of(1).State.Nodes[0];
        var state = new ClusterState { Nodes = [.. Enumerable.Repeat(node, members)] };
        var closed = new TaskCompletionSource();
        int served = 0;
        ConnectionDelegate accept = new PeerConnectionLimit(() => state, NullLogger.Instance).Around(_ =>
        {
            served++;
            return closed.Task;
        });
        await using var connection = new DefaultConnectionContext();
        Task[] open = [.. Enumerable.Range(0, limit + 5).Select(_ => accept(connection))];
        Assert.Equal(limit, served);

        closed.SetResult();
        await Task.WhenAll(open);
        await accept(connection);
        Assert.Equal(limit + 1, served);
    }
}
