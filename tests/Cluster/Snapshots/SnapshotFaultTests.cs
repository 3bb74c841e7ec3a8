using Ublk.Node.Cli;
using Ublk.Node.Cli.Snapshotting;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.Shelved;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>
/// Daemons that die while a volume under load is cut. Alpha writes, beta takes, and gamma coordinates. The
/// hook kills them: its freeze comes before the cut, and its thaw between the cut and its confirmation.
/// </summary>
public sealed class SnapshotFaultTests
{
    private static readonly SnapshotRequest s_frozen = Of("db", "lost") with { Freeze = true, Node = "beta" };

    [Fact]
    public async Task WhoeverDiesASnapshotIsWholeOrGone()
    {
        using var hook = new ScriptedHook();
        await using TestCluster cluster = await TestCluster.StartAsync(
            set: node => node.Settings["hook"] = hook.Program);
        await cluster.GuardAsync(async () =>
        {
            (TestNode writer, TestNode taker, TestNode coordinator) =
                (cluster.Alpha, cluster.Beta, cluster.Gamma);
            await writer.ServeAsync(ChainLoad.Volume("db"));
            await using var load = new ChainLoad((writer, "db"));
            async Task KillAsync(TestNode victim, string step, string name)
            {
                await TestCluster.UntilInSyncAsync(writer, "db");
                hook.Forget();
                hook.At(step, $"kill -9 {victim.ProcessId}");
                _ = await Assert.ThrowsAsync<CommandException>(
                    () => coordinator.TakeAsync(s_frozen with { Name = name }));
                _ = await victim.EndedAsync();
                await victim.StartAsync();
                bool thawsAgain = victim == writer && step == "thaw";
                await hook.UntilAsync($"freeze db, thaw db{(thawsAgain ? ", thaw db" : "")}");
                await load.GoOnAsync();
                Assert.Empty(await coordinator.NamesAsync());
            }

            // The lease of the first cut runs out during the next steps.
            await KillAsync(coordinator, "thaw", "abandoned");
            await ACutOutlivesAsync(cluster, load, async () =>
            {
                await KillAsync(writer, "freeze", "lost");
                await KillAsync(writer, "thaw", "lost");
            });
            await KillAsync(coordinator, "freeze", "lost");
            await taker.UntilLoggedAsync("snapshot-abandoned");
            await KillAsync(taker, "freeze", "lost");
            await KillAsync(taker, "thaw", "lost");
            Assert.Empty(taker.SnapshotFiles());
            await OnlyWholeSnapshotsOutliveTheirTakerAsync(cluster, load);
        });
    }

    private static async Task ACutOutlivesAsync(TestCluster cluster, ChainLoad load, Func<Task> faults)
    {
        using AdminClient client = cluster.Gamma.Client();
        long[] before = load.Counts;
        await using SnapshotReading cut = await client.OpenAsync(new() { Volume = "db", Node = "beta" });
        long[] after = load.Counts;
        await faults();
        load.Check([await cut.BytesAsync()], before, after);
    }

    private static async Task OnlyWholeSnapshotsOutliveTheirTakerAsync(TestCluster cluster, ChainLoad load)
    {
        (TestNode taker, TestNode asked) = (cluster.Beta, cluster.Gamma);
        using AdminClient client = asked.Client();
        _ = await load.TakeAndCheckAsync(asked, s_frozen with { Name = "kept" });
        byte[] kept = await asked.BytesAsync("db@kept");
        string[] files = taker.SnapshotFiles();
        _ = await asked.TakeAsync(Of("db", "torn"));
        await using SnapshotReading cut = await client.OpenAsync(new() { Volume = "db", Node = "beta" });
        await taker.KillAsync();
        Assert.Equal(["beta"], (await client.SnapshotsAsync("db", default)).Unanswered);
        await client.SnapshotAsync("db", "kept", default).IsRefusedAsync(ExitCode.TimedOut, "may be on beta");

        // As if the daemon had died just before it wrote the record.
        File.Delete(taker.SnapshotFiles().Except(files, StringComparer.Ordinal)
            .Single(file => Path.GetExtension(file) == ".json"));
        await taker.StartAsync();
        Assert.Equal(["db@kept"], await asked.NamesAsync());
        AreSame(kept, await asked.BytesAsync("db@kept"));
        Assert.Contains("restarted", (await Assert.ThrowsAsync<IOException>(cut.BytesAsync)).Message);
        await Wait.UntilAsync(
            () => Task.FromResult(taker.SnapshotFiles().Length == files.Length), () => "files are left");
    }
}
