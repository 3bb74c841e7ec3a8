using System.Text.Json;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Schedules of snapshots and backups in real daemons.</summary>
public sealed class ScheduleTests
{
    private const int Usage = 2;
    private const int NotFound = 5;

    [Fact]
    public async Task ANightlyBackupWithAMonthlyTrialIsThreeCommands()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode beta = cluster.Beta;
            (string repo, string key, string naming) =
                ($"{beta.Run}/repo", $"{beta.Run}/key", $"{beta.Run}/name");
            byte[] written = [.. Enumerable.Range(0, 8192).Select(i => (byte)(i % 251))];
            await cluster.Alpha.ServeAsync("db");
            using (NbdClient client =
                await NbdClient.ConnectAsync(cluster.Alpha.SocketOf("db"), "db", default))
            {
                Assert.Equal(0u, await client.WriteAsync(0, written, isFua: false));
            }

            string check = WriteCheck(beta, $"head -c 8192 \"$1\" >{beta.Run}/seen");
            string set =
                $"backup schedule set {repo} db --at 2:30 --keep-last 1 --trial-restore --check {check}";
            (await beta.TypeAsync(set)).Refused(NotFound, "qublk backup init");

            await beta.DoAsync("backup", "init", repo, "--key-file", key, "--naming-key-file", naming);
            (await beta.TypeAsync($"{set} --naming-key-file {naming}")).Refused(Usage, "--key-file");
            set += $" --naming-key-file {naming} --key-file {key}";
            await ChangesOnceAsync(beta, set);
            VolumeView view = await UntilAsync(cluster.Gamma, one => one.LastTrialRestore is not null);
            string status = (await cluster.Gamma.TypeAsync("status")).Done().Output;

