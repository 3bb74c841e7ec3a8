using System.Diagnostics;
using Ublk.Csi.Kubernetes;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>A real controller restores claims from a repository that another cluster uses too.</summary>
[Collection(nameof(Alone))]
public sealed class ClaimRestoreTests
{
    [Fact]
    public Task AnotherClustersBackupNeedsConsent() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        string secret = Directory.CreateDirectory($"{Path.GetDirectoryName(alpha.Run)}/secret").FullName;
        string repository = $"{Path.GetDirectoryName(alpha.Run)}/repository";
        await File.WriteAllTextAsync($"{secret}/repository", repository);
        await alpha.DoAsync("backup", "init", repository);
        byte[] foreign;
        await using (TestCluster other = await TestCluster.StartAsync(nodes: 1))
        {
            foreign = await ServeAsync(other.Alpha, "theirs");
            await other.Alpha.DoAsync("backup", "run", repository, "theirs", "--local");
        }

        // The controller labels this volume, so its backup is known as the cluster's after its deletion.
        byte[] own = await ServeAsync(alpha, "ours");
        await using (var api = new FakeApiServer())
        {
            api.Add(KubeKind.Volumes, """
                {'metadata': {'name': 'ours'}, 'status': {'phase': 'Released'},
                 'spec': {'csi': {'driver': 'qublk.csi', 'volumeHandle': 'ours'}}}
                """);
            AddClaim(api, "theirs");
            Process controller = await api.StartControllerAsync(host, alpha, "--backup-secret", secret);
            await Wait.UntilAsync(
                () => api.HasReceived("backup.restoreFromAnyCluster") || api.HasReceived("Restoring"));
            Assert.Null(await alpha.VolumeAsync("pvc-theirs"));
            await alpha.UntilPrintedAsync("volume show ours", "qublk.csi/cluster");
            controller.Kill();
        }

        await alpha.DoAsync("backup", "run", repository, "ours", "--local");
        await alpha.DoAsync("volume", "detach", "ours", "--force", "--yes");
        await alpha.DoAsync("volume", "delete", "ours", "--yes");
        AreSame(own, await RestoreAsync(host, alpha, "ours", "--backup-secret", secret));
        AreSame(foreign, await RestoreAsync(
            host, alpha, "theirs", "--backup-secret", secret, "--restore-from-any-cluster"));
    });

    private static async Task<byte[]> RestoreAsync(
        TestHost host, TestNode node, string claim, params string[] options)
    {
        await using var api = new FakeApiServer();
        AddClaim(api, claim);
        Process controller = await api.StartControllerAsync(host, node, options);
        await Wait.UntilAsync(() => api.HasReceived("ProvisioningSucceeded"));
        controller.Kill();
        return await node.BytesAsync($"pvc-{claim}");
    }

    private static async Task<byte[]> ServeAsync(TestNode node, string name)
    {
        await node.ServeAsync(new() { Name = name, SizeBytes = Mebibyte, Replicas = 1 });
        await node.DoAsync("volume", "label", name, "qublk.csi/namespace=shop", $"qublk.csi/claim={name}");
        return await node.FillAsync(name, 1, seed: name.Length);
    }

    private static void AddClaim(FakeApiServer api, string name)
    {
        api.Add(KubeKind.Classes, "{'metadata': {'name': 'qublk'}, 'provisioner': 'qublk.csi'}");
        api.Add(KubeKind.Claims, $$$"""
            {'metadata': {'name': '{{{name}}}', 'namespace': 'shop', 'uid': '{{{name}}}',
                'annotations': {'volume.kubernetes.io/storage-provisioner': 'qublk.csi'}},
             'spec': {'storageClassName': 'qublk', 'accessModes': ['ReadWriteOnce'], 'volumeMode': 'Block',
                'resources': {'requests': {'storage': '1Mi'}},
                'dataSourceRef': {'apiGroup': 'qublk.csi', 'kind': 'Backup', 'name': '{{{name}}}'} }}
            """);
    }
}
