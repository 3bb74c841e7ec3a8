using System.Diagnostics;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Services;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>Existing volumes get the contents of their backups, and their former ones again.</summary>
public sealed class InPlaceTests
{
    private const int Usage = 2, Missing = 5, Busy = 6;

    private static readonly string[] s_group = ["db", "log"];

    [Fact]
    public async Task AGroupGoesBackWithOnlyItsChangesAndCanBeUndone()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            string root = $"{Path.GetDirectoryName(node.Log)}/backups", recover = $"backup recover {root}";
            await node.DoAsync("backup", "init", root);
            await Task.WhenAll(s_group.Select(
                name => node.ServeAsync(new VolumeRequest { Name = name, SizeBytes = 32 * Mebibyte })));
            (byte[] db, byte[] log) = (await node.FillAsync("db", 32, 1), await node.FillAsync("log", 32, 2));
            await node.DoAsync("backup", "run", root, "db,log");

            _ = await node.FillAsync("db", 1, seed: 3);
            await node.DoAsync("volume", "resize", "log", "34M");
            byte[] newerLog = await node.FillAsync("log", 34, seed: 4), newerDb = await node.BytesAsync("db");
            string refusal =
                (await node.TypeAsync($"{recover} db --in-place --yes")).Refused(Busy, "is attached").Error;
            await node.TypeAdviceAsync(refusal, "volume detach");
            await node.DoAsync("volume", "detach", "log");
            (await node.TypeAsync($"{recover} db --in-place")).Refused(Usage, "--yes");
            Outcome done = (await cluster.Beta.TypeAsync($"{recover} db --in-place --yes")).Done();
            AreSame(db, await node.BytesAsync("db"));
            AreSame([.. log, .. new byte[2 * Mebibyte]], await node.BytesAsync("log"));
            Assert.InRange(
                (await node.DoAsync("backup", "run", root, "db", "--json"))
                    .Json.GetProperty("readBytes").GetInt64(),
                1, 2 * Mebibyte);

            // The newest backup of db is now one that log lacks.
            refusal = (await node.TypeAsync($"{recover} db log --in-place --plan"))
                .Refused(Usage, "not of one moment").Error;
            string before = refusal.Split("add ")[1].Split(" for ")[0];
            (await node.TypeAsync($"{recover} db log --in-place --plan {before}")).Done();

