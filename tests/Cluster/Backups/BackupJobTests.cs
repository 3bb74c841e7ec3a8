using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>An operator sees and steers what the schedules do.</summary>
public sealed class BackupJobTests
{
    private const int Failure = 1, Usage = 2, Missing = 5;

    [Fact]
    public async Task ASlowBackupIsWatchedFromAnotherNodeCancelledAndRunAgain()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode node, TestNode other) = (cluster.Alpha, cluster.Beta);
            string root = $"{Path.GetDirectoryName(node.Log)}/backups";
            string set = $"backup schedule set {root} db --every year --time-zone Asia/Kolkata";
            await node.DoAsync("backup", "init", root);
            await node.ServeAsync(new() { Name = "db", SizeBytes = 96 * Mebibyte });
            byte[] bytes = await node.FillAsync("db", 96, seed: 1);
            (await other.TypeAsync("backup schedule run db")).Refused(Missing, "no backup schedule");
            (await node.TypeAsync($"{set}x")).Refused(Usage, "knows no time zone");

            // The second pack has to wait four minutes.
            Assert.Contains(
                "Asia/Kolkata", (await node.TypeAsync($"{set} --limit-bandwidth 64K")).Done().Output);
            JsonElement job = default;
            await Wait.UntilAsync(
                async () => (await other.StatusAsync()).GetProperty("jobs").EnumerateArray().Any(
                    one => (job = one).Member("progress")?.GetDouble() > 0),
                () => "no job shows progress");
            Assert.Equal("backing up db", job.GetProperty("step").GetString());
            (await other.TypeAsync($"job cancel {job.GetProperty("id")}")).Done();
            await node.UntilLoggedAsync("was cancelled");
            Assert.Empty(Directory.GetFiles($"{root}/locks"));

            (await node.TypeAsync(set)).Done();
            await node.UntilLoggedAsync("has succeeded again");
            Assert.Contains("backed up db", (await other.TypeAsync("backup schedule run db")).Done().Output);
            Assert.Equal(2, Directory.GetFiles($"{root}/backups/db").Length);
            await new OneNodeRepository(node, root).HoldsAsync("db", bytes);

            // The disk is gone, and then another one is there.
            Directory.Move(root, $"{root}.away");
            (await other.TypeAsync("backup schedule run db")).Refused(Failure, "there is no repository");
            await node.DoAsync("backup", "init", root);
            (await other.TypeAsync("backup schedule run db")).Done();
            await node.UntilLoggedAsync($"backup-warning: {root} no longer has db/");
        });
    }

    [Fact]
    public async Task AnOlderBackupsDamageIsShownUntilItIsGone()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            async Task<bool> IsShownAsync() => (await node.AskAsync("volume", "explain", "db", "--json"))
                .Output.Contains("backup-damaged", StringComparison.Ordinal);
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node);
            (string older, _) = await repository.FillAndRunAsync(seed: 1);
            string pack = Directory.GetFiles($"{repository.Root}/packs", "*", SearchOption.AllDirectories)
                .MaxBy(path => new FileInfo(path).Length)!;
            _ = await repository.FillAndRunAsync(seed: 2);
            File.Delete(pack);
            Assert.False(await IsShownAsync());
            (await repository.AskAsync("list")).Done();
            _ = await repository.RunAsync();
            _ = await Findings.Explained.TellsAsync(node, "db", "backup-damaged");
            Assert.Contains("a stored backup is damaged", (await node.AskAsync("status")).Output);
            (await repository.AskAsync("prune", "--delete", older, "--yes")).Done();
            Assert.False(await IsShownAsync());
        });
    }

    [Fact]
    public async Task DamageWithoutANoteIsShownUntilAVerificationPasses()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            async Task<string> StatusAsync() => (await node.AskAsync("status")).Output;
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node);
            _ = await repository.FillAndRunAsync(seed: 1);
            string pack = Directory.GetFiles($"{repository.Root}/packs", "*", SearchOption.AllDirectories)
                .MaxBy(path => new FileInfo(path).Length)!;
            byte[] good = await File.ReadAllBytesAsync(pack);
            await File.WriteAllBytesAsync(pack, new byte[good.Length]);
            Assert.Equal(7, (await repository.AskAsync("verify")).Code);
            await File.WriteAllBytesAsync(pack, good);
            (await repository.AskAsync("verify")).Done();
            Assert.DoesNotContain("damaged", await StatusAsync());

            // As if it had been verified through a read-only mount.
            await File.WriteAllBytesAsync(pack, new byte[good.Length]);
            Assert.Equal(7, (await repository.AskAsync("verify")).Code);
            Directory.Delete($"{repository.Root}/damaged", recursive: true);
            _ = await repository.RunAsync();
            Assert.Contains("a stored backup is damaged", await StatusAsync());

            // The repository is given up.
            await node.DoAsync("backup", "init", $"{repository.Root}.new");
            _ = await new OneNodeRepository(node, $"{repository.Root}.new").RunAsync();
            Assert.DoesNotContain("damaged", await StatusAsync());
        });
    }

    [Fact]
    public async Task AFileHoldsSchedulesWhoseSnapshotsAreOfOneMoment()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            string root = $"{Path.GetDirectoryName(node.Log)}/backups", file = $"{root}.yaml";
            await File.WriteAllTextAsync(file, $$"""
                volumes:
                  - {name: db, size: 4M, replicas: 1, labels: {app: pg} }
                  - {name: log, size: 4M, replicas: 1, labels: {app: pg} }
                snapshot-schedules:
                  - {name: pg, selector: app=pg, yearly: 2}
                backup-schedules:
                  - {volumes: db, repository: {{root}}/, at: "3:00", every: year, keep-last: 2}
                """);
            (await node.TypeAsync($"apply {file} --yes")).Refused(Missing, "there is no repository");
            Assert.Null(await node.VolumeAsync("db"));
            await node.DoAsync("backup", "init", root);
            (await node.TypeAsync($"apply {file} --yes")).Done();
            await node.UntilLoggedAsync("the scheduled backup of volume db");
            await node.UntilPrintedAsync("snapshot list", "log");
            JsonElement[] taken =
                [.. (await node.GetAsync("snapshots")).GetProperty("snapshots").EnumerateArray()];
            Assert.Equal([2, 2], taken.Select(one => one.GetProperty("group").GetArrayLength()));

            string exported = (await node.TypeAsync("volume list --export")).Done().Output;
            await File.WriteAllTextAsync(file, exported);
            Assert.Contains("nothing differs", (await node.TypeAsync($"apply {file}")).Done().Output);
            (await node.TypeAsync("backup schedule run db")).Done();
            await File.WriteAllTextAsync(
                file, exported.Replace("keep-last: 2", "keep-last: 1").Replace("yearly: 2", "state: absent"));
            Outcome asked = await node.TypeAsync($"apply {file}");
            Assert.Contains("will delete 1 backup: db/", asked.Output + asked.Error);
            (await node.TypeAsync($"apply {file} --yes")).Done();
            Assert.Contains("no named", (await node.TypeAsync("snapshot schedule list")).Output);
        });
    }
}
