using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>
/// A cluster's disks are put back to an earlier state, as from the snapshots of virtual machines. Whoever has
/// copied the lost writes must get rid of them.
/// </summary>
public sealed class LostHistoryTests
{
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, true)]
    public async Task NoIncrementBuildsOnLostWrites(bool isAttached, bool isCrashImage)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node);
            (string common, byte[] expected) = await repository.FillAndRunAsync(seed: 1);
            if (!isAttached)
            {
                await node.DoAsync("volume", "detach", "db");
            }

            await CopyDiskAsync(node, isCrashImage);
            await BootAsync(node, isAttached);
            await node.FillAsync("db", 2, seed: 2);
            JsonElement lost = (await repository.AskAsync("run", "db", "--local", "--json")).Done().Json;
            Assert.Equal(common, lost.GetProperty("parent").GetString());
            string mark = (await node.TakeAsync(Of("db", "lost")))[0].Mark;

            await PutBackAndWriteAsync(node, isAttached, expected);
            JsonElement next = (await repository.AskAsync("run", "db", "--local", "--json")).Done().Json;
            await repository.HoldsAsync(next.GetProperty("backup").GetString()!, expected);
            Assert.Equal(common, next.GetProperty("parent").GetString());
            await node.TakeAsync(Of("db", "now"));
            (await node.AskAsync("backup", "diff", "db@now", "--since", mark)).Refused(5, "discarded");
        });
    }

    [Fact]
    public async Task AStandbyKeepsLostWritesOnlyInASnapshot()
    {
        await using TestCluster a =
            await TestCluster.StartAsync(nodes: 1, set: node => node.Settings["remote"] = "on");
        await using TestCluster b = await TestCluster.StartAsync(nodes: 1);
        await a.GuardAsync(() => b.GuardAsync(async () =>
        {
            (TestNode source, TestNode standby) = (a.Alpha, b.Alpha);
            await source.ServeAsync(
                new VolumeRequest { Name = "db", SizeBytes = 4 * Mebibyte, Replicas = 1 });
            byte[] expected = await source.FillAsync("db", 4, seed: 1);
            string access = Path.Combine(standby.Run, "source.json");
            File.Move(await TwoSites.AccessAsync(source, "b", "db"), access);
            await CopyDiskAsync(source, isCrashImage: false);
            await BootAsync(source, isAttached: true);
            byte[] lost = [.. await source.FillAsync("db", 2, seed: 2), .. expected[(2 * Mebibyte)..]];
            await standby.DoAsync(
                "standby", "create", "db", "--from", access, "--every", "1s", "--keep", "1",
                "--keep-hourly", "0", "--wait");
            await standby.TerminateAsync();

            await PutBackAndWriteAsync(source, isAttached: true, expected);
            await standby.StartAsync();
            await TwoSites.CaughtUpAsync(standby);
            await TwoSites.CaughtUpAsync(standby);
            string kept = $"{(await TwoSites.StandbyAsync(standby)).Member("diverged")}";
            await standby.DoAsync("volume", "create", "lost", "--from", $"db@{kept}");
            AreSame(lost, await standby.BytesAsync("lost"));
            await standby.DoAsync("standby", "promote", "db", "--force", "--yes");
            AreSame(expected, await standby.BytesAsync("db"));
        }));
    }

    private static string CopyOf(TestNode node) => $"{node.Data}.copy";

    private static async Task CopyDiskAsync(TestNode node, bool isCrashImage)
    {
        if (isCrashImage)
        {
            await node.KillAsync();
        }
        else
        {
            await node.TerminateAsync();
        }

        Dictionary<string, string> environment = [];
        (await Qublk.ProgramAsync(environment, "cp", "-a", node.Data, CopyOf(node))).Done();
    }

    private static async Task BootAsync(TestNode node, bool isAttached)
    {
        Directory.Delete(node.Run, recursive: true);
        await node.StartAsync();
        if (!isAttached)
        {
            await node.DoAsync("volume", "attach", "db", "--nbd");
        }

        await TestCluster.UntilVolumeAsync(
            node, "db", volume => volume.Member("attachment")?.Member("nbd") is not null, "has its export");
    }

    // It writes more often than the lost history did, but not to the second mebibyte.
    private static async Task PutBackAndWriteAsync(TestNode node, bool isAttached, byte[] expected)
    {
        await node.KillAsync();
        Directory.Delete(node.Data, recursive: true);
        Directory.Move(CopyOf(node), node.Data);
        await BootAsync(node, isAttached);
        for (int seed = 3; seed < 9; seed++)
        {
            (await node.FillAsync("db", 1, seed)).CopyTo(expected, 0);
        }
    }
}
