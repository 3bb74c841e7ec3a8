using System.Net.Sockets;
using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>A daemon has no descriptor left for a moment.</summary>
public sealed class DescriptorTests
{
    private const int ReplicaPort = 7450;

    [Fact]
    public async Task TheReplicaPortOutlastsAFailedAccept()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await alpha.ServeAsync(
                new VolumeRequest { Name = "db", SizeBytes = 4 * AdminRequests.Mebibyte, Replicas = 2 });
            await alpha.DoAsync("volume", "detach", "db");

            string[] limit = ["prlimit", "--pid", $"{beta.ProcessId}"];
            string usual = (await File.ReadAllLinesAsync($"/proc/{beta.ProcessId}/limits"))
                .Single(line => line.StartsWith("Max open files", StringComparison.Ordinal))
                .Split(' ', StringSplitOptions.RemoveEmptyEntries)[3];
            await Qublk.ToolAsync([.. limit, "--nofile=0:"]);
            await ConnectAsync(beta);
            await beta.UntilLoggedAsync($"replica port {beta.Address}:{ReplicaPort} cannot accept");
            await Qublk.ToolAsync([.. limit, $"--nofile={usual}:"]);

            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            byte[] written = await alpha.FillAsync("db", 4, seed: 1);
            string image = cluster.ImagesOf((await alpha.VolumeAsync("db"))!.Value)
                .Single(path => path.StartsWith(beta.Data, StringComparison.Ordinal));
            await cluster.DetachAndCompareAsync(alpha, "db");
            AdminRequests.AreSame(written, ImageFile.BytesOf(image));
            await beta.TerminateAsync();
        });
    }

    private static async Task ConnectAsync(TestNode node)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(node.Address, ReplicaPort);
    }
}
