using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>Rollbacks and clones, with daemons that die on the way.</summary>
public sealed class RollbackTests
{
    [Fact]
    public Task ARollbackIsExactAndCanBeUndone() => SnapshotCluster.RunAsync("xfs", async db =>
    {
        TestNode alpha = db.Alpha;
        _ = await db.ChangeAndTakeAsync("one");
        await alpha.ServeAsync(
            new VolumeRequest { Name = "log", SizeBytes = Mebibyte + 512, BlockBytes = 512 });
        byte[] log = [.. await alpha.FillAsync("log", 1, seed: 5), .. new byte[512]];
        await db.ChangeAsync();
        byte[] both = [.. db.Present];
        await alpha.DoAsync("snapshot", "create", "db,log", "--name", "both");
        _ = await alpha.FillAsync("log", 1, seed: 6);
        await alpha.DoAsync("volume", "resize", "db", $"{SnapshotCluster.Mebibytes + 4}M");
        db.Present = await alpha.FillAsync("db", SnapshotCluster.Mebibytes + 4, seed: 7);

        (await alpha.AskAsync("snapshot", "rollback", "db@one")).Refused(2, "needs --yes");
        (await alpha.AskAsync("snapshot", "rollback", "db@none", "--yes")).Refused(5, "no snapshot db@none");
        await alpha.DoAsync("volume", "detach", "db");
        (await alpha.AskAsync("snapshot", "rollback", "db,log@both", "--yes"))
            .Refused(6, "volume log is attached");
        Assert.Equal(["db@one", "db@both", "log@both"], await alpha.NamesAsync());

        // The volume keeps its size, and the undo is the command that is printed.
        string said = (await alpha.DoAsync("snapshot", "rollback", "db@one", "--yes")).Output;
        AreSame([.. db.Taken["one"], .. new byte[4 * Mebibyte]], await alpha.BytesAsync("db"));
        await alpha.DoAsync([.. said.Trim().Split("qublk ")[^1].Split(' '), "--yes"]);
        AreSame(db.Present, await alpha.BytesAsync("db"));

        await alpha.DoAsync("volume", "detach", "log");
        await alpha.DoAsync("snapshot", "rollback", "db,log@both", "--yes");
        AreSame([.. both, .. new byte[4 * Mebibyte]], await alpha.BytesAsync("db"));
        AreSame(log, await alpha.BytesAsync("log"));
        AreSame(db.Taken["one"], await alpha.BytesAsync("db@one"));
        await CloneAsync(db, "one", isInstant: true);
    });

    [Theory]
    [Trait("Kind", "Long")]
    [InlineData("xfs")]
    [InlineData("btrfs")]
    [InlineData("ext4")]
    public Task EachProcessIsKilledInEachStep(string kind) => SnapshotCluster.RunAsync(kind, async db =>
    {
        _ = await db.ChangeAndTakeAsync("one");
        foreach (TestNode victim in db.Nodes)
        {
            await KillWhileTakingAsync(db, victim);
            await KillWhileCopyingAsync(db, victim);
        }

        db.Present = await db.Alpha.FillAsync("db", SnapshotCluster.Mebibytes, seed: 1);
        _ = await db.ChangeAndTakeAsync("other");
        await db.Alpha.DoAsync("volume", "detach", "db");
        foreach (TestNode victim in db.Nodes)
        {
            await KillWhileRestoringAsync(db, victim, victim == db.Nodes[1] ? "other" : "one");
        }

        await CloneAsync(db, "one", isInstant: kind != "ext4");
        await db.AllCopiesAreRightAsync();
    }, hasChecksums: kind == "btrfs");

