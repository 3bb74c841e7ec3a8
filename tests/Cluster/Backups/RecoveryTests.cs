using System.Diagnostics;
using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Services;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>Groups are backed up at one moment, and a new cluster gets everything back.</summary>
public sealed class RecoveryTests
{
    private static readonly string[] s_group = ["db", "log"];

    [Fact]
    public async Task ANewClusterGetsAGroupOfOneMomentWithItsSchedules()
    {
        await using TestCluster old = await TestCluster.StartAsync(nodes: 1);
        await using TestCluster fresh = await TestCluster.StartAsync(nodes: 1);
        await old.GuardAsync(() => fresh.GuardAsync(async () =>
        {
            string files = Path.GetDirectoryName(old.Alpha.Log)!;
            string naming = $"--naming-key-file {files}/naming";
            await old.Alpha.DoAsync($"backup init {files}/first --key-file {files}/key {naming}".Split(' '));
            byte[] web = await BackUpUnderLoadAsync(old.Alpha, $"{files}/first", "db,log", naming);
            (await old.Alpha.TypeAsync("backup schedule clear --name app")).Done();
            Directory.Move($"{files}/first", $"{files}/moved");
            File.Delete($"{files}/naming");

            TestNode node = fresh.Alpha;
            string recover = $"backup recover {files}/moved --key-file {files}/key";
            Assert.Contains("--take-over", (await node.TypeAsync(recover)).Refused(2, "--yes").Output);
            (await node.TypeAsync("volume create web --size 4M --replicas 1")).Done();
            (await node.TypeAsync($"{recover} --yes")).Refused(6, "--except web");
            (await node.TypeAsync("volume delete web --yes --wait")).Done();
            Assert.Equal("volume web done, snapshot-schedule web done",
                await StepsAsync(node, $"{recover} -l tier=gold"));
            Assert.Equal(
                "volume db done, volume log done, volume web done, snapshot-schedule web done, " +
                "backup-schedule app held",
                await StepsAsync(node, recover));
            AreSame(web, await node.BytesAsync("web"));
            Assert.InRange(await CounterOfAsync(node, "db") - await CounterOfAsync(node, "log"), 0, 1);
            Assert.DoesNotContain("app", (await node.DoAsync("backup", "schedule", "list")).Output);

            Assert.EndsWith("backup-schedule app done", await StepsAsync(node, $"{recover} --take-over"));
            await node.UntilLoggedAsync($"the scheduled backup of volume log to {files}/moved is done");
            Assert.False((await node.TypeAsync($"{recover} --take-over --json")).Done().Changed());
            Assert.Equal(3, Directory.GetDirectories($"{files}/moved/backups").Length);
            Assert.Equal(2, Directory.GetFiles($"{files}/moved/backups/db").Length);
        }));
    }

    [Fact]
    public async Task AScheduleForAllTakesOneMomentThatARecoveryCanGoBackTo()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            string root = $"{Path.GetDirectoryName(node.Log)}/backups";
            await node.DoAsync("backup", "init", root);
            byte[] web = await BackUpUnderLoadAsync(node, root, "--all", key: "--json");
            string moment = Path.GetFileName(Assert.Single(Directory.GetFiles($"{root}/backups/db")));
            Assert.True(File.Exists($"{root}/backups/log/{moment}"));

            await node.FillAsync("web", 8, seed: 2);
            string later = (await node.DoAsync("backup", "run", root, "web", "--local", "--json"))
                .Json.GetProperty("backup").GetString()!;
            Assert.Contains(
                "schedule app are not of one moment",
                (await node.TypeAsync($"backup recover {root} --suffix old --plan")).Done().Output);
            (await node.TypeAsync("backup schedule clear --name app")).Done();
            await StepsAsync(node, $"backup recover {root} --suffix old --before {later.Split('/')[1]}");
            AreSame(web, await node.BytesAsync("web-old"));
            long lead = await CounterOfAsync(node, "db-old") - await CounterOfAsync(node, "log-old");
            Assert.InRange(lead, 0, 1);

