using Ublk.Csi.Kubernetes;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>A real controller meets several objects of Kubernetes that name one volume or snapshot.</summary>
[Collection(nameof(Alone))]
public sealed class RescuedVolumeTests
{
    private const string Deleted = "'deletionTimestamp': '2020-01-01T00:00:00Z'";

    [Fact]
    public Task AVolumeStaysWhileAnythingKeepsIt() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        await using var api = new FakeApiServer();
        byte[] rescued = await FillAsync(alpha, "db"), adopted = await FillAsync(alpha, "pvc-half");
        _ = await alpha.TakeAsync(Of("db", "last"));
        AddVolume(api, "old", "db", "Released");

        // This claim was deleted after its volume was made, and before its PersistentVolume was.
        api.Add(KubeKind.Claims, $$$"""
            {'metadata': {'name': 'half', 'namespace': 'app', 'uid': 'half', {{{Deleted}}},
                'finalizers': ['qublk.csi/provisioning']}, 'spec': {}}
            """);
        AddVolume(api, "adopter", "pvc-half", "Available");

        await alpha.ProvisionAsync("unwanted", CsiCalls.Blocks);
        AddVolume(api, "one", "unwanted", "Released");
        AddVolume(api, "twin", "unwanted", "Released");
        await api.StartControllerAsync(host, alpha);
        await api.UntilGoneAsync(KubeKind.Volumes, "one");
        await api.UntilGoneAsync(KubeKind.Volumes, "twin");
        Assert.Null(await alpha.VolumeAsync("unwanted"));

        await alpha.UntilLoggedAsync("its snapshots would go with it");
        AddVolume(api, "rescue", "db", "Bound");
        await api.UntilRevisitedAsync(KubeKind.Volumes, "old");
        (await alpha.TypeAsync("snapshot delete db@last --yes")).Done();
        await api.UntilGoneAsync(KubeKind.Volumes, "old");
        await api.UntilGoneAsync(KubeKind.Claims, "app/half");
        AreSame(rescued, await alpha.BytesAsync("db"));
        AreSame(adopted, await alpha.BytesAsync("pvc-half"));
    });

    [Fact]
    public Task ASnapshotStaysWhileAnythingKeepsIt() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        await using var api = new FakeApiServer();
        byte[] bytes = await FillAsync(alpha, "db");
        foreach (string name in (string[])["shared", "unwanted"])
        {
            _ = await alpha.TakeAsync(Of("db", name));
            AddContent(api, $"db@{name}", $"'name': '{name}', {Deleted}, 'finalizers': " +
                "['snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection']");
        }

        AddContent(api, "db@shared", "'name': 'imported'");
        await api.StartControllerAsync(host, alpha);
        await api.UntilGoneAsync(KubeKind.Contents, "shared");
        await api.UntilGoneAsync(KubeKind.Contents, "unwanted");
        AreSame(bytes, await alpha.BytesAsync("db@shared"));
        Assert.Equal(["db@shared"], await alpha.NamesAsync());
    });

    private static async Task<byte[]> FillAsync(TestNode node, string volume)
    {
        await node.ProvisionAsync(volume, CsiCalls.Blocks);
        (await node.TypeAsync($"volume attach {volume} --nbd")).Done();
        byte[] bytes = await node.FillAsync(volume, 1, seed: volume.Length);
        (await node.TypeAsync($"volume detach {volume} --force --yes")).Done();
        return bytes;
    }

    // A released one is the driver's, and any other an operator's.
    private static void AddVolume(FakeApiServer api, string name, string handle, string phase)
    {
        (string policy, string annotations) = phase == "Released"
            ? ("Delete", "{'pv.kubernetes.io/provisioned-by': 'qublk.csi'}") : ("Retain", "{}");
        api.Add(KubeKind.Volumes, $$$"""
            {'metadata': {'name': '{{{name}}}', 'annotations': {{{annotations}}}, 'uid': '{{{name}}}'},
             'spec': {'csi': {'driver': 'qublk.csi', 'volumeHandle': '{{{handle}}}'},
                'persistentVolumeReclaimPolicy': '{{{policy}}}'}, 'status': {'phase': '{{{phase}}}'}}
            """);
    }

    private static void AddContent(FakeApiServer api, string handle, string metadata) =>
        api.Add(KubeKind.Contents, $$$"""
            {'metadata': { {{{metadata}}} }, 'status': {'snapshotHandle': '{{{handle}}}', 'readyToUse': true},
             'spec': {'source': {}, 'volumeSnapshotRef': {}, 'driver': 'qublk.csi',
                'deletionPolicy': 'Delete'}}
            """);
}
