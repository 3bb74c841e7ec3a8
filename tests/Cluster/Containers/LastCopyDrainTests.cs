using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Kubernetes;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>A real controller decides on gamma, which has the only copy of a snapshot.</summary>
[Collection(nameof(Alone))]
public sealed class LastCopyDrainTests
{
    [Fact]
    public Task ItMovesBeforeTheDrainIsAllowed() => RunAsync(async (host, cluster, api, bytes) =>
    {
        api.Add(KubeKind.Nodes, """
            {'metadata': {'name': 'gamma', 'labels': {'qublk.csi/node': 'gamma'}},
             'spec': {'unschedulable': true}}
            """);
        api.Add(KubeKind.Budgets, """
            {'metadata': {'name': 'guard', 'namespace': 'qublk', 'labels': {'qublk.csi/guards': 'gamma'}}}
            """);
        await api.StartControllerAsync(host, cluster.Alpha);
        await api.UntilGoneAsync(KubeKind.Budgets, "qublk/guard");
        await cluster.Gamma.DestroyAsync();
        AreSame(bytes, await cluster.Alpha.BytesAsync("db@only"));
    });

    [Fact]
    public Task ANewHostDoesNotShutItOut() => RunAsync(async (host, cluster, api, bytes) =>
    {
        const string Allowed = "may-replace", Waits = "snapshot db@only may need its old files";
        api.Add(KubeKind.Nodes, "{'metadata': {'name': 'gamma'}}");
        await cluster.Gamma.KillAsync();
        await cluster.Alpha.DoAsync("volume", "replace-replica", "db", "3", "--node", "delta");
        await api.StartControllerAsync(host, cluster.Alpha);
        await Wait.UntilAsync(() => api.HasReceived(Allowed) || api.HasReceived(Waits));
        Assert.False(api.HasReceived(Allowed));

        await cluster.Gamma.StartAsync();
        AreSame(bytes, await cluster.Gamma.BytesAsync("db@only"));
    });

    private static Task RunAsync(Func<TestHost, TestCluster, FakeApiServer, byte[], Task> test) =>
        TestHost.RunAsync(4, async (host, cluster) =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.ServeAsync(
                new VolumeRequest { Name = "db", SizeBytes = Mebibyte, Nodes = ["alpha", "beta", "gamma"] });
            byte[] bytes = await alpha.FillAsync("db", 1, seed: 1);
            await TestCluster.UntilInSyncAsync(alpha, "db");
            _ = await alpha.TakeAsync(Of("db", "only") with { Copies = 1, Node = "gamma" });
            _ = await alpha.FillAsync("db", 1, seed: 2);

            await using var api = new FakeApiServer();
            api.Add(KubeKind.PodTemplates,
                "{'metadata': {'name': 'qublk-drain-guard', 'namespace': 'qublk'}, 'template': {}}");
            api.Add(KubeKind.DaemonSets, """
                {'metadata': {'name': 'qublk-daemon', 'namespace': 'qublk',
                    'annotations': {'qublk.csi/placement': '{\'nodeSelector\': {}, \'tolerations\': []}'}}}
                """);
            await test(host, cluster, api, bytes);
        });
}
