using System.Text.Json;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>A replica that has missed writes, or may have, in a volume that nobody attaches.</summary>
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
            await UntilCaughtUpAsync(alpha, "db");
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

            await UntilCaughtUpAsync(alpha, "db");
            Assert.Null(ImageFile.DifferenceOf(images[0], images[1]));
            await TestCluster.UntilServedAsync(alpha, "a", beta);
            (await alpha.AskAsync("volume", "delete", "a", "--yes")).Refused(Busy, "is attached");
        });
    }

    [Fact]
    public async Task AReplicaWhoseDiskWasUnmountedIsSettledSoThatAnotherNodeMayDie()
    {
        Assert.SkipUnless(Signals.IsRoot, "loop devices need root");
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await cluster.Beta.DoAsync("disk", "remove", "data");
            TestDisk disk = await cluster.AddDiskAsync(cluster.Beta, "one");
            byte[] bytes = await WriteAndDetachAsync(cluster.Alpha);
            await disk.UnmountAsync();
            await UntilClosedAsync(cluster.Alpha);
            await disk.MountAgainAsync();
            await SurvivesALossAsync(cluster, bytes);
        });
    }

    [Fact]
    public async Task AReplicaWhoseFilesWereCopiedIsSettledAlthoughItsVolumeWasFoundWhole()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
            byte[] bytes = await WriteAndDetachAsync(alpha);
            string image = ImageOn(cluster.Beta, cluster.ImagesOf((await alpha.VolumeAsync("db"))!.Value));

            // The leader has looked at the volume by the time that it has healed a later one.
            await alpha.ServeAsync(new VolumeRequest { Name = "later", SizeBytes = 1 << 20 });
            await gamma.KillAsync();
            _ = await alpha.FillAsync("later", 1, seed: 4);
            await DoWhenLedAsync(alpha, "volume", "detach", "later");
            await gamma.StartAsync();
            await UntilCaughtUpAsync(alpha, "later");

            string[] files =
                Directory.GetFiles(Path.GetDirectoryName(image)!, $"{Path.GetFileName(image)}*");
            string away = Directory.CreateDirectory(Path.Combine(cluster.Beta.Data, "away")).FullName;
            Array.ForEach(files, file => File.Move(file, Path.Combine(away, Path.GetFileName(file))));
            await UntilClosedAsync(alpha);
            foreach (string file in files.OrderBy(one => one == image))
            {
                _ = (await Qublk.ProgramAsync(
                    new Dictionary<string, string>(StringComparer.Ordinal),
                    "cp", "-a", Path.Combine(away, Path.GetFileName(file)), $"{away}/copy")).Done();
                File.Move($"{away}/copy", file);
            }

            await SurvivesALossAsync(cluster, bytes);
        });
    }

    private static async Task<byte[]> WriteAndDetachAsync(TestNode host)
    {
        await host.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 4 << 20 });
        await TestCluster.UntilInSyncAsync(host, "db");
        byte[] bytes = await host.FillAsync("db", 4, seed: 3);
        await host.DoAsync("volume", "detach", "db");
        return bytes;
    }

    private static Task UntilClosedAsync(TestNode asked) => TestCluster.UntilVolumeAsync(
        asked, "db",
        db => db.GetProperty("replicas").EnumerateArray()
            .Any(one => $"{one.GetProperty("node")} {one.GetProperty("stage")}" == "beta closed"),
        "has a closed replica on beta");

    // With beta's replica in doubt, those of alpha and beta would not be enough for an attach.
    private static async Task SurvivesALossAsync(TestCluster cluster, byte[] bytes)
    {
        TestNode alpha = cluster.Alpha;
        await TestCluster.UntilVolumeAsync(
            alpha, "db",
            db => db.Member("attachment") is null && Stages(db).All(stage => stage == "open") &&
                db.GetProperty("replicas").EnumerateArray().All(one => one.Member("problem") is null),
            "has no replica in doubt");
        string image = ImageOn(cluster.Beta, cluster.ImagesOf((await alpha.VolumeAsync("db"))!.Value));
        await cluster.Gamma.KillAsync();
        await DoWhenLedAsync(alpha, "volume", "attach", "db", "--node", "beta", "--nbd");
        AdminRequests.AreSame(bytes, await cluster.Beta.BytesAsync("db"));
        await alpha.DoAsync("volume", "detach", "db");
        string written = Path.Combine(alpha.Run, "written");
        await File.WriteAllBytesAsync(written, bytes);
        Assert.Null(ImageFile.DifferenceOf(written, image));
    }

    private static string ImageOn(TestNode node, IEnumerable<string> images) =>
        images.Single(one => one.StartsWith(Path.GetDirectoryName(node.Data)!, StringComparison.Ordinal));

    private static string[] Stages(JsonElement volume) =>
        [.. volume.GetProperty("replicas").EnumerateArray().Select(one => $"{one.GetProperty("stage")}")];

    private static Task UntilCaughtUpAsync(TestNode asked, string volume) => TestCluster.UntilVolumeAsync(
        asked, volume,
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
