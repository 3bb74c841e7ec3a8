using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Safeguards;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>
/// Snapshots on small disks. The volume has one replica and fails its writes without it, so a write that
/// finds no room fails the test.
/// </summary>
public sealed class SnapshotDiskSpaceTests
{
    private static readonly SnapshotRequest s_one = Of("db", "one") with { Local = true };

    [Fact]
    public async Task AReflinkTakesOnlyWhatIsOverwritten()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.PrepareAsync(1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.KillAsync();
            await cluster.Disks[0].MountAsync("xfs", 400);
            await TheShippedHookFreezesAsync(node.Data);
            await node.StartAsync();
            await cluster.JoinAsync(1);
            await node.ServeAsync(Volume(96));
            byte[] written = await node.FillAsync("db", 96, seed: 1);
            SnapshotView taken = (await node.TakeAsync(s_one))[0];
            Assert.Equal(SnapshotMethod.Reflink, taken.Method);
            Assert.InRange(taken.OwnBytes, 0, Mebibyte);

            // What only the two snapshots share is counted once, for the newer.
            _ = await node.FillAsync("db", 4, seed: 2);
            _ = await node.TakeAsync(s_one with { Name = "two" });
            _ = await node.FillAsync("db", 12, seed: 4);
            using AdminClient client = node.Client();
            string own = "";
            await Wait.UntilAsync(
                async () => (own = string.Join(
                    ' ', (await client.CallAsync(SnapshotApi.VolumeSnapshots.For("db"), default)).Snapshots
                    .Select(one => (one.OwnBytes + (Mebibyte / 2)) / Mebibyte))) == "4 12",
                () => $"their own room is {own} MiB");
            AreSame(written, await node.BytesAsync("db@one"));

            await node.ServeAsync(ChainLoad.Volume("busy"));
            await using (var load = new ChainLoad((node, "busy")))
            {
                _ = await load.TakeAndCheckAsync(node, Of("busy", "one") with { Local = true });
            }
        });
    }

    [Fact]
    public async Task CopiesKeepToTheQuotaAndCutsToTheReserve()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 1, diskMebibytes: 160, set: node => node.Settings["snapshot_room"] = "24M");
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            using AdminClient client = node.Client();
            await node.ServeAsync(Volume(24));
            _ = await node.FillAsync("db", 16, seed: 1);
            Assert.Equal(SnapshotMethod.Copy, (await node.TakeAsync(s_one))[0].Method);
            await node.TakeAsync(s_one with { Name = "two" })
                .IsRefusedAsync(ExitCode.Failure, "no space for snapshot db@two", "--snapshot-room");
            Assert.Equal(1, node.SnapshotCount());

            // A cut that is only read may exceed the share, but not use the reserve.
            await cluster.Disks[0].LeaveAsync(28 * Mebibyte);
            await using SnapshotReading cut = await client.OpenAsync(new() { Volume = "db", Local = true });
            _ = await node.FillAsync("db", 16, seed: 2);
            _ = await Assert.ThrowsAsync<IOException>(cut.BytesAsync);
            await node.UntilLoggedAsync("snapshot-dropped: a cut of volume db");
            Assert.Equal(["db@one"], await node.NamesAsync());

            await cluster.Disks[0].LeaveAsync(0);
            await node.TakeAsync(s_one with { Name = "two" }).IsRefusedAsync(ExitCode.Busy, "has no space");
        });
    }

    [Fact]
    public Task AnOutgrownSnapshotIsNamedAndStopsNoBackup() => Trials.OnDisksAsync(1, "xfs", async cluster =>
    {
        TestNode node = cluster.Alpha;
        using AdminClient client = node.Client();
        byte[] bytes = await node.ServeFullAsync("web", 4);
        _ = await node.ServeFullAsync("db", 16);
        _ = await node.TakeAsync(s_one);
        _ = await node.FillAsync("db", 16, seed: 2);
        _ = await node.TellsAsync("db", "snapshot-space-used-up");
        await node.TakeAsync(Of("web")).IsRefusedAsync(ExitCode.Busy, "and db@one takes");

        await using SnapshotReading cut = await client.OpenAsync(new() { Volume = "web", Local = true });
        _ = await node.FillAsync("web", 4, seed: 3);
        AreSame(bytes, await cut.BytesAsync());
    }, snapshotShare: "8M");

    // Only a frozen filesystem can be thawed.
    private static async Task TheShippedHookFreezesAsync(string mount)
    {
        var variables = new Dictionary<string, string>(StringComparer.Ordinal) { ["QUBLK_DEVICE"] = "" };
        Task<Outcome> HookAsync(string step) => Qublk.ProgramAsync(
            variables, Path.Combine(Checkout.Root, "deploy", "qublk", "volume-hook"), step, "db");

        _ = (await HookAsync("freeze")).Refused(1, "no filesystem is mounted");
        variables["QUBLK_DEVICE"] =
            (await Qublk.ProgramAsync(variables, "findmnt", "-no", "SOURCE", mount)).Done().Output.Trim();
        _ = (await HookAsync("freeze")).Done();
        _ = (await HookAsync("thaw")).Done();
        _ = (await HookAsync("thaw")).Refused(1, "unfreeze failed");
    }

    private static VolumeRequest Volume(int mebibytes) => new()
    {
        Name = "db", SizeBytes = mebibytes * Mebibyte, OnQuorumLoss = QuorumLossPolicy.Error,
    };
}
