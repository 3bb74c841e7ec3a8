using Ublk.ControlPlane.Contracts;
using Ublk.Node.Replicas;
using Ublk.Tests.Unit.Identity;
using Xunit;

namespace Ublk.Tests.Unit.Operations;

[Trait("Kind", "Integration")]
public sealed class NodeContractTests
{
    [Fact]
    public async Task RealNodesKeepTheContract()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(3);
        CalendarNode first = cluster.Nodes[0];
        first.Rpcs.Map(PeerRemovalRequest.Rpc, new ReplicaRemover(first.Operations.Cluster).RemoveAsync);
        await NodeContract.CheckAsync(first.Runtime, TimeProvider.System, cluster.Nodes[1].StopAsync);
    }
}
