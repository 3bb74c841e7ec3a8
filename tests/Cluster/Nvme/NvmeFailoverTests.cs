using Ublk.Node.Drills.History;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Unit.Nvme;
using Xunit;
using static Ublk.Tests.Cluster.Nvme.NvmeBed;

namespace Ublk.Tests.Cluster.Nvme;

/// <summary>A host follows its volume, and gets no error. tests/Vm/nvme does the same with Linux.</summary>
public sealed class NvmeFailoverTests
{
    [Fact]
    public Task AWriteThatWaitsInTheOldNodeNeverOverwritesANewerOne() => RunAsync(async cluster =>
    {
        string name = await cluster.Alpha.ExportAsync("db", "--failover", "auto");
        await using NvmeClient host = Connect(name, cluster.Nodes);
        await cluster.Alpha.UntilConnectedAsync("db");
        Assert.Equal(0, await host.WriteAsync(1));
        cluster.Alpha.Freeze();
        Assert.Equal(0, await host.WriteAsync(2));
        Assert.Equal(0, await host.WriteAsync(3));
        cluster.Alpha.Thaw();
        await cluster.Beta.UntilConnectedAsync("db");
        await cluster.Beta.DoAsync("volume", "move", "db", "alpha");
        Assert.Equal(3, await host.ReadAsync());
    });

