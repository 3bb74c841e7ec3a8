using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Backups;
using Ublk.Tests.Cluster.Findings;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>A schedule deletes only what it has made, and tells if it keeps less than it should.</summary>
public sealed class ScheduleRetentionTests
{
    private readonly DateTimeOffset _today = new(DateTime.UtcNow.Date, TimeSpan.Zero);

    [Fact]
    public async Task SnapshotsOutlastTheRuleThatKeptThem()
    {
        (string Volume, string Begin, string End)[] cases =
        [
            ("cleared", "cleared --name gold", "snapshot schedule clear --name gold"),
            ("relabelled", "--name silver -l is=relabelled", "volume label relabelled is=other"),
            ("unselected", "--name tin -l is=unselected", "snapshot schedule set --name tin -l x --daily 7"),
            ("changed", "changed --hourly 1", "snapshot schedule set changed --hourly 1"),
        ];
        await using TestCluster cluster = await TestCluster.StartAsync(1, set: node => SetDay(node, 1));
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            byte[] first = [];
            foreach ((string volume, string begin, _) in cases)
            {
                first = await ServeAsync(node, volume, mebibytes: 1);
                (await node.TypeAsync($"volume label {volume} is={volume}")).Done();
                (await node.TypeAsync($"snapshot schedule set {begin} --daily 7")).Done();
                await UntilTakenAsync(node, volume, day: 1);
                _ = await node.FillAsync(volume, 1, seed: 2);
            }

            string[] history = await node.NamesAsync();
            foreach ((string volume, _, string end) in cases)
            {
                (await node.TypeAsync($"snapshot schedule set {volume} --hourly 1")).Done();
                (await node.TypeAsync(end)).Done();
            }

            // The oldest are deleted first, so the end of the second day's shows that all is decided.
            await PassAsync(node, day: 2, [.. cases.Select(one => one.Volume)]);
            await PassAsync(node, day: 3, [.. cases.Select(one => one.Volume)]);
            await Wait.UntilAsync(
                async () => !(await node.NamesAsync()).Any(name => name.Contains(NameOf(day: 2))),
                () => "the hourly snapshots do not expire");
            await Assert.AllAsync(history, async name => AreSame(first, await node.BytesAsync(name)));
        });
    }

    [Fact]
    public async Task ABackupSchedulePrunesOnlyWhatItsRulesHaveMade()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(cluster.Alpha);
            List<(string Name, byte[] Bytes)> kept =
            [
                await repository.FillAndRunAsync(seed: 1),
                await repository.FillAndScheduleAsync(seed: 6, "--at 02:00"),
                await repository.FillAndScheduleAsync(seed: 2, "--keep-last 7", name: "gold"),
                await repository.FillAndScheduleAsync(seed: 3, "--keep-last 7 --keep-daily 7"),
            ];
            _ = await repository.FillAndScheduleAsync(seed: 4, "--keep-last 7");
            kept.Add(await repository.FillAndScheduleAsync(seed: 5, "--keep-last 1"));
            await Assert.AllAsync(kept, one => repository.HoldsAsync(one.Name, one.Bytes));
            Assert.Equal(kept.Count, Directory.GetFiles($"{repository.Root}/backups/db").Length);
        });
    }

    [Fact]
    public async Task AScheduleWithoutSpaceIsReportedByEveryLeader()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            diskMebibytes: 256, set: node => node.Settings["snapshot_room"] = "7M");
        await cluster.GuardAsync(async () =>
        {
            TestNode leader = await cluster.LeaderAsync();
            string first = leader.Name;
            TestNode node = cluster.Nodes.First(one => one != leader);
            _ = await ServeAsync(node, "big", mebibytes: 8);
            byte[] bytes = await ServeAsync(node, "db", mebibytes: 2);
            (await node.TypeAsync("snapshot schedule set big --yearly 24")).Refused(1, "none fits");
            (await node.TypeAsync("snapshot schedule set big --name b --yearly 24")).Refused(1, "disk add");
            (await node.TypeAsync("volume label big size=big")).Done();
            Outcome big = await node.TypeAsync("snapshot schedule set --name b -l size=big --yearly 24");
            await node.TellsAsync("big", "snapshot-overdue");
            Assert.Contains("none fits", big.Done().Error);
            Assert.Contains(
                "about 3 fit", (await node.TypeAsync("snapshot schedule set db --name a --yearly 35")).Error);
            await node.TellsAsync("db", "snapshots-too-few");

            await leader.KillAsync();
            await TestCluster.UntilAsync(
                node, status => (status.Member("leader")?.GetString() ?? first) != first, "has a new leader");
            await node.TellsAsync("big", "snapshot-overdue");
            await node.TellsAsync("db", "snapshots-too-few");
            foreach (string line in (string[])["status", "volume show big", "snapshot schedule show big"])
            {
                Assert.Contains("but no scheduled snapshot", (await node.TypeAsync(line)).Output);
            }

            AreSame(bytes, await node.BytesAsync(Assert.Single(await node.NamesAsync())));
        });
    }

    [Fact]
    public async Task SnapshotsThatWereDroppedForSpaceAreMissed()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(1, diskMebibytes: 128, set: node =>
        {
            node.Settings["snapshot_room"] = "3M";
            SetDay(node, 1);
        });
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            byte[] bytes = await ServeAsync(node, "db", mebibytes: 2);
            (await node.TypeAsync("snapshot schedule set db --daily 7")).Done();
            await UntilTakenAsync(node, "db", day: 1);
            await PassAsync(node, day: 2, "db");
            await PassAsync(node, day: 3, "db");
            await Wait.UntilAsync(
                async () => (await node.TypeAsync("volume explain db")).Output
                    .Contains("1 of the last 3 days"),
                () => "nothing tells of the dropped snapshots");
            AreSame(bytes, await node.BytesAsync(Assert.Single(await node.NamesAsync())));

            // What a cleared schedule has left does not give way to the next one's.
            int Drops() => node.ReadLog().Split("snapshot-dropped").Length;
            (string left, int drops) = (Assert.Single(await node.NamesAsync()), Drops());
            _ = (await node.TypeAsync("snapshot schedule clear db")).Done();
            _ = await ServeAsync(node, "log", mebibytes: 2);
            (await node.TypeAsync("snapshot schedule set log --hourly 2")).Done();
            await Wait.UntilAsync(() => Task.FromResult(Drops() > drops), () => "the share is not kept");
            AreSame(bytes, await node.BytesAsync(left));
        });
    }

    [Fact]
    public async Task ACopyThatCannotFitIsNotBegunButZerosNeedNoSpace()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            1, diskMebibytes: 128, set: node => node.Settings["snapshot_room"] = "7M");
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            long WrittenBytes() => long.Parse(File.ReadLines($"/proc/{node.ProcessId}/io")
                .Single(line => line.StartsWith("wchar", StringComparison.Ordinal)).Split(' ')[1]);
            byte[] bytes = await ServeAsync(node, "db", mebibytes: 8);
            long before = WrittenBytes();
            (await node.TypeAsync("snapshot create db")).Refused(1, "--snapshot-room");
            Assert.InRange(WrittenBytes() - before, 0, Mebibyte);

            using NbdClient client = await NbdClient.ConnectAsync(node.SocketOf("db"), "db", default);
            Array.Clear(bytes, 0, 2 * Mebibyte);
            Assert.Equal(0u, await client.WriteAsync(0, new byte[Mebibyte], isFua: true));
            Assert.Equal(0u, await client.WriteAsync(Mebibyte, new byte[Mebibyte], isFua: true));
            _ = await node.TakeAsync(Of("db", "sparse"));
            AreSame(bytes, await node.BytesAsync("db@sparse"));
        });
    }

    private static async Task<byte[]> ServeAsync(TestNode node, string volume, int mebibytes)
    {
        await node.ServeAsync(new VolumeRequest { Name = volume, SizeBytes = mebibytes * Mebibyte });
        return await node.FillAsync(volume, mebibytes, seed: 1);
    }

    // The daemon starts at noon, so that no period ends during a test.
    private void SetDay(TestNode node, int day) =>
        node.SetClock(_today.AddDays(day + 0.5).AddSeconds(1) - DateTimeOffset.UtcNow);

    private string NameOf(int day) => $"@auto-{_today.AddDays(day):yyyyMMdd}";

    private async Task PassAsync(TestNode node, int day, params string[] volumes)
    {
        await node.TerminateAsync();
        SetDay(node, day);
        await node.StartAsync();
        await Task.WhenAll(volumes.Select(volume => UntilTakenAsync(node, volume, day)));
    }

    // The list of snapshots would show one before the metadata has it.
    private Task UntilTakenAsync(TestNode node, string volume, int day) => Wait.UntilAsync(
        async () => (await node.VolumeAsync(volume))?.Member("snapshots")?.GetProperty("newestAt")
            .GetDateTimeOffset() > _today.AddDays(day),
        () => $"volume {volume} gets no snapshot on day {day}");
}
