using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster.Snapshots;

public sealed class SnapshotNameTests
{
    [Fact]
    public async Task ADateIsAName()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        TestNode alpha = cluster.Alpha;
        await alpha.CreateAsync("db", "--node", "alpha");
        await alpha.DoAsync("snapshot", "create", "db", "--name", "2027-01-02");
        await alpha.DoAsync("volume", "create", "copy", "--from", "db@2027-01-02", "--node", "alpha");
        await alpha.DoAsync("snapshot", "delete", "db@2027-01-02", "--yes");
    }
}