            // A restore that meets damage tells the cluster.
            Array.ForEach(Directory.GetFiles($"{root}/packs", "*", SearchOption.AllDirectories), File.Delete);
            (await node.TypeAsync($"volume create new --from-backup {root}:log")).Refused(7);
            Assert.Contains($"backup log/{moment} is damaged", (await node.TypeAsync("status")).Output);
        });
    }

    [Fact]
    public Task AServiceIsBackedUpAndStartedAgainOnlyForATakeover() =>
        ServiceCluster.RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        string repository = $"{Path.GetDirectoryName(alpha.Log)}/backups";
        string recover = $"backup recover {repository}";
        await cluster.CreateAsync(alpha);
        await alpha.DoAsync("backup", "init", repository);
        await alpha.DoAsync("backup", "run", repository, "--service", "web");
        Assert.Equal(
            "volume data-copy done, volume wal-copy done",
            await StepsAsync(alpha, $"{recover} wal --suffix copy"));
        await alpha.DoAsync("backup", "run", repository, "data");
        (await alpha.TypeAsync($"{recover} --plan")).Refused(2, "but its group needs");
        string grouped = Path.GetFileName(Assert.Single(Directory.GetFiles($"{repository}/backups/wal")));
        await alpha.DoAsync("backup", "run", repository, "wal");
        Assert.Contains(
            $"first restore wal/{grouped}",
            (await alpha.TypeAsync($"{recover} --plan --suffix torn")).Done().Output);

        await alpha.DoAsync("service", "delete", "web", "--yes");
        await alpha.DoAsync("volume", "delete", "data", "--yes", "--wait");
        await alpha.DoAsync("volume", "delete", "wal", "--yes", "--wait");
        (await alpha.TypeAsync($"{recover} --plan --take-over")).Refused(1, "are not of one moment");
        Assert.EndsWith("service web held", await StepsAsync(alpha, $"{recover} wal/{grouped}"));
        Assert.Empty(await cluster.HoldersAsync());
        Assert.EndsWith("service web done", await StepsAsync(alpha, $"{recover} --take-over"));
        await alpha.UntilPrintedAsync("service list", "running");
        _ = Assert.Single(await cluster.HoldersAsync());
    });

    [Fact]
    [Trait("Kind", "Long")]
    public async Task PostgreSqlOnTwoVolumesStartsInANewClusterFromABackupUnderLoad()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster old = await TestCluster.StartAsync(), fresh = await TestCluster.StartAsync();
        await old.GuardAsync(() => fresh.GuardAsync(async () =>
        {
            string repository = $"{Path.GetDirectoryName(old.Alpha.Log)}/backups";
            await Task.WhenAll(
                s_group.Select(name => old.Alpha.DoAsync("volume", "create", name, "--size", "512M")));
            await old.Alpha.DoAsync("backup", "init", repository);
            using (Process load = (await DatabaseAsync(old.Alpha, "load")).Start())
            {
                for (int round = 0; round < 3; round++)
                {
                    await load.StandardInput.WriteLineAsync();
                    Assert.Equal("committed", await load.StandardOutput.ReadLineAsync());
                    await old.Beta.DoAsync("backup", "run", repository, "db,log");
                }

                load.StandardInput.Close();
                await load.WaitForExitAsync();
            }

            await fresh.Alpha.DoAsync("backup", "recover", repository, "--yes");
            Outcome check = await (await DatabaseAsync(fresh.Alpha, "count")).RunAsync();
            Assert.InRange(long.Parse(check.Done().Output), 600, long.MaxValue);
        }));
    }

    /// <summary>Attaches db and log, and returns how to run PostgreSQL on them.</summary>
    internal static async Task<TestProcess> DatabaseAsync(TestNode node, string mode)
    {
        await Task.WhenAll(s_group.Select(name => node.DoAsync("volume", "attach", name, "--nbd", "--wait")));
        return new TestProcess(
            $"{Checkout.Root}/tests/Cluster/Backups/two-volumes.sh", mode, node.SocketOf("db"),
            node.SocketOf("log"))
        {
            SharesError = mode == "load",
        };
    }

    // A counter goes to db and then to log, while their schedule makes its first backup. Returns web's bytes.
    private static async Task<byte[]> BackUpUnderLoadAsync(
        TestNode node, string repository, string scope, string key)
    {
        foreach (string name in (string[])[.. s_group, "web"])
        {
            await node.ServeAsync(new() { Name = name, SizeBytes = 8 * Mebibyte, Replicas = 1 });
        }

        byte[] web = await node.FillAsync("web", 8, seed: 1);
        await node.DoAsync("volume", "label", "web", "tier=gold");
        await node.DoAsync("snapshot", "schedule", "set", "web", "--daily", "2");
        (await node.TypeAsync($"backup run {repository} web --local {key}")).Done();
        using NbdClient db = await NbdClient.ConnectAsync(node.SocketOf("db"), "db", default);
        using NbdClient log = await NbdClient.ConnectAsync(node.SocketOf("log"), "log", default);
        async Task ScheduleAsync()
        {
            (await node.TypeAsync($"backup schedule set {repository} {scope} {key} --name app " +
                "--every year --keep-last 1")).Done();
            await node.UntilLoggedAsync("the scheduled backup of volume log");
        }

        byte[] block = new byte[4096];
        Task scheduling = ScheduleAsync();
        for (long counter = 1; !scheduling.IsCompleted; counter++)
        {
            _ = BitConverter.TryWriteBytes(block, counter);
            Assert.Equal((0u, 0u),
                (await db.WriteAsync(0, block, isFua: true), await log.WriteAsync(0, block, isFua: true)));
        }

        await scheduling;
        return web;
    }

    private static async Task<long> CounterOfAsync(TestNode node, string volume) =>
        BitConverter.ToInt64(await node.BytesAsync(volume)) is > 0 and long counter ? counter
            : throw new InvalidOperationException($"volume {volume} has no counter");

    private static async Task<string> StepsAsync(TestNode node, string line)
    {
        JsonElement steps = (await node.TypeAsync($"{line} --yes --json")).Done().Json.GetProperty("steps");
        return string.Join(", ", steps.EnumerateArray().Select(
            step => $"{step.GetProperty("kind")} {step.GetProperty("name")} {step.GetProperty("state")}"));
    }
}