    [Fact]
    public Task RequestsWaitThroughKillsAndTheLossOfTheQuorum() => RunAsync(async cluster =>
    {
        string name = await cluster.Alpha.ExportAsync("db", "--failover", "release");
        await using NvmeClient host = Connect(name, cluster.Nodes);
        await cluster.Alpha.UntilConnectedAsync("db");
        Assert.Equal(0, await host.WriteAsync(1));
        await cluster.Alpha.KillAsync();
        Assert.Equal(1, await host.ReadAsync());

        TestNode writer = await cluster.NextHostAsync("db", cluster.Alpha);
        TestNode other = writer == cluster.Beta ? cluster.Gamma : cluster.Beta;
        await other.KillAsync();
        Task<int> waiting = host.WriteAsync(2);
        _ = await writer.TellsAsync("db", "nvme-unconnected");
        Assert.False(waiting.IsCompleted);
        await Task.WhenAll(cluster.Alpha.StartAsync(), other.StartAsync());
        Assert.Equal(0, await waiting);

        await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));
        await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
        Assert.Equal(2, await host.ReadAsync());
        await writer.UntilConnectedAsync("db");
    });

    [Fact]
    public Task OnlyATakeoverThatKeepsTheHostLeavesASilentNode() => RunAsync(async cluster =>
    {
        TestNode beta = cluster.Beta;
        await using NvmeClient host = Connect(await cluster.Alpha.ExportAsync("db"), cluster.Nodes);
        Assert.Equal(0, await host.WriteAsync(1));
        await cluster.Alpha.KillAsync();
        await beta.DoAsync("token", "create");
        (await beta.AskAsync("volume", "move", "db", "beta")).Refused(6, "alpha does not answer");
        (await beta.AskAsync("volume", "attach", "db", "--nbd", "--takeover", "--yes"))
            .Refused(6, "db --node beta --takeover");
        await beta.DoAsync("volume", "attach", "db", "--takeover", "--yes");
        Assert.Equal(1, await host.ReadAsync());
    });

    [Fact]
    public Task AWriterThatMayHaveASuccessorKeepsNoHostToFailItsWrites() => RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        string name = await alpha.ExportAsync("db", "--failover", "auto", "--on-quorum-loss", "error");
        await using NvmeClient host = Connect(name, cluster.Nodes);
        Assert.Equal(0, await host.WriteAsync(1));
        await Task.WhenAll(cluster.Beta.KillAsync(), cluster.Gamma.KillAsync());
        _ = await alpha.TellsAsync("db", "nvme-unconnected");
        await cluster.Beta.StartAsync();
        await Wait.UntilAsync(async () => await host.WriteAsync(2) == 0, () => "the writes still fail");
    });

    [Fact]
    public Task ARestartedWriterNeedsNoLeader() => RunAsync(async cluster =>
    {
        await using NvmeClient host =
            Connect(await cluster.Alpha.ExportAsync("db", "--node", "alpha"), cluster.Nodes);
        Assert.Equal(0, await host.WriteAsync(1));
        await Task.WhenAll(cluster.Beta.KillAsync(), cluster.Gamma.KillAsync());
        await cluster.Alpha.TerminateAsync();
        await cluster.Alpha.StartAsync();
        Assert.Equal(1, await host.ReadAsync());
    });

    [Fact]
    public Task RepeatedMovesAndAMaintenanceLeaveEveryPathAlive() => RunAsync(async cluster =>
    {
        await using NvmeClient host = Connect(await cluster.Alpha.ExportAsync("db"), cluster.Nodes);
        byte last = 0;
        foreach (string command in (string[])
            ["volume move db beta", "volume move db alpha", "volume move db beta", "node maintain beta"])
        {
            Task moved = cluster.Gamma.DoAsync(command.Split(' '));
            while (!moved.IsCompleted)
            {
                Assert.Equal(last, await host.ReadAsync());
                Assert.Equal(0, await host.WriteAsync(++last));
            }

            await moved;
        }

        _ = await cluster.NextHostAsync("db", cluster.Beta);
        await cluster.Alpha.UntilConnectedAsync("db");
        Assert.Equal(last, await host.ReadAsync());
    });

    [Fact]
    public Task TheVolumeGoesToANodeThatItsHostReaches() => RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await using NvmeClient host = Connect(await alpha.ExportAsync("db"), cluster.Gamma);
        _ = await alpha.TellsAsync("db", "nvme-writer-unreached", "nvme-path-missing");
        (await alpha.AskAsync("volume", "move", "db", "beta")).Refused(6, "not connected to node beta");
        await alpha.DoAsync("volume", "set", "db", "--failover", "auto");
        Assert.Equal(0, await host.WriteAsync(1));
    });

    [Fact]
    public Task EveryNodeShowsOneNamespaceAndItsGrowth() => RunAsync(async cluster =>
    {
        string name = await cluster.Alpha.ExportAsync("db");
        using BlockingHost first = new(cluster.Alpha.Port()), second = new(cluster.Beta.Port());
        HashSet<ushort> controllers = [first.Connect(name, Host), second.Connect(name, Host)];
        await cluster.Gamma.KillAsync();
        await cluster.Alpha.DoAsync("volume", "resize", "db", "72M");
        foreach (BlockingHost path in (BlockingHost[])[first, second])
        {
            _ = path.Ask(new(0x09, 0, 0x100ul << 32 | 0x0b));
            await Wait.UntilAsync(() => path.Ask(Calls.RequestEvent)[10] == 4 && SizeOn(path) == 72 << 20);
        }

        // A node that cannot learn of the growth says that it is busy, so that the host tries again.
        await Task.WhenAll(cluster.Alpha.KillAsync(), cluster.Beta.KillAsync());
        await cluster.Gamma.StartAsync();
        using BlockingHost early = new(cluster.Gamma.Port());
        Assert.Equal(BlockingHost.Busy, early.TryConnect(name, Host, controller: null).Status);
        await cluster.Beta.StartAsync();
        using BlockingHost third = new(cluster.Gamma.Port());
        Assert.Equal(3, controllers.Append(third.Connect(name, Host)).Distinct().Count());
        Assert.Equal(72 << 20, SizeOn(third));
    });

    [Fact]
    public async Task TheMetricsHaveTheStateOfAPath()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 1, set: node => (node.Settings["nvme"], node.Settings["web"]) = ("on", node.Address));
        await using NvmeClient host = Connect(await cluster.Alpha.ExportAsync("db"), cluster.Alpha);
        await WitnessFindingTests.TheLeaderExportsAsync(
            [cluster.Alpha], "qublk_nvme_path{volume=\"db\",node=\"alpha\",state=\"optimized\"} 1");
    }

    private static long SizeOn(BlockingHost path) =>
        4096 * BitConverter.ToInt64(path.Ask(Calls.Identify(0, 1)));
}
