using System.Text.Json;
using Ublk.ControlPlane.Explain;
using Ublk.Testing;
using Ublk.Testing.Network;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>Older metadata never makes the cluster overwrite newer data.</summary>
public sealed class RecoveredMetadataTests
{
    private const int Usage = 2, Busy = 6;

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public Task AForgottenPromotionKeepsItsWrites(bool isRecovered) => SmallSites.RunAsync(async (a, b) =>
    {
        _ = await a.CreateFullAsync("db", 2, seed: 1);
        (await b.FollowAsync(a, "db", "--wait")).Done();
        await Wait.UntilAsync(async () => await b.NamesAsync() is [_], () => "no point is kept");
        await a.KillAsync();
        await b.DoAsync("standby", "set", "db", "--every", "1s");
        await TwoSites.UntilAsync(b, standby => standby.Member("problem") is not null, "fails");
        await CopyMetadataAsync(b);
        await b.DoAsync("standby", "promote", "db", "--force", "--yes");
        byte[] newer = await b.RewriteAsync("db", 2, seed: 2);

        await a.StartAsync();
        await RestoreMetadataAsync(b, isRecovered);
        await TwoSites.UntilAsync(
            b, standby => standby.Member("isPaused") is not null || standby.Member("problem") is null,
            "is paused, or follows");
        AreSame(newer, ImageOf(b, await b.VolumeAsync("db")));
        await b.TellsAsync("db", "paused");
        (await b.AskAsync("standby", "promote", "db", "--force", "--yes")).Refused(Busy, "is paused");
        (await b.AskAsync("volume", "resolve", "db", "--yes")).Refused(Usage, "--keep or --resume");
        await b.TypeAdviceAsync((await b.DoAsync("status")).Output, "volume resolve db --keep");
        AreSame(newer, await b.RewriteAsync("db", 0, seed: 0));
    });

    [Fact]
    public Task AResumedGroupFollowsAgain() => SmallSites.RunAsync(async (a, b) =>
    {
        _ = await a.CreateFullAsync("db", 2, seed: 1);
        byte[] log = await a.CreateFullAsync("log", 1, seed: 2);
        (await b.FollowAsync(a, "db,log", "--wait")).Done();
        await CopyMetadataAsync(b);
        await b.DoAsync("standby", "promote", "db", "--force", "--yes");
        _ = await b.RewriteAsync("log", 1, seed: 3);
        byte[] db = await a.RewriteAsync("db", 2, seed: 4);

        await RestoreMetadataAsync(b, isRecovered: true);
        JsonElement finding = await b.FindingAsync("db", FindingCode.Paused);
        DateTimeOffset resumedAt = TimeProvider.System.GetUtcNow();
        await b.TypeAdviceAsync(finding, "volume resolve db --resume");
        await TwoSites.UntilAsync(b, standby => TwoSites.PointOf(standby) >= resumedAt, "has a new point");
        AreSame(db, ImageOf(b, await b.VolumeAsync("db")));
        AreSame(log, ImageOf(b, await b.VolumeAsync("log")));
    });

    [Fact]
    public async Task AFinishedRollbackDoesNotRunAgain()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            _ = await alpha.ServeFullAsync("db", 2, "alpha", "beta");
            byte[] monday = await alpha.ServeFullAsync("web", 1, "alpha");
            _ = await alpha.TakeAsync(Of("db,web", "monday"));
            await alpha.DoAsync("volume", "detach", "db");
            await alpha.DoAsync("volume", "detach", "web");

            // The jobs wait while no node may take their writers.
            await alpha.DoAsync("node", "cordon", "alpha");
            await alpha.DoAsync("node", "cordon", "beta");
            string[] rollback = ["snapshot", "rollback", "--yes", "--no-undo"];
            string first = await alpha.BeginAsync([.. rollback, "db@monday"]);
            string second = await alpha.BeginAsync([.. rollback, "web@monday"]);
            await CopyMetadataAsync(alpha);
            await alpha.DoAsync("node", "uncordon", "alpha");
            await alpha.DoAsync("job", first);
            await alpha.DoAsync("job", second);
            byte[] newer = await alpha.RewriteAsync("db", 2, seed: 7);
            _ = await alpha.RewriteAsync("web", 1, seed: 8);

            // Only the log is old, as in a voter that has heard of later changes from another.
            Outcome told = await RestoreMetadataAsync(alpha, isRecovered: true, keepsSeen: true);
            await alpha.DoAsync("node", "uncordon", "alpha");
            await UntilPausedOrRestoredAsync(alpha);
            AreSame(newer, ImageOf(alpha, await alpha.VolumeAsync("db")));
            Assert.Contains("which concern the volumes db and web", told.Output);
            (await alpha.AskAsync([.. rollback, "db@monday"])).Refused(Busy, "is paused");
            await alpha.TypeAdviceAsync(told.Output, "volume resolve web --resume");
            AreSame(monday, await alpha.BytesAsync("web"));

