using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster.Snapshots;

public sealed class SnapshotNameTests
{
    [Fact]
    public async Task ADateIsANameOnceNoNodeRunsAnOlderRelease()
    {
        string[] released = await ReleasedProgram.CommandAsync("e7d0bda");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 2, set: node => node.Program = node.Name == "beta" ? released : node.Program);
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        await alpha.CreateAsync("db", "--node", "alpha");
        (await alpha.AskAsync("snapshot", "create", "db", "--name", "2027-01-02"))
            .Refused(6, "node beta runs an older program");

        await beta.TerminateAsync();
        beta.Program = alpha.Program;
        await beta.StartAsync();
        await alpha.DoAsync("snapshot", "create", "db", "--name", "2027-01-02");
        await alpha.DoAsync("volume", "create", "copy", "--from", "db@2027-01-02", "--node", "alpha");
        await alpha.DoAsync("snapshot", "delete", "db@2027-01-02", "--yes");
    }
}