            await node.TypeAdviceAsync(done.Output, "snapshot rollback");
            AreSame(newerDb, await node.BytesAsync("db"));
            AreSame(newerLog, await node.BytesAsync("log"));
        });
    }

    [Fact]
    public async Task AnInterruptedRestoreLeavesNoUsableHalfAndIsRepeated()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node);
            (string older, byte[] bytes) = await repository.FillAndRunAsync(seed: 1);
            string[] sound = Directory.GetFiles($"{repository.Root}/packs", "*", SearchOption.AllDirectories);
            (string newer, _) = await repository.FillAndRunAsync(seed: 2);
            byte[] present = await node.FillAsync("db", 8, seed: 3);
            await node.DoAsync("volume", "detach", "db");

            // A client writes something, and its daemon dies.
            using (AdminClient client = node.Client())
            {
                RefillView refill =
                    await client.CallAsync(RefillApi.BeginRefill, new([new("db", newer)]), default);
                await client.PutAsync(RefillApi.RefillBytes, "db", refill.Id, 0, new byte[4096], default);
                await node.KillAsync();
            }

            await node.StartAsync();
            (await node.AskAsync("volume", "attach", "db", "--nbd"))
                .Refused(Busy, $"only a part of backup {newer}");

            // The next attempt meets rot that nobody knew of.
            string pack = Directory.GetFiles($"{repository.Root}/packs", "*", SearchOption.AllDirectories)
                .Except(sound, StringComparer.Ordinal).MaxBy(path => new FileInfo(path).Length)!;
            byte[] stored = await File.ReadAllBytesAsync(pack);
            stored[6 * Mebibyte] ^= 1;
            await File.WriteAllBytesAsync(pack, stored);
            string[] recover = ["db", "--in-place", "--yes"];
            string advice = $"--before {newer.Split('/')[1]}";
            (await repository.AskAsync("recover", recover)).Refused(1, "is not whole", advice);
            (await repository.AskAsync("recover", recover)).Refused(7, advice);
            Outcome done = (await repository.AskAsync("recover", [.. recover, .. advice.Split(' ')])).Done();
            Assert.Contains(older, done.Output);
            AreSame(bytes, await node.BytesAsync("db"));

            _ = Assert.Single(await node.NamesAsync());
            await node.TypeAdviceAsync(done.Output, "snapshot rollback");
            AreSame(present, await node.BytesAsync("db"));
        });
    }

    [Fact]
    public async Task AnotherVolumesBackupIsTakenOnlyByItsFullNameAndIsNotUploadedAgain()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node);
            _ = await repository.FillAndRunAsync(seed: 1);
            _ = await node.FillAsync("db", 1, seed: 2);
            string backup = await repository.RunAsync();
            await node.DoAsync("volume", "detach", "db");
            byte[] bytes = await node.BytesAsync("db");
            await node.DoAsync("volume", "create", "copy", "--from-backup", $"{repository.Root}:db");
            await node.DoAsync("volume", "attach", "copy", "--nbd", "--wait");
            byte[] changed = [.. await node.FillAsync("copy", 2, seed: 3), .. bytes[(2 * Mebibyte)..]];
            Outcome first = (await repository.AskAsync("run", "copy", "--local", "--json")).Done();
            Assert.InRange(first.Json.GetProperty("storedBytes").GetInt64(), 2 * Mebibyte, 3 * Mebibyte);
            await repository.HoldsAsync("copy", changed);

            await node.DoAsync("volume", "rename", "db", "former");
            await node.DoAsync("volume", "create", "db", "--size", "8M", "--replicas", "1");
            (await repository.AskAsync("recover", "db", "--in-place", "--yes")).Refused(Missing, backup);
            (await repository.AskAsync("recover", backup, "--in-place", "--no-undo", "--yes")).Done();
            AreSame(bytes, await node.BytesAsync("db"));
            Assert.Empty(await node.NamesAsync());
        });
    }

    [Fact]
    public async Task AMemberOfTheGroupIsKnownByItsIdAndRotIsMended()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node);
            byte[] bytes = await node.FillAsync("db", 8, seed: 1);
            await node.DoAsync("volume", "detach", "db");
            await node.DoAsync("volume", "create", "log", "--size", "4M", "--replicas", "1");
            (await repository.AskAsync("run", "db,log")).Done();
            await node.DoAsync("volume", "rename", "log", "wal");
            string[] recover = ["db", "--in-place", "--no-undo", "--yes"];
            (await repository.AskAsync("recover", recover)).Refused(Usage, "qublk volume rename wal log");
            await node.DoAsync("volume", "create", "log", "--size", "4M", "--replicas", "1");
            (await repository.AskAsync("recover", recover)).Refused(Usage, "another volume", "--except log");

            string image = Directory.GetFiles(node.Data, "*.img", SearchOption.AllDirectories)
                .MaxBy(path => new FileInfo(path).Length)!;
            await ImageFile.RotAsync(image, 5 * Mebibyte);
            (await repository.AskAsync("recover", [.. recover, "--except", "log"])).Done();
            AreSame(bytes, await node.BytesAsync("db"));
        });
    }

    [Fact]
    public async Task ABackupThatDoesNotFitChangesNothing()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.DoAsync("volume", "create", "db", "--size", "4M", "--replicas", "1");
            using AdminClient client = node.Client();
            CommandException refusal = await Assert.ThrowsAsync<CommandException>(() => client.CallAsync(
                RefillApi.BeginRefill, new([new("db", "b") { DataBytes = 1L << 50 }]) { SkipsUndo = true },
                default));
            Assert.Contains("nothing was changed, because there is not enough space", refusal.Message);
            await node.DoAsync("volume", "attach", "db", "--nbd", "--wait");
        });
    }

    [Fact]
    public Task AServiceIsStoppedMeanwhile() => ServiceCluster.RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        string repository = $"{Path.GetDirectoryName(alpha.Log)}/backups";
        await cluster.CreateAsync(alpha);
        await alpha.DoAsync("backup", "init", repository);
        await alpha.DoAsync("backup", "run", repository, "--service", "web");
        Outcome done =
            await alpha.DoAsync("backup", "recover", repository, "wal", "--in-place", "--yes", "--json");
        Assert.Equal(
            ["web done", "data done", "wal done", "web done"],
            done.Json.GetProperty("steps").EnumerateArray()
                .Select(step => $"{step.GetProperty("name")} {step.GetProperty("state")}"),
            StringComparer.Ordinal);
        await alpha.UntilPrintedAsync("service list", "running");
        _ = Assert.Single(await cluster.HoldersAsync());
    });

    [Fact]
    [Trait("Kind", "Long")]
    public async Task PostgreSqlOnTwoLabelledVolumesIsPutBackFromASlowBackupUnderLoad()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            Task EachAsync(string verb, params string[] words) =>
                Task.WhenAll(s_group.Select(name => node.DoAsync(["volume", verb, name, .. words])));
            async Task<long> TransactionsAsync()
            {
                Outcome check = await (await RecoveryTests.DatabaseAsync(node, "count")).RunAsync();
                await EachAsync("detach");
                return long.Parse(check.Done().Output);
            }

            string repository = $"{Path.GetDirectoryName(node.Log)}/backups";
            await EachAsync("create", "--size", "512M", "--label", "app=pg");
            await node.DoAsync("backup", "init", repository);
            using (Process load = (await RecoveryTests.DatabaseAsync(node, "load")).Start())
            {
                async Task CommitAsync()
                {
                    await load.StandardInput.WriteLineAsync();
                    Assert.Equal("committed", await load.StandardOutput.ReadLineAsync());
                }

                await CommitAsync();
                (await node.TypeAsync($"backup schedule set {repository} --name pg -l app=pg " +
                    "--every year --limit-bandwidth 1M")).Done();
                await node.UntilLoggedAsync("the scheduled backup of volume log");
                await CommitAsync();
                load.StandardInput.Close();
                await load.WaitForExitAsync();
            }

            long newer = await TransactionsAsync();
            Outcome done =
                (await node.TypeAsync($"backup recover {repository} -l app=pg --in-place --yes")).Done();
            Assert.InRange(await TransactionsAsync(), 1, newer - 1);
            await node.TypeAdviceAsync(done.Output, "snapshot rollback");
            Assert.Equal(newer, await TransactionsAsync());
        });
    }
}
