using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Cluster.Backups;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster;

/// <summary>A clock that was wrong for some seconds, or for one boot, leaves no harm behind.</summary>
public sealed class WrongClockTests
{
    private static readonly TimeSpan s_day = TimeSpan.FromDays(1), s_year = 365 * s_day;

    [Fact]
    public async Task TheLeadersMomentInTheFutureLocksNoNodeOut()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(set: node => node.SetClock(default));
        await cluster.GuardAsync(async () =>
        {
            byte[] bytes = await ServeAsync(cluster.Alpha);
            TestNode leader = await cluster.LeaderAsync();

            // The second renewal shows that the daemon has also looked at its authority.
            await RenewInAsync(leader, 13 * s_year);
            await RenewInAsync(leader, 14 * s_year);
            leader.SetClock(default);
            await RestartAsync(cluster, ahead: default);
            await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
            AreSame(bytes, await cluster.Alpha.BytesAsync("db"));
            await cluster.Alpha.DoAsync("node", "rotate", leader.Name);
        });
    }

    [Fact]
    public async Task AfterTheOnlyVotersBootInTheFutureCertificatesAreStillRenewed()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            TestNode voter = cluster.Alpha;
            byte[] bytes = await ServeAsync(voter);
            await voter.TerminateAsync();
            voter.SetClock(7 * s_year);
            await voter.StartAsync();
            await TestCluster.UntilAsync(voter, status => status.Member("leader") is not null, "leads");
            await RenewInAsync(voter, 8 * s_year);
            await RenewInAsync(voter, 9 * s_year);

            // By then, the other node's certificate has expired.
            await RestartAsync(cluster, ahead: 100 * s_day);
            await TestCluster.UntilInSyncAsync(voter, "db");
            AreSame(bytes, await voter.BytesAsync("db"));
        });
    }

    [Fact]
    public async Task AFailoverInTheFutureDoesNotPreventTheNext()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(set: node => node.SetClock(3 * s_day));
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            byte[] bytes = await ServeAsync(host);
            await host.DoAsync("volume", "set", "db", "--failover", "auto");
            for (int failover = 0; failover < 2; failover++)
            {
                await host.KillAsync();
                TestNode next = await cluster.NextHostAsync("db", host);
                cluster.Nodes.ToList().ForEach(node => node.SetClock(default));
                await host.StartAsync();
                await TestCluster.UntilInSyncAsync(next, "db");
                if (failover == 0)
                {
                    var files = new MetadataFiles(Path.Combine(next.Data, "metadata"));
                    await Wait.UntilAsync(() => files.ReadView()!.State.Volumes.Single().Failovers is null);
                }

                host = next;
            }

            AreSame(bytes, await host.BytesAsync("db"));
        });
    }

    [Fact]
    public async Task ABootInTheFutureDeletesNoSnapshotAndNoBackup()
    {
        // At noon, so that no day ends during the test.
        TimeSpan today = (1.5 * s_day) - DateTime.UtcNow.TimeOfDay;
        await using TestCluster cluster = await TestCluster.StartAsync(1, set: node => node.SetClock(today));
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node);
            Task UntilMadeAsync(int count, TimeSpan ahead) => Wait.UntilAsync(
                async () => node.ReadLog().Split("volume db: backup-done").Length > count &&
                    (await node.VolumeAsync("db"))?.Member("snapshots")?.Member("newestAt")
                        ?.GetDateTimeOffset() > DateTimeOffset.UtcNow + ahead - s_day,
                () => "the schedules do not run");
            byte[] bytes = await node.FillAsync("db", 8, seed: 1);
            await node.DoAsync("snapshot", "schedule", "set", "db", "--daily", "1");
            await node.DoAsync(
                "backup", "schedule", "set", repository.Root, "db", "--at", "03:00", "--keep-daily", "1");
            await UntilMadeAsync(1, today);
            string snapshot = Assert.Single(await node.NamesAsync());
            string backup = Path.GetFileName(Directory.GetFiles($"{repository.Root}/backups/db").Single());
            _ = await node.FillAsync("db", 8, seed: 2);

            await RestartAsync(cluster, today + (45 * s_day));
            await UntilMadeAsync(2, today + (45 * s_day));

            // With the right clock, the schedule makes another backup of today, which replaces this one.
            await repository.HoldsAsync($"db/{backup}", bytes);
            await RestartAsync(cluster, today);
            await TestCluster.UntilInSyncAsync(node, "db");
            AreSame(bytes, await node.BytesAsync(snapshot));
        });
    }

    private static async Task<byte[]> ServeAsync(TestNode node)
    {
        await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 2 * Mebibyte });
        return await node.FillAsync("db", 2, seed: 1);
    }

    private static Task RenewInAsync(TestNode node, TimeSpan ahead)
    {
        node.SetClock(ahead);
        return TestCluster.UntilAsync(
            node,
            status => status.GetProperty("nodes").EnumerateArray().Any(
                one => one.Member("certificateExpiresAt")?.GetDateTimeOffset() >
                    DateTimeOffset.UtcNow + ahead),
            "has a new certificate");
    }

    private static async Task RestartAsync(TestCluster cluster, TimeSpan ahead)
    {
        await Task.WhenAll(cluster.Nodes.Where(node => node.IsRunning).Select(node => node.TerminateAsync()));
        await Task.WhenAll(cluster.Nodes.Select(node =>
        {
            node.SetClock(ahead);
            return node.StartAsync();
        }));
    }
}
