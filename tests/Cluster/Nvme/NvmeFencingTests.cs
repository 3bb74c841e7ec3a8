using Ublk.Node.Drills.History;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Nvme.NvmeBed;

namespace Ublk.Tests.Cluster.Nvme;

/// <summary>A host whose cache may not match its volume gets errors, and lands no further write.</summary>
public sealed class NvmeFencingTests
{
    private const int Beta = 1;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public Task LostWritesFenceTheHost(bool failsOver) => RunAsync(isVolatile: true, test: async cluster =>
    {
        string name = await cluster.Alpha.ExportAsync("db", "--node", "beta");
        await using NvmeClient host = Connect(name, cluster.Nodes);
        Assert.Equal(0, await host.WriteAsync(1, isFua: true));

        // A volume flushes itself every second, so now and then a power cut loses nothing.
        byte[] block = new byte[4096];
        for (byte value = 2; ; value++)
        {
            await cluster.Alpha.DoAsync("volume", "move", "db", "alpha");
            Assert.Equal(0, await host.WriteAsync(value));
            await LosePowerAsync(cluster, failsOver);
            if (await host.TransferAsync(isWrite: false, 0, block).WaitAsync(Wait.Limit) != 0)
            {
                break;
            }

            Assert.Equal(value, block[0]);
        }

        Assert.Equal(IoError, await host.WriteAsync(200));
        Assert.Contains(cluster.Nodes, node => node.ReadLog().Contains("host-fenced"));
        await host.DisposeAsync();
        await using NvmeClient anew = Connect(name, cluster.Nodes);
        Assert.InRange(await anew.ReadAsync(), 1, 199);
    });

    // A recovery would leave no trace of the loss, so none may come before the fence is committed.
    [Fact]
    public Task AWriterThatDiesBeforeItCanFenceLeavesThatToTheNext() => RunAsync(async cluster =>
    {
        TestNode beta = cluster.Beta;
        await using NvmeClient host = Connect(await beta.ExportAsync("db", "--node", "beta"), cluster.Nodes);
        await Task.WhenAll(cluster.Alpha.KillAsync(), cluster.Gamma.KillAsync());
        Assert.Equal(0, await host.WriteAsync(1));
        await cluster.CutPowerAsync(Beta);
        await cluster.PowerOnAsync(Beta);
        await beta.UntilLoggedAsync("host-fenced");
        await beta.KillAsync();
        await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
        Assert.Equal(IoError, await host.WriteAsync(2));
    }, isVolatile: true);

    [Fact]
    public Task AHostWhoseWritesAreDurableGoesOn() => RunAsync(isVolatile: true, test: async cluster =>
    {
        string name = await cluster.Alpha.ExportAsync("db", "--node", "beta", "--ack", "durable");
        await using NvmeClient host = Connect(name, cluster.Nodes);

        // The host was told that it need not flush, so this setting must wait for the next export.
        await cluster.Alpha.DoAsync("volume", "set", "db", "--ack", "applied");
        await cluster.Alpha.DoAsync("volume", "move", "db", "beta");
        Assert.Equal(0, await host.WriteAsync(1));
        await LosePowerAsync(cluster, failsOver: false);
        Assert.Equal(1, await host.ReadAsync());
    });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public Task AnotherWriterFencesTheHost(bool isForgotten) => RunAsync(nodes: 1, test: async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        string metadata = Path.Combine(alpha.Data, "metadata"), copy = $"{alpha.Log}.metadata";
        await using NvmeClient host = Connect(await alpha.ExportAsync("db"), alpha);
        Assert.Equal(0, await host.WriteAsync(1));
        await alpha.TerminateAsync();
        await Qublk.ToolAsync("cp", "-a", metadata, copy);
        await alpha.StartAsync();
        await alpha.DoAsync("volume", "detach", "db", "--force", "--yes");
        await alpha.DoAsync("volume", "attach", "db", "--nbd");
        byte[] data = await alpha.FillAsync("db", 1, seed: 1);
        await alpha.DoAsync("volume", "detach", "db", "--force", "--yes");
        if (isForgotten)
        {
            await alpha.TerminateAsync();
            Directory.Delete(metadata, recursive: true);
            Directory.Move(copy, metadata);
            await alpha.StartAsync();
        }
        else
        {
            await alpha.DoAsync("volume", "attach", "db", "--nvme", Host, "--nvme-secret", "none");
        }

        Assert.Equal(IoError, await host.WriteAsync(2));
        await alpha.TellsAsync("db", "nvme-host-fenced").WhileRepeatingAsync(() => host.WriteAsync(2));
        await alpha.DoAsync("volume", "detach", "db", "--force", "--yes");
        AdminRequests.AreSame(data, (await alpha.BytesAsync("db"))[..data.Length]);
    });

    [Fact]
    public Task AnAcceptedLossFencesTheHostAndServesItAnew() => RunAsync(async cluster =>
    {
        string name = await cluster.Gamma.ExportAsync("db", "--node", "alpha", "--node", "gamma");
        await using NvmeClient host = Connect(name, cluster.Nodes);
        Assert.Equal(0, await host.WriteAsync(1, isFua: true));
        await cluster.Gamma.KillAsync();
        await cluster.Alpha.DoAsync("token", "create");
        Outcome accepted = await cluster.Alpha.DoAsync(
            "volume", "accept-loss", "db", "--keep", "alpha", "--is-off", "gamma", "--yes");
        Assert.Contains($"nvme disconnect -n {name}", accepted.Error);
        Assert.Equal(IoError, await host.WriteAsync(2));
        await host.DisposeAsync();
        await using NvmeClient anew = Connect(name, cluster.Nodes);
        Assert.Equal(1, await anew.ReadAsync());
    });

    private static async Task LosePowerAsync(TestCluster cluster, bool failsOver)
    {
        await cluster.CutPowerAsync(Beta);
        await cluster.VolatileDisks[Beta].PowerOnAsync();
        if (!failsOver)
        {
            await cluster.Beta.StartAsync();
            return;
        }

        await cluster.Alpha.KillAsync();
        await cluster.Beta.StartAsync();
        await cluster.Gamma.DoAsync("volume", "attach", "db", "--nvme", Host, "--takeover", "--yes");
        await cluster.Alpha.StartAsync();
    }
}
