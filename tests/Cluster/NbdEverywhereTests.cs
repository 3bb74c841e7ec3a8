using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>A volume for a hypervisor on another host. Each host is a network namespace.</summary>
public sealed class NbdEverywhereTests
{
    // Longer than the volume's window, and it begins and ends inside a block.
    private const string Write = "h.pwrite(data, 5); h.zero(3, 6)";
    private const string Read = "data[1:4] = bytes(3); assert h.pread(len(data), 5) == data";

    [Fact]
    public async Task AnotherHostUsesThePrintedUriWithOddRequests()
    {
        Assert.SkipUnless(Signals.IsRoot, "network namespaces need root");
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2, isApart: true);
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "80M", "--replicas", "2");
            await UseAsync(cluster, 0, "0.0.0.0:10809", Write);
            await UseAsync(cluster, 1, "[::]:10809", Read);
        });
    }

    private static async Task UseAsync(TestCluster cluster, int host, string address, string script)
    {
        TestNode node = cluster.Nodes[host];
        string uri = $"nbd://{node.Address}:10809/db";
        Outcome attached = await node.DoAsync("volume", "attach", "db", "--nbd", address, "--insecure");
        Assert.Contains(uri, attached.Output, StringComparison.Ordinal);
        (await Qublk.ProgramAsync(new Dictionary<string, string>(StringComparer.Ordinal),
        [
            "nsenter", $"--net=/run/netns/{cluster.Network.SpaceOf(1 - host).Name}",
            "/usr/bin/python3", "-m", "nbd", // Only the system's Python has the libnbd bindings.
            "-c", $"h.set_request_block_size(False); h.connect_uri('{uri}')",
            "-c", $"data = (bytearray(range(251)) * 270000)[:64 << 20]; {script}; h.shutdown()",
        ])).Done();
        await cluster.DetachAndCompareAsync(node, "db");
    }
}
