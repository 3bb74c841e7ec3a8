using Ublk.Tests.Unit.Identity;
using Xunit;

namespace Ublk.Tests.Unit.Snapshots;

[Trait("Kind", "Integration")]
public sealed class StoreContractTests
{
    [Fact]
    public async Task RealNodesKeepTheContract()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(3);
        await new StoreContract(cluster.Nodes[0].Runtime, TimeProvider.System).CheckAsync();
    }
}
