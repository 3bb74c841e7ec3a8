using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Drills;
using Xunit;

namespace Ublk.Tests.Cluster.Services;

/// <summary>Three hosts, each with a daemon, a drill agent and systemd, and volumes for a service.</summary>
internal sealed class ServiceCluster(DrillCluster drills, Dictionary<TestNode, TestSystemd> managers)
{
    public const string Address = "10.98.0.50";

    /// <summary>The options of the service "web".</summary>
    public static readonly string[] Parts =
    [
        "--volume", "data", "--volume", "wal", "--unit", "app", "--address", $"{Address}/24",
        "--check", $"tcp:{TestSystemd.Port}",
    ];

    public DrillCluster Drills => drills;

    public TestCluster All => drills.All;

    public TestNode Alpha => All.Alpha;

    public TestNode Beta => All.Beta;

    public TestNode Gamma => All.Gamma;

    public TestSystemd this[TestNode node] => managers[node];

    public static async Task RunAsync(Func<ServiceCluster, Task> test, bool hasWitness = false)
    {
        Dictionary<TestNode, TestSystemd> managers = [];
        await DrillCluster.RunAsync(
            "node", hasWitness,
            async drills =>
            {
                try
                {
                    await Task.WhenAll(managers.Values.Select(one => one.StartAsync()));
                    await drills.Alpha.DoAsync("volume", "create", "data", "--size", "16M");
                    await drills.Alpha.DoAsync("volume", "create", "wal", "--size", "16M");
                    await test(new ServiceCluster(drills, managers));
                }
                finally
                {
                    await Task.WhenAll(managers.Values.Select(one => one.DisposeAsync().AsTask()));
                }
            },
            node =>
            {
                node.Program = [.. (managers[node] = new(node)).Variables, .. node.Program];
                HookTests.Install(node);
            });
    }

    public Task CreateAsync(TestNode host) =>
        Alpha.DoAsync(["service", "create", "web", .. Parts, "--node", host.Name]);

    /// <summary>Waits until the service runs on another node than this, and returns its name.</summary>
    public async Task<string?> RunningElsewhereAsync(TestNode former)
    {
        string? name = null;
        await TestCluster.UntilAsync(
            All.Nodes.First(node => node != former),
            status => status.GetProperty("services")[0] is var service &&
                service.GetProperty("state").GetString() == "running" &&
                (name = service.GetProperty("node").GetString()) != former.Name,
            $"the service runs elsewhere than on {former.Name}");
        return name;
    }

    /// <summary>The same for a service with the address, which only that node may have.</summary>
    public async Task<TestNode> NextHostAsync(TestNode former)
    {
        string? name = await RunningElsewhereAsync(former);
        TestNode host = Assert.Single(await HoldersAsync());
        Assert.Equal(name, host.Name);
        return host;
    }

    /// <summary>Waits until the service runs, and all replicas and spare nodes are ready.</summary>
    public Task SettleAsync() => TestCluster.UntilAsync(
        Alpha,
        status => status.GetProperty("services")[0] is var service &&
            service.GetProperty("state").GetString() == "running" &&
            service.GetProperty("spares").EnumerateArray().All(one => one.Member("problem") is null) &&
            status.GetProperty("volumes").EnumerateArray().All(IsHealthy),
        "all is well");

    /// <summary>The nodes whose kernels have the address.</summary>
    public async Task<TestNode[]> HoldersAsync()
    {
        Outcome[] shown = await Task.WhenAll(All.Nodes.Select((_, at) => IpAsync(at, "address")));
        return [.. All.Nodes.Where((_, at) => shown[at].Output.Contains(Address, StringComparison.Ordinal))];
    }

    public Task<Outcome> IpAsync(int node, params string[] words) =>
        Qublk.ToolAsync(["nsenter", $"--net=/run/netns/{All.Network.SpaceOf(node).Name}", "ip", .. words]);

    private static bool IsHealthy(JsonElement volume) =>
        volume.GetProperty("health").GetString() == "healthy";
}