            await cluster.Beta.KillAsync();
            await alpha.DoAsync(
                "volume", "accept-loss", "db", "--keep", "alpha", "--is-off", "beta", "--yes");
            await alpha.TypeAdviceAsync(told.Output, "volume resolve db --keep");
            AreSame(newer, await alpha.RewriteAsync("db", 0, seed: 0));
        });
    }

    [Fact]
    public async Task ALossTellsOfARollbackThatWasKeptAsItWas()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            _ = await alpha.ServeFullAsync("db", 2, "alpha", "beta");
            _ = await alpha.TakeAsync(Of("db", "monday"));
            await alpha.DoAsync("volume", "detach", "db");
            await alpha.DoAsync("node", "cordon", "alpha");
            await alpha.DoAsync("node", "cordon", "beta");
            string job = await alpha.BeginAsync("snapshot", "rollback", "db@monday", "--yes", "--no-undo");
            await CopyMetadataAsync(alpha);
            await alpha.DoAsync("node", "uncordon", "alpha");
            await alpha.DoAsync("job", job);
            byte[] newer = await alpha.RewriteAsync("db", 2, seed: 7);
            Outcome told = await RestoreMetadataAsync(alpha, isRecovered: true);
            await alpha.DoAsync("node", "uncordon", "alpha");
            await cluster.Beta.KillAsync();
            await UntilPausedOrRestoredAsync(alpha);
            await alpha.TypeAdviceAsync(told.Output, "volume resolve db --keep");

            Outcome accepted = await alpha.DoAsync(
                "volume", "accept-loss", "db", "--keep", "alpha", "--is-off", "beta", "--yes");
            Assert.Contains("may have only a part of snapshot db@monday", accepted.Text);
            AreSame(newer, await alpha.RewriteAsync("db", 0, seed: 0));
        });
    }

    [Fact]
    public async Task AWriterOfARestoredVoterFindsThatItsRollbackIsOver()
    {
        Assert.SkipUnless(Signals.IsRoot, "network namespaces need root");
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2, isApart: true);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            _ = await alpha.ServeFullAsync("db", 16, "alpha", "beta");
            _ = await alpha.TakeAsync(Of("db", "monday"));
            _ = await alpha.FillAsync("db", 16, seed: 1);
            await alpha.DoAsync("volume", "detach", "db");
            cluster.Slow(node: 1);
            string job = await alpha.BeginAsync("snapshot", "rollback", "db@monday", "--yes", "--no-undo");
            await TestCluster.UntilVolumeAsync(
                alpha, "db", volume => volume.Member("attachment") is not null, "has a writer");
            await CopyMetadataAsync(alpha);
            cluster.Network.Spoil(1, LineFaults.None, LineFaults.None);
            await alpha.DoAsync("job", job);
            byte[] newer = await alpha.RewriteAsync("db", 2, seed: 2);

            await RestoreMetadataAsync(alpha, isRecovered: false);
            await UntilPausedOrRestoredAsync(alpha);
            await cluster.AllHaveAsync("db", newer);
        });
    }

    private static Task UntilPausedOrRestoredAsync(TestNode node) => TestCluster.UntilVolumeAsync(
        node, "db", volume => volume.Member("isPaused") is not null || volume.Member("restore") is null,
        "is paused, or rolled back");

    private static byte[] ImageOf(TestNode node, JsonElement? volume) => ImageFile.BytesOf(
        Directory.GetFiles(node.FolderOf(disk: null), $"{volume!.Value.GetProperty("id")}*.img").Single());

    private static async Task CopyMetadataAsync(TestNode node)
    {
        await node.KillAsync();
        await Qublk.ToolAsync("cp", "-a", Path.Combine(node.Data, "metadata"), $"{node.Data}.metadata");
        await StartAsync(node);
    }

    // Returns what the recovery has printed or, without one, what an inspection has.
    private static async Task<Outcome> RestoreMetadataAsync(
        TestNode node, bool isRecovered, bool keepsSeen = false)
    {
        await node.TerminateAsync();
        string part = keepsSeen ? "raft" : "";
        string place = Path.Combine(node.Data, "metadata", part);
        Directory.Delete(place, recursive: true);
        Directory.Move(Path.Combine($"{node.Data}.metadata", part), place);
        File.Delete(Path.Combine(node.Data, "metadata", "raft", "stamp")); // As if its disk was reverted.
        string[] verb = isRecovered ? ["recover", "--yes"] : ["show"];
        Outcome told = await node.DoAsync(["metadata", .. verb, "--data", node.Data]);
        await StartAsync(node);
        return told;
    }

    private static async Task StartAsync(TestNode node)
    {
        await node.StartAsync();
        await TestCluster.UntilAsync(node, status => status.Member("leader") is not null, "it leads");
    }
}
