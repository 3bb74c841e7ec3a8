using System.Diagnostics;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>
/// Daemons that die while a volume under load is cut. Alpha writes, beta takes, and gamma coordinates. The
/// hook kills them: its freeze comes before the cut, and its thaw between the cut and its confirmation.
/// </summary>
public sealed class SnapshotFaultTests
{
    private static readonly SnapshotRequest s_frozen = OnBeta("lost") with { Freeze = true };

    [Fact]
    public async Task ASnapshotIsCompleteOrAbsentAfterAnyNodeDies()
    {
        using var hook = new ScriptedHook();
        await using TestCluster cluster = await TestCluster.StartAsync(
            set: node => node.Settings["hook"] = hook.Program);
        await cluster.GuardAsync(async () =>
        {
            (TestNode writer, TestNode sourceReplica, TestNode coordinator) =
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
            await sourceReplica.UntilLoggedAsync("snapshot-abandoned");
            await KillAsync(sourceReplica, "freeze", "lost");
            await KillAsync(sourceReplica, "thaw", "lost");
            Assert.Empty(sourceReplica.SnapshotFiles());
            await OnlyWholeSnapshotsOutliveTheirTakerAsync(cluster, load);
        });
    }

    // The taker's files show the steps without a hook: the cut begins, the saving begins, and it ends.
    [Fact]
    public async Task AKillInTheMiddleOfAStepLeavesNoWrongSnapshot()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode writer, TestNode sourceReplica) = (cluster.Alpha, cluster.Beta);
            await writer.ServeAsync(ChainLoad.Volume("db"));
            await using var load = new ChainLoad((writer, "db"));
            _ = await load.TakeAndCheckAsync(cluster.Gamma, OnBeta("first"));
            _ = await KillAtAsync(cluster, load, writer, "side");
            Assert.True(await KillAtAsync(cluster, load, writer, "img"), "saving needs no writer");
            Assert.True(await KillAtAsync(cluster, load, writer, "versions"), "keeping needs no writer");
            _ = await KillAtAsync(cluster, load, sourceReplica, "img");
        });
    }

    private static SnapshotRequest OnBeta(string name) => Of("db", name) with { Node = "beta", Copies = 1 };

    // Kills a daemon when the taker creates a file, and returns whether the snapshot exists afterwards.
    private static async Task<bool> KillAtAsync(
        TestCluster cluster, ChainLoad load, TestNode victim, string extension)
    {
        (TestNode sourceReplica, TestNode asked) = (cluster.Beta, cluster.Gamma);
        await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
        await load.GoOnAsync();
        string name = $"{victim.Name}-{extension}";
        long[] before = load.Counts;
        Exception? failure;
        using (var process = Process.GetProcessById(victim.ProcessId))
        using (var watcher = new FileSystemWatcher(Path.GetDirectoryName(sourceReplica.SnapshotFiles()[0])!))
        {
            watcher.Filter = $"*.{extension}";
            watcher.Created += (_, _) => process.Kill();
            watcher.EnableRaisingEvents = true;
            failure = await Record.ExceptionAsync(() => asked.TakeAsync(OnBeta(name)));
            _ = await victim.EndedAsync();
        }

        long[] after = load.Counts;
        await victim.StartAsync();
        await load.GoOnAsync();
        await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
        using AdminClient client = asked.Client();
        IReadOnlyList<SnapshotView> all = [];
        await Wait.UntilAsync(
            async () =>
            {
                (all, IReadOnlyList<string> silent) =
                    await client.CallAsync(SnapshotApi.VolumeSnapshots.For("db"), default);
                return silent.Count == 0 && sourceReplica.SnapshotCount() == all.Count;
            },
            () => "files are left, or a node is silent");
        bool exists = all.Any(snapshot => snapshot.Name == name);
        Assert.True(failure is CommandException || (failure is null && exists), $"{failure}");
        if (exists)
        {
            load.Check([await asked.BytesAsync($"db@{name}")], before, after);
        }

        return exists;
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
        (TestNode sourceReplica, TestNode asked) = (cluster.Beta, cluster.Gamma);
        using AdminClient client = asked.Client();
        _ = await load.TakeAndCheckAsync(asked, s_frozen with { Name = "kept" });
        byte[] kept = await asked.BytesAsync("db@kept");
        string[] files = sourceReplica.SnapshotFiles();
        _ = await asked.TakeAsync(OnBeta("torn"));
        await using SnapshotReading cut = await client.OpenAsync(new() { Volume = "db", Node = "beta" });
        await sourceReplica.KillAsync();
        Assert.Equal(
            ["beta"], (await client.CallAsync(SnapshotApi.VolumeSnapshots.For("db"), default)).Unanswered);
        await asked.BytesAsync("db@kept").IsRefusedAsync(ExitCode.TimedOut, "may be on beta");

        // A copy without its record is none.
        File.Delete(sourceReplica.SnapshotFiles().Except(files, StringComparer.Ordinal)
            .Single(file => Path.GetExtension(file) == ".json"));
        await sourceReplica.StartAsync();
        _ = await asked.TellsAsync("db", "snapshots-lost");
        AreSame(kept, await asked.BytesAsync("db@kept"));
        Assert.Contains("restarted", (await Assert.ThrowsAsync<IOException>(cut.BytesAsync)).Message);
        await Wait.UntilAsync(
            () => Task.FromResult(sourceReplica.SnapshotFiles().Length == files.Length), () =>
                "files are left");
    }
}
