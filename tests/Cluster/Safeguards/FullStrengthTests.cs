using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>Work on the nodes leaves no volume weaker than its owner expects.</summary>
public sealed class FullStrengthTests
{
    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public async Task AVolumeThatIsCreatedDuringAMaintenanceGetsAllItsReplicas(int hosts)
    {
        await using TestCluster cluster =
            await (hosts == 2 ? TestCluster.StartWithWitnessAsync() : TestCluster.StartAsync());
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("node", "maintain", "beta");
            await alpha.ServeAsync(new VolumeRequest { Name = "api", SizeBytes = Mebibyte });
            byte[] bytes = await alpha.FillAsync("api", 1, seed: 1);
            _ = await alpha.TakeAsync(Of("api", "monday"));
            await alpha.DoAsync("volume", "create", "typed", "--size", "1M");
            await alpha.DoAsync("volume", "create", "clone", "--from", "api@monday");
            Outcome applied = await alpha.TypeAsync("apply - --yes", "volumes: [{name: applied, size: 1M}]");
            Assert.Contains($"{hosts} replicas", applied.Done().Text);
            await alpha.DoAsync("node", "maintain", "beta", "--end");

            foreach (string volume in (string[])["api", "typed", "clone", "applied"])
            {
                await TestCluster.UntilVolumeAsync(
                    alpha, volume,
                    one => TestCluster.HoldersOf(one).Length == hosts &&
                        one.GetProperty("writeQuorum").GetInt32() == 2,
                    "has all its replicas");
            }

            await cluster.DetachAndCompareAsync(alpha, "api");
            string image = cluster.ImagesOf((await alpha.VolumeAsync("api"))!.Value)[^1];
            AreSame(bytes, ImageFile.BytesOf(image)[..Mebibyte]);
        });
    }

    [Fact]
    public async Task ABalanceMovesAHostsOwnReplicaLast()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster =
            await TestCluster.StartAsync(nodes: 4, strangers: 1, diskMebibytes: 320);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode delta) = (cluster.Alpha, cluster.Nodes[3]);
            string HostOf(string volume) => cluster.Nodes[(volume[1] - '0') % 3].Name;
            string[] volumes = ["v0", "v1", "v2", "v3", "v4", "v5"];
            foreach (string volume in volumes)
            {
                await cluster.Nodes.First(node => node.Name == HostOf(volume))
                    .ServeAsync(new VolumeRequest { Name = volume, SizeBytes = 24 * Mebibyte });
            }

            await delta.DoAsync(
                "node", "join", await cluster.TokenAsync(), "--address", delta.Address, "--name", delta.Name);
            JsonElement[] moves =
                [.. (await alpha.DoAsync("node", "balance", "--plan", "--json")).Json.EnumerateArray()];
            Assert.NotEmpty(moves);
            Assert.DoesNotContain(moves, move =>
                move.GetProperty("from").GetString() == HostOf(move.GetProperty("volume").GetString()!));

            // Now only its own replicas can even out alpha.
            foreach (string volume in volumes.Where(one => HostOf(one) != alpha.Name))
            {
                await alpha.DoAsync("volume", "move", volume, alpha.Name);
            }

            Assert.Contains(
                "is attached to node alpha, and its reads will cross the network",
                (await alpha.DoAsync("node", "balance", "--plan")).Output);
        });
    }
}
