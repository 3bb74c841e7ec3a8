using System.Text.Json;
using Ublk.Testing;
using Ublk.Testing.Network;
using Ublk.Tests.Cluster.Safeguards;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>A replica that was down returns and counts for the quorum, however much it missed.</summary>
[Trait("Kind", "Long")]
public sealed class AbsenceTests
{
    // More than the distinct claims that a replica keeps for missing regions; each write has its own region.
    private const int Places = 4200;
    private const int WritesEach = 24;
    private const long TwoRegions = 2 << 20;
    private const long BehindTheLoad = 16 << 20;

    [Fact]
    public async Task AReplicaResyncsAfterMissingAHundredThousandWrites()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "10G");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
            await cluster.Gamma.KillAsync();
            await WritesAt(cluster.Alpha).WriteAsync();

            // A resync is slow while the host sends requests.
            await load.PauseAsync();
            await cluster.Gamma.StartAsync();
            await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
            await cluster.Alpha.DoAsync("volume", "detach", "db");

            // Gamma reads from its own replica.
            await cluster.Gamma.DoAsync("volume", "attach", "db", "--nbd");
            await WritesAt(cluster.Gamma).CheckAsync();
            load.Redirect(cluster.Gamma.SocketOf("db"));
            load.Resume();
            _ = await load.FinishAsync();
        });
    }

    // The new replica is almost empty when the next node is lost, but already counts for the quorum. TCP
    // sends at most 4 MiB in one round trip, so the delay of its link makes the copy last on any host.
    [Fact]
    public Task AReplacementCountsForTheQuorumWhileItResyncs() => Trials.ApartAsync(async cluster =>
    {
        const int Delta = 3;
        TestNode alpha = cluster.Alpha;
        await alpha.DoAsync(
            "volume", "create", "db", "--size", "2G", "--node", "alpha", "--node", "beta", "--node", "gamma");
        await alpha.DoAsync("volume", "attach", "db", "--nbd");
        await WriteLatency.FillAsync(alpha, "db", $"--offset={BehindTheLoad}");
        await TestCluster.UntilInSyncAsync(alpha, "db");
        await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
        await cluster.Gamma.KillAsync();
        await TestCluster.UntilVolumeAsync(
            alpha, "db", volume => StagesOf(volume).Any(stage => stage != "in-sync"), "misses one");
        cluster.Network.Spoil(Delta, LineFaults.None, new LineFaults(TimeSpan.FromMilliseconds(100), 0));
        Task<Outcome> replacing = alpha.DoAsync("volume", "replace-replica", "db", "3", "--node", "delta");
        await TestCluster.UntilVolumeAsync(
            alpha, "db", volume => !TestCluster.HoldersOf(volume).Contains("gamma", StringComparer.Ordinal),
            "has no replica on the dead node any more");

        await cluster.Beta.KillAsync();
        await load.GoOnAsync(100);
        await TestCluster.UntilVolumeAsync(
            alpha, "db", volume => StagesOf(volume).Last() == "resyncing", "is still being copied to delta");

        cluster.Network.Plug(Delta, isIn: true);
        await cluster.Beta.StartAsync();
        _ = await replacing;
        _ = await load.FinishAsync();
        await cluster.DetachAndCompareAsync(alpha, "db");
    });

    private static IEnumerable<string?> StagesOf(JsonElement volume) => volume.GetProperty("replicas")
        .EnumerateArray().Select(replica => replica.GetProperty("stage").GetString());

    private static ScatteredWrites WritesAt(TestNode node) => new(
        node.SocketOf("db"), "db",
        ScatteredWrites.Places(BehindTheLoad, Places, TwoRegions, WritesEach));
}
