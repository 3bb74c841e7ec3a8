using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Backups;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>A command deletes nothing that it has not shown, and does not guess what was meant.</summary>
public sealed class ConsentTests
{
    private const int Usage = 2;

    [Theory]
    [InlineData("db", "db")]
    [InlineData("--name gold -l tier", "--name gold")]
    public async Task ALowerCountOfSnapshotsNeedsConsent(string schedule, string name)
    {
        // The daemon starts at noon, so that no day ends during the test.
        DateTimeOffset noon = new DateTimeOffset(DateTime.UtcNow.Date, TimeSpan.Zero).AddHours(12);
        void SetDay(TestNode node, int day) => node.SetClock(noon.AddDays(day) - DateTimeOffset.UtcNow);
        await using TestCluster cluster = await TestCluster.StartAsync(1, set: node => SetDay(node, 1));
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            Task<Outcome> SetAsync(string words) =>
                node.TypeAsync($"snapshot schedule set {schedule} {words}");
            Task UntilKeptAsync(int count) => TestCluster.UntilVolumeAsync(
                node, "db", one => one.Member("snapshots")?.GetProperty("count").GetInt32() == count,
                $"has {count} snapshots");
            await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = Mebibyte });
            await node.DoAsync("volume", "label", "db", "tier=gold");
            byte[] first = await node.FillAsync("db", 1, seed: 1);
            (await SetAsync("--daily 7")).Done();
            await UntilKeptAsync(1);
            byte[] second = await node.FillAsync("db", 1, seed: 2);
            await node.TerminateAsync();
            SetDay(node, 2);
            await node.StartAsync();
            await UntilKeptAsync(2);
            string[] names = await node.NamesAsync();

            (await SetAsync("--daily 2")).Done();
            (await SetAsync("--daily 1")).Refused(Usage, $"delete 1 snapshot: {names[0]}", "--yes");
            (await node.TypeAsync($"snapshot schedule clear {name}")).Done();
            (await SetAsync("--daily 1")).Refused(Usage, $"delete 1 snapshot: {names[0]}", "--yes");
            if (name != "db")
            {
                (await node.TypeAsync("volume label db tier-")).Done();
                (await SetAsync("--daily 1")).Done();
                (await node.TypeAsync("volume label db tier=gold")).Refused(Usage, names[0], "--yes");
                (await node.TypeAsync($"snapshot schedule clear {name}")).Done();
                (await node.TypeAsync("volume label db tier=gold")).Done();
            }

            AreSame(first, await node.BytesAsync(names[0]));

            (await SetAsync("--daily 1 --yes")).Done();
            await UntilKeptAsync(1);
            AreSame(second, await node.BytesAsync(names[1]));
        });
    }

    [Fact]
    public async Task ALowerCountOfBackupsNeedsConsent()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(cluster.Alpha);
            _ = await repository.FillAndRunAsync(seed: 1);
            (string oldest, byte[] bytes) = await repository.FillAndScheduleAsync(seed: 2, "--keep-last 7");
            (string newer, _) = await repository.FillAndScheduleAsync(seed: 3, "--keep-last 7");
            string set = $"backup schedule set {repository.Root} db --every year --keep-last";

            // The schedule's first backup takes one of the two places.
            (await cluster.Alpha.TypeAsync($"{set} 2")).Refused(Usage, $"1 backup: {oldest}", "--yes");
            await repository.HoldsAsync(oldest, bytes);
            (await cluster.Alpha.TypeAsync($"{set} 3")).Done();
            (await cluster.Alpha.TypeAsync($"{set} 1")).Refused(Usage, oldest, newer, "--yes");
        });
    }

    [Fact]
    public async Task ALabelWhoseScheduleWouldPruneNeedsConsent()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node);
            (string old, byte[] bytes) = await repository.FillAndScheduleAsync(1, "--keep-last 7", "gold");
            (await node.TypeAsync($"backup schedule set {repository.Root} --name gold -l tier --keep-last 1"))
                .Done();
            (await node.TypeAsync("volume label db tier=gold")).Refused(Usage, $"1 backup: {old}", "--yes");
            Directory.Move(repository.Root, $"{repository.Root}.away");
            (await node.TypeAsync("volume label db tier=gold")).Refused(Usage, "may delete backups", "--yes");
            (await node.TypeAsync("volume label db owner=shop")).Done();
            Directory.Move($"{repository.Root}.away", repository.Root);
            await repository.HoldsAsync(old, bytes);
        });
    }

    [Fact]
    public Task ALowerCountOfRecoveryPointsNeedsConsent() => SmallSites.RunAsync(async (a, b) =>
    {
        byte[] first = await a.CreateFullAsync("db", 1, seed: 1);
        (await b.FollowAsync(a, "db", "--wait")).Done();
        _ = await a.RewriteAsync("db", 1, seed: 2);
        await b.DoAsync("standby", "set", "db", "--every", "1s");
        await Wait.UntilAsync(async () => (await b.NamesAsync()).Length > 1, () => "no points arrive");
        string oldest = (await b.NamesAsync())[0];

        const string Lower = "standby set db --keep 1 --keep-hourly 0";
        string point = oldest.Split('@')[1];
        (await b.TypeAsync(Lower)).Refused(Usage, point, "--yes");
        const string File = "volumes: [{name: db, standby: {keep: 1, keep-hourly: 0}}]";
        Assert.Contains(point, (await b.TypeAsync("apply - --dry-run", File)).Done().Text);
        AreSame(first, await b.BytesAsync(oldest));
        (await b.TypeAsync($"{Lower} --yes")).Done();
        await Wait.UntilAsync(async () => !(await b.NamesAsync()).Contains(oldest), () => "the point stays");
    });

    [Fact]
    public async Task FewerReplicasAndADeletionShowWhatGoes()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = Mebibyte });
            byte[] bytes = await node.FillAsync("db", 1, seed: 1);
            (await node.TypeAsync("volume set db --replicas 1"))
                .Refused(Usage, "2 of the replicas", "beta", "a single copy", "--yes");
            Assert.Null((await node.VolumeAsync("db"))!.Value.Member("wantedReplicas"));
            (await node.TypeAsync("volume set db --replicas 2 --yes --wait")).Done();
            (await node.TypeAsync("volume set db --replicas 2")).Done();

            _ = await node.TakeAsync(Of("db", "monday"));
            await node.DoAsync("volume", "detach", "db");
            const string Lost = "the manual snapshot db@monday";
            (await node.TypeAsync("volume delete db")).Refused(Usage, Lost, "--yes");
            Outcome plan = await node.TypeAsync("apply - --dry-run", "volumes: [{name: db, state: absent}]");
            Assert.Contains(Lost, plan.Done().Text);
            AreSame(bytes, await node.BytesAsync("db@monday"));
            Assert.Contains(Lost, (await node.DoAsync("volume", "delete", "db", "--yes")).Output);
        });
    }

    [Fact]
    public async Task AValueWithTwoReadingsIsRefused()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            byte[] disk = new byte[2 * Mebibyte];
            new Random(1).NextBytes(disk);
            await File.WriteAllBytesAsync($"{node.Run}/plain.qcow2", disk);
            new byte[] { (byte)'Q', (byte)'F', (byte)'I', 0xFB, 0, 0, 0, 3 }.CopyTo(disk, 0);
            await File.WriteAllBytesAsync($"{node.Run}/disk.raw", disk);
            await File.WriteAllBytesAsync($"{node.Run}/disk.img", disk);

            string create = $"volume create db --from-image {node.Run}";
            foreach (string name in (string[])["disk.raw", "disk.img"])
            {
                (await node.TypeAsync($"{create}/{name}"))
                    .Refused((int)ExitCode.BadImage, "--format qcow2", "--format raw");
            }

            (await node.TypeAsync($"{create}/plain.qcow2"))
                .Refused((int)ExitCode.BadImage, "named like a qcow2 image", "--format raw");
            (await node.TypeAsync($"{create}/disk.raw --format raw")).Done();
            await node.DoAsync("snapshot", "create", "db", "--name", "copy");
            AreSame(disk, await node.BytesAsync("db@copy"));

            (await node.TypeAsync("volume set db --scrub 6M")).Refused(Usage, "minutes or months");
            (await node.TypeAsync("volume set db --limit-bandwidth 100Mb/s")).Refused(Usage, "bits or bytes");
            await node.TerminateAsync();
            node.Settings["orphans"] = "6M";
            await node.RefusesToStartAsync(Usage, "minutes or months");
        });
    }
}