    private static async Task CloneAsync(SnapshotCluster db, string name, bool isInstant)
    {
        TestNode alpha = db.Alpha;
        Outcome made = await alpha.DoAsync(
            "volume", "create", "clone", "--from", $"db@{name}", "--checksums");
        Assert.Equal(isInstant, !made.Error.Contains("the cluster copies", StringComparison.Ordinal));
        await alpha.DoAsync("volume", "attach", "clone", "--nbd", "--wait");
        byte[] expected = [.. db.Taken[name]];
        (await alpha.FillAsync("clone", 1, seed: 8)).CopyTo(expected, 0);
        Assert.Contains("found no", (await alpha.DoAsync("volume", "scrub", "clone")).Output);
        AreSame(expected, await alpha.BytesAsync("clone"));
        AreSame(db.Taken[name], await alpha.BytesAsync($"db@{name}"));
    }

    // The victim dies when any node begins to save, and when any writes a record. Then it dies in a deletion.
    private static async Task KillWhileTakingAsync(SnapshotCluster db, TestNode victim)
    {
        foreach (string extension in (string[])["img", "json"])
        {
            await TestCluster.UntilInSyncAsync(db.Alpha, "db");
            await db.ChangeAsync();
            string name = $"{victim.Name}-{extension}";
            Task taking = Task.CompletedTask;
            await KillAtFileAsync(
                db.Nodes, extension, victim, () => taking = db.Nodes[1].TakeAsync(Of("db", name)));
            Exception? failure = await Record.ExceptionAsync(() => taking);
            Assert.True(
                failure is null || victim == db.Nodes[1], $"a replica's death fails no snapshot: {failure}");
            await victim.StartAsync();

            // What a dead coordinator has left is adopted or given up, after its lease.
            await Wait.UntilAsync(
                async () => (await db.Alpha.NamesAsync()).Length is var count &&
                    db.Nodes.All(node => node.SnapshotCount() == count),
                () => "the nodes do not agree");
            if ((await db.Alpha.NamesAsync()).Contains($"db@{name}", StringComparer.Ordinal) ||
                failure is null)
            {
                db.Taken[name] = [.. db.Present];
                await db.AllCopiesAreRightAsync();
                Task<Outcome> deleting = null!;
                await KillAtFileAsync(db.Nodes, "json", victim, () => deleting =
                    db.Nodes[1].AskAsync("snapshot", "delete", $"db@{name}", "--yes"));
                _ = await deleting;
                await victim.StartAsync();
                _ = db.Taken.Remove(name);
            }

            await db.AllCopiesAreRightAsync();
        }
    }

    // Gamma has missed a snapshot, and the victim dies when it begins to copy.
    private static async Task KillWhileCopyingAsync(SnapshotCluster db, TestNode victim)
    {
        TestNode gamma = db.Nodes[2];
        await TestCluster.UntilInSyncAsync(db.Alpha, "db");
        await gamma.KillAsync();
        _ = await db.ChangeAndTakeAsync($"missed-{victim.Name}");
        await KillAtFileAsync([gamma], "img", victim, gamma.Launch);
        await victim.StartAsync();
        await db.AllCopiesAreRightAsync();
    }

    // The victim dies during a rollback and a clone.
    private static async Task KillWhileRestoringAsync(SnapshotCluster db, TestNode victim, string name)
    {
        TestNode asked = db.Nodes.First(node => node != victim);
        using AdminClient client = asked.Client();
        await TestCluster.UntilVotersAsync(asked, 3);
        await TestCluster.UntilAsync(
            asked, status => status.TryGetProperty("leader", out _), "there is a leader");
        _ = await client.CallAsync(SnapshotApi.RollBack, new([$"db@{name}"]) { SkipsUndo = true }, default);
        _ = await client.CallAsync(
            VolumeApi.CreateVolume,
            new() { Name = victim.Name, SizeBytes = db.Present.Length, From = $"db@{name}" }, default);
        while (await client.CallAsync(VolumeApi.Volume.For("db"), default) is
            { Restore: not null, FilledBytes: null })
        {
            // The first write is awaited without a pause, because the whole rollback takes a moment.
        }

        await victim.KillAsync();
        if ((await client.CallAsync(VolumeApi.Volume.For("db"), default)).Restore is not null)
        {
            Outcome read = await asked.AskAsync("snapshot", "create", "db", "--name", "half");
            Assert.True(read.Code != 0 || (await asked.BytesAsync("db@half")).SequenceEqual(db.Taken[name]));
            if (read.Code == 0)
            {
                await asked.DoAsync("snapshot", "delete", "db@half", "--yes");
            }
        }

        await victim.StartAsync();
        foreach (string volume in (string[])["db", victim.Name])
        {
            await TestCluster.UntilVolumeAsync(
                asked, volume,
                view => !view.TryGetProperty("restore", out _) && !view.TryGetProperty("attachment", out _),
                "its restore has ended");
            AreSame(db.Taken[name], await asked.BytesAsync(volume));
        }
    }

