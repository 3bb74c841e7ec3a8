using System.Text.Json;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>A replica that has missed writes, in a volume that nobody attaches.</summary>
public sealed class StaleReplicaTests
{
    private const int Busy = 6;

    [Fact]
    public async Task AStaleReplicaIsShownAndCatchesUp()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            await alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 16 << 20 });

            // No job attaches a volume to a cordoned node, so the stale replica will stay to be seen.
            await Task.WhenAll(cluster.Nodes.Select(node => node.DoAsync("node", "cordon", node.Name)));
            await gamma.KillAsync();
            _ = await alpha.FillAsync("db", 8, seed: 1);
            await DoWhenLedAsync(alpha, "volume", "detach", "db");
            IReadOnlyList<string> images = cluster.ImagesOf((await alpha.VolumeAsync("db"))!.Value);

            await gamma.StartAsync();
            await TestCluster.UntilVolumeAsync(
                gamma, "db", db => Stages(db) is ["open", "open", "behind"], "has a stale replica");
            string[] told = await alpha.TellsAsync("db", "replica-stale");
            Assert.DoesNotContain(FindingCode.Detached, told, StringComparer.Ordinal);
            Assert.NotNull(ImageFile.DifferenceOf(images[0], images[2]));

            // Alone, it cannot know what it has missed.
            alpha.Freeze();
            beta.Freeze();
            Assert.Matches("db .* unknown +unknown ", (await gamma.DoAsync("volume", "list")).Output);
            alpha.Thaw();
            beta.Thaw();

            await DoWhenLedAsync(alpha, "node", "uncordon", "beta");
            await UntilCaughtUpAsync(alpha);
            Assert.Null(ImageFile.DifferenceOf(images[0], images[2]));
            _ = await alpha.FindingAsync("db", FindingCode.Detached);
        });
    }

    [Fact]
    public async Task ACatchUpTakesAnExcludedReplicaBackAndMakesWayForAnOperator()
    {
        await using TestCluster cluster = await TestCluster.StartWithWitnessAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            string[] volumes = ["a", "b", "db"];
            await Task.WhenAll(volumes.Select(
                name => alpha.ServeAsync(new VolumeRequest { Name = name, SizeBytes = 8 << 20 })));
            await beta.KillAsync();
            await Task.WhenAll(volumes.Select(name => alpha.FillAsync(name, 2, seed: 2)));
            await Task.WhenAll(volumes.Select(name => DoWhenLedAsync(alpha, "volume", "detach", name)));
            IReadOnlyList<string> images = cluster.ImagesOf((await alpha.VolumeAsync("db"))!.Value);
            await beta.StartAsync();

            // Each job lasts for the 10 s that an excluded replica must be in sync.
            using AdminClient client = beta.Client();
            await TestCluster.UntilServedAsync(alpha, "a", alpha);
            _ = await client.CallAsync(
                VolumeApi.AttachVolume.For("a"), new AttachRequest { Nbd = "" }, default);
            await TestCluster.UntilVolumeAsync(
                alpha, "b", b => b.Member("attachment") is not null, "is attached for its catch-up");
            await client.CallAsync(VolumeApi.DeleteVolume.For("b"), default);

            await UntilCaughtUpAsync(alpha);
            Assert.Null(ImageFile.DifferenceOf(images[0], images[1]));
            await TestCluster.UntilServedAsync(alpha, "a", beta);
            (await alpha.AskAsync("volume", "delete", "a", "--yes")).Refused(Busy, "is attached");
        });
    }

    private static string[] Stages(JsonElement volume) =>
        [.. volume.GetProperty("replicas").EnumerateArray().Select(one => $"{one.GetProperty("stage")}")];

    private static Task UntilCaughtUpAsync(TestNode asked) => TestCluster.UntilVolumeAsync(
        asked, "db",
        db => db.Member("attachment") is null && db.Member("wantedQuorum") is null &&
            Stages(db).All(stage => stage == "open"),
        "has caught up, and is detached");

    // A node that was away may have led the metadata.
    private static async Task DoWhenLedAsync(TestNode node, params string[] command)
    {
        await Wait.UntilAsync(
            async () => !(await node.FindingsAsync("db")).Any(one => one.Code() == FindingCode.NoLeader),
            () => "the metadata has no leader");
        await node.DoAsync(command);
    }
}