            Assert.Null(view.LastTrialRestore!.Problem);
            Assert.Equal(written, await File.ReadAllBytesAsync($"{beta.Run}/seen"));
            Assert.Matches(
                $"db +{view.LastBackup!.At:u} +{view.LastTrialRestore.At:u} +02:30 UTC on beta", status);
            await AFailureShowsUntilItIsMendedAsync(cluster, repo);
        });
    }

    [Fact]
    public async Task ScheduledWorkEndsWithTheDaemonAndRerunsAfterARestart()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            string waiting = $"{node.Run}/waiting";
            string check = WriteCheck(node,
                $"[ -e {node.Run}/pass ] && exit; echo $$ $PPID >{waiting}.new; " +
                $"mv {waiting}.new {waiting}; exec sleep 600");

            // Stands in for the daemon's protection, which not every host lets it have.
            await File.WriteAllTextAsync($"/proc/{node.ProcessId}/oom_score_adj", "100");
            await node.CreateAsync("db", "--replicas", "1");
            await node.DoAsync("backup", "init", $"{node.Run}/repo");
            (await node.TypeAsync($"backup schedule set {node.Run}/repo db --trial-restore --check {check}"))
                .Done();
            foreach (Func<Task> end in (Func<Task>[])[node.KillAsync, node.TerminateAsync])
            {
                await Wait.UntilAsync(() => Task.FromResult(File.Exists(waiting)), () => "no trial restore");
                string[] processes = (await File.ReadAllTextAsync(waiting)).Trim().Split(' ');
                File.Delete(waiting);
                Assert.All(
                    processes, one => Assert.Equal("0\n", File.ReadAllText($"/proc/{one}/oom_score_adj")));
                await end();
                await Wait.UntilAsync(() => Task.FromResult(!processes.Any(Runs)), () => "a child is left");
                if (end == node.TerminateAsync)
                {
                    await File.WriteAllTextAsync($"{node.Run}/pass", "");
                }

                await node.StartAsync();
            }

            VolumeView view = await UntilAsync(node, one => one.LastTrialRestore is not null);
            Assert.Equal((null, null), (view.LastTrialRestore!.Problem, view.LastBackupFailure));
            Assert.False(Directory.Exists(Path.Combine(node.Data, "trial-restore")));
        });
    }

    [Fact]
    public async Task AFailedTrialAndAnOldBackupAreExplained()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.CreateAsync("db", "--replicas", "1");
            await node.DoAsync("backup", "init", $"{node.Run}/repo");
            await node.DoAsync(
                "backup", "schedule", "set", $"{node.Run}/repo", "db", "--trial-restore", "--check",
                WriteCheck(node, "exit 1"));
            await node.TellsAsync("db", "trial-restore-failed");

            using var client = new AdminClient(Path.Combine(node.Run, "admin.sock"));
            string gone = $"{node.Run}/gone";
            await node.CreateAsync("old", "--replicas", "1");
            await client.CallAsync(
                SnapshotApi.RecordBackup.For("old"),
                new() { Repository = gone, At = DateTimeOffset.UtcNow.AddDays(-2) }, default);
            await client.CallAsync(
                SnapshotApi.ScheduleBackups.For("old"), new() { Repository = gone, At = "02:00" }, default);
            await node.TellsAsync("old", "backup-overdue");
        });
    }

    [Fact]
    public async Task TheNextLeaderTakesTheSnapshotsOfADetachedVolume()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode leader = await cluster.LeaderAsync();
            TestNode other = cluster.Nodes.First(node => node != leader);
            await other.CreateAsync("db");
            await other.CreateAsync("web");
            (await other.TypeAsync($"snapshot create db --name mine --node {other.Name}")).Done();
            (await other.TypeAsync("snapshot schedule set db")).Refused(Usage, "--hourly 24");
            await ChangesOnceAsync(other, "snapshot schedule set db --weekly 1");
            await UntilScheduledAsync(other, "db");

            await leader.KillAsync();
            await Wait.UntilAsync(
                async () => (await other.TypeAsync("snapshot schedule set web --daily 2")).Code == 0,
                () => "no new leader");
            await UntilScheduledAsync(other, "web");
            Assert.Contains("keeps 1 weekly", (await other.TypeAsync("snapshot schedule show db")).Output);
            await ChangesOnceAsync(other, "snapshot schedule clear db");
            Assert.Contains("db@mine", (await other.TypeAsync("snapshot list db")).Output);
        });
    }

    private static async Task AFailureShowsUntilItIsMendedAsync(TestCluster cluster, string repo)
    {
        TestNode beta = cluster.Beta;
        using var client = new AdminClient(Path.Combine(beta.Run, "admin.sock"));
        VolumeView before = await client.CallAsync(VolumeApi.Volume.For("db"), default);
        string line =
            (await cluster.Gamma.TypeAsync("backup schedule show db")).Output.Split("  qublk ")[1].Trim();

        // As if the disk of the repository were not mounted when the next run is due.
        Directory.Move(repo, $"{repo}.away");
        await ChangesOnceAsync(cluster.Gamma, "backup schedule clear db");
        await client.CallAsync(SnapshotApi.ScheduleBackups.For("db"), before.BackupSchedule!, default);
        await cluster.Gamma.TellsAsync("db", "backup-failed");
        Assert.Contains("no repository at", (await cluster.Gamma.TypeAsync("volume explain db")).Output);
        Assert.Contains("no repository at", (await cluster.Gamma.TypeAsync("status")).Output);

        Directory.Move($"{repo}.away", repo);
        (await beta.TypeAsync(line)).Done();
        await Wait.UntilAsync(
            () => Task.FromResult(beta.ReadLog().Contains("backup-resumed")), () => "it is not tried again");
        VolumeView after = await client.CallAsync(VolumeApi.Volume.For("db"), default);
        Assert.Equal((before.BackupSchedule, null), (after.BackupSchedule, after.LastBackupFailure));
        string kept = (await beta.DoAsync("backup", "list", repo)).Output;
        Assert.Contains(after.LastBackup!.Backup!, kept);
        Assert.DoesNotContain(before.LastBackup!.Backup!, kept);
    }

    private static async Task ChangesOnceAsync(TestNode node, string line)
    {
        Assert.True((await node.TypeAsync($"{line} --json")).Changed(), line);
        Assert.False((await node.TypeAsync($"{line} --json")).Changed(), line);
    }

    private static string WriteCheck(TestNode node, string body) =>
        ShellScript.Write(Path.Combine(node.Run, "check"), body);

    private static async Task<VolumeView> UntilAsync(TestNode node, Func<VolumeView, bool> isSo)
    {
        VolumeView? view = null;
        await Wait.UntilAsync(
            async () => (view = (await node.VolumeAsync("db"))?.Deserialize(AdminJson.Default.VolumeView)) is
                not null && isSo(view),
            () => $"volume db is {view}");
        return view!;
    }

    private static Task UntilScheduledAsync(TestNode node, string volume) => Wait.UntilAsync(
        async () => (await node.TypeAsync($"snapshot list {volume}")).Output.Contains(" scheduled"),
        () => $"volume {volume} gets no snapshot");

    // Nobody may be there to reap an orphan.
    private static bool Runs(string process)
    {
        try
        {
            return !File.ReadAllText($"/proc/{process}/stat").Contains(") Z ");
        }
        catch (IOException)
        {
            return false;
        }
    }
}