    private static async Task KillAtFileAsync(
        IEnumerable<TestNode> watched, string extension, TestNode victim, Action begin)
    {
        var seen = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        FileSystemWatcher[] watchers = [.. watched.Select(node => new FileSystemWatcher(
            Directory.GetDirectories(node.FolderOf(null), "*.snap").Single(), $"*.{extension}"))];
        foreach (FileSystemWatcher watcher in watchers)
        {
            watcher.Created += (_, _) => Kill();
            watcher.Renamed += (_, _) => Kill();
            watcher.Deleted += (_, _) => Kill();
            watcher.EnableRaisingEvents = true;
        }

        begin();
        await seen.Task.WaitAsync(Wait.Limit);
        Array.ForEach(watchers, watcher => watcher.Dispose());
        _ = await victim.EndedAsync();

        void Kill()
        {
            if (seen.TrySetResult())
            {
                Signals.Send(victim.ProcessId, Signals.Kill);
            }
        }
    }

    [Fact]
    public Task ARollbackWaitsForItsQuorumButNotForItsSource() => SnapshotCluster.RunAsync("ext4", async db =>
    {
        (TestNode alpha, TestNode gamma) = (db.Alpha, db.Nodes[2]);
        _ = await alpha.TakeAsync(Of("db", "single") with { Copies = 1, Node = "gamma" });
        _ = await db.ChangeAndTakeAsync("first");
        _ = await db.ChangeAndTakeAsync("second");
        await db.ChangeAsync();
        await alpha.DoAsync("volume", "set", "db", "--quorum", "3", "--wait");
        await alpha.DoAsync("volume", "detach", "db");
        await gamma.KillAsync();
        await TestCluster.UntilAsync(
            alpha, status => status.Member("leader")?.GetString() is "alpha" or "beta", "is led");
        string[] rollback = ["snapshot", "rollback", "--yes", "--no-undo"];
        (await alpha.AskAsync([.. rollback, "db@single"])).Refused(8, "on no node that answers");
        Task<Outcome> replaced = alpha.AskAsync([.. rollback, "db@first"]);
        _ = await alpha.TellsAsync("db", "restoring");
        (await alpha.AskAsync("snapshot", "delete", "db@first", "--yes")).Refused(6, "wait for that job");
        await alpha.DoAsync([.. rollback, "db@second", "--no-wait"]);
        (await replaced).Refused(6, "db@second has taken this one's place");
        await gamma.StartAsync();
        await Wait.UntilAsync(
            async () => (await alpha.AskAsync("volume", "attach", "db", "--nbd")).Code == 0,
            () => "the rollback does not end");
        AreSame(db.Taken["second"], await alpha.BytesAsync("db"));

        // The last block of this clone is only in part that of its source.
        await alpha.ServeAsync(
            new VolumeRequest { Name = "odd", SizeBytes = Mebibyte + 512, BlockBytes = 512 });
        using NbdClient client = await NbdClient.ConnectAsync(alpha.SocketOf("odd"), "odd", default);
        Assert.Equal(0u, await client.WriteAsync(Mebibyte, db.Present.AsMemory(Mebibyte, 512), isFua: true));
        _ = await alpha.TakeAsync(Of("odd", "end"));
        await alpha.DoAsync("volume", "create", "even", "--from", "odd@end", "--block-size", "4096");
        AreSame([.. await alpha.BytesAsync("odd"), .. new byte[4096 - 512]], await alpha.BytesAsync("even"));
    });
}
