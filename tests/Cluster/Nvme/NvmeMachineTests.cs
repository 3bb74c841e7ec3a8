using System.Net;
using Ublk.Node.Drills.History;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Unit.Nvme;
using Xunit;
using static Ublk.Tests.Cluster.Nvme.NvmeBed;

namespace Ublk.Tests.Cluster.Nvme;

/// <summary>Two machines with one NQN never take turns, but one may get a new address or ID.</summary>
public sealed class NvmeMachineTests
{
    private const string Elsewhere = "127.0.0.2";

    // The client of the drills sends no host identifier.
    private static readonly Guid s_ownId = Guid.Empty;
    private static readonly Guid s_otherId = Guid.AllBitsSet;

    [Fact]
    public Task ASecondMachineWritesNothingWhileTheFirstIsAway() => RunAsync(async cluster =>
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        string name = await alpha.ExportAsync("db");
        await using (NvmeClient first = Connect(name, cluster.Nodes))
        {
            Assert.Equal(0, await first.WriteAsync(1));
        }

        await IntrudeAsync(alpha, name, s_otherId);
        await alpha.UntilLoggedAsync("its NVMe host is the machine at");
        await alpha.DoAsync("volume", "move", "db", "beta");
        await beta.TerminateAsync();
        await beta.StartAsync();
        await IntrudeAsync(beta, name, s_otherId);
        Assert.False(TryWrite(beta, name, s_otherId, Elsewhere, 2));
        _ = await alpha.TellsAsync("db", "nvme-second-machine");
        await beta.UntilLoggedAsync(": second-machine:");

        await alpha.DoAsync("volume", "detach", "db", "--force", "--yes");
        await alpha.DoAsync("volume", "attach", "db", "--nvme", Host, "--nvme-secret", "none");
        IPAddress source = IPAddress.Parse(Elsewhere);
        using BlockingHost admin = new(alpha.Port(), s_otherId, source);
        using BlockingHost io = new(alpha.Port(), s_otherId, source);
        _ = io.Connect(name, Host, admin.Connect(name, Host));
        Assert.Contains($"connected from {Elsewhere}", (await alpha.DoAsync("volume", "show", "db")).Output);
    });

    [Fact]
    public Task ACloneIsKnownOnceBothWereAlive() => RunAsync(nodes: 2, test: async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        string name = await alpha.ExportAsync("db", "--node", "alpha");
        using (BlockingHost admin = new(alpha.Port()), io = new(alpha.Port()))
        {
            _ = io.Connect(name, Host, admin.Connect(name, Host));
            Assert.True(Write(io, 1));
            await Wait.UntilAsync(
                () =>
                {
                    Assert.False(TryWrite(alpha, name, s_ownId, Elsewhere, 2));
                    _ = admin.Ask(Calls.KeepAlive);
                    return Task.FromResult(alpha.ReadLog().Contains($", and not that at {Elsewhere}"));
                },
                () => "the clone is not recorded");
        }

        await UntilUnconnectedAsync(alpha);
        await alpha.DoAsync("volume", "move", "db", "beta");
        await IntrudeAsync(cluster.Beta, name, s_ownId);
    });

    [Fact]
    public Task AHostGoesOnWithANewAddressOrIdentifier() => RunAsync(nodes: 1, test: async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        string name = await alpha.ExportAsync("db");
        byte value = 0;
        foreach ((Guid id, string address) in
            new[] { (s_ownId, "127.0.0.3"), (s_ownId, Elsewhere), (s_otherId, Elsewhere) })
        {
            value++;
            await Wait.UntilAsync(
                () => Task.Run(() => TryWrite(alpha, name, id, address, value)), () => "it is refused");
        }

        await using NvmeClient host = Connect(name, alpha);
        Assert.Equal(3, await host.ReadAsync());
        Assert.DoesNotContain("second-machine", alpha.ReadLog());
    });

    // Another machine tries to write while the first is connected nowhere, and the first then finds its data.
    private static async Task IntrudeAsync(TestNode writer, string name, Guid id)
    {
        await UntilUnconnectedAsync(writer);
        _ = TryWrite(writer, name, id, Elsewhere, 2);
        await using NvmeClient first = Connect(name, writer);
        Assert.Equal(1, await first.ReadAsync());
    }

    private static Task UntilUnconnectedAsync(TestNode node) => Wait.UntilAsync(
        async () => (await node.VolumeAsync("db"))?.GetProperty("attachment").Member("stage")?.GetString() ==
            "serving" && !(await node.ExportOfAsync("db")).Paths.Any(path => path.IsConnected()),
        () => "the volume is not served, or its host is still connected");

    private static bool TryWrite(TestNode node, string name, Guid id, string address, byte value)
    {
        IPAddress source = IPAddress.Parse(address);
        using BlockingHost admin = new(node.Port(), id, source), io = new(node.Port(), id, source);
        if (admin.TryConnect(name, Host, null) is not (0, var controller))
        {
            return false;
        }

        _ = admin.Ask(Calls.Configure(1));
        return io.TryConnect(name, Host, controller).Status == 0 && Write(io, value);
    }

    private static bool Write(BlockingHost io, byte value)
    {
        const byte Opcode = 1, FirstNamespace = 1;
        byte[] block = [.. Enumerable.Repeat(value, 4096)];
        return io.Ask(new NvmeCall(Opcode, FirstNamespace) { Data = block }) is [.., 0, 0];
    }
}
