using System.Text.Json;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;
using static Ublk.Tests.Cluster.ImageFile;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>Snapshots outlive their nodes, disks and blocks, on real filesystems.</summary>
public sealed class ReplicatedSnapshotTests
{
    [Fact]
    public Task EveryNodeIsLostInTurnOnXfs() => EveryNodeIsLostInTurn("xfs");

    [Theory]
    [Trait("Kind", "Long")]
    [InlineData("btrfs")]
    [InlineData("ext4")]
    public Task EveryNodeIsLostInTurn(string kind) => SnapshotCluster.RunAsync(kind, async db =>
    {
        List<SnapshotView> taken = [];
        foreach (string name in (string[])["one", "two", "three"])
        {
            taken.Add(await db.ChangeAndTakeAsync(name));
        }

        Assert.All(taken, one => Assert.Equal(SnapshotState.Safe, one.State));
        await db.ChangeAsync();
        await db.Alpha.DoAsync("volume", "detach", "db");
        foreach (TestNode node in db.Nodes)
        {
            await db.ReplaceAsync(node);
        }

        await db.AllCopiesAreRightAsync();
        using AdminClient client = db.Alpha.Client();
        IReadOnlyList<SnapshotView> now = (await client.CallAsync(SnapshotApi.Snapshots, default)).Snapshots;
        Assert.Equal(taken.Select(one => (one.Digest, one.Mark)), now.Select(one => (one.Digest, one.Mark)));

        // A rebuilt replica shares blocks: three snapshots take less than one would as a copy.
        Assert.True(kind == "ext4" || now.Sum(one => one.OwnBytes) < 4 * Mebibyte, $"{now[0]}");

        // No replica of today knows the epoch of the snapshot.
        await db.Alpha.DoAsync("snapshot", "rollback", "db@one", "--yes", "--no-undo");
        AreSame(db.Taken["one"], await db.Alpha.BytesAsync("db"));
    });

    [Fact]
    public Task CopiesAreMadeUpRepairedAndDeleted() => SnapshotCluster.RunAsync("xfs", async db =>
    {
        (TestNode alpha, TestNode beta, TestNode gamma) = (db.Alpha, db.Nodes[1], db.Nodes[2]);
        _ = await db.ChangeAndTakeAsync("one");
        _ = await db.ChangeAndTakeAsync("deleted");
        await db.AllCopiesAreRightAsync();

        // A node that was away gets what it has missed, and forgets what was deleted.
        await gamma.KillAsync();
        await Wait.UntilAsync(
            async () => (await alpha.AskAsync("snapshot", "delete", "db@deleted", "--yes")).Code == 0,
            () => "the snapshot is not deleted");
        _ = db.Taken.Remove("deleted");
        Assert.Equal(2, (await db.ChangeAndTakeAsync("two")).Copies!.Count);
        await gamma.StartAsync();
        await db.AllCopiesAreRightAsync();

        // A read takes a damaged block from another copy, and repairs it.
        await RotAsync(SnapshotCluster.ImageOf(beta, "one")!, 5 * Mebibyte);
        AreSame(db.Taken["one"], await beta.BytesAsync("db@one"));
        await beta.UntilLoggedAsync("snapshot-damaged");

        // A scrub finds what nobody reads: a block, a checksum, and the file of versions.
        await RotAsync(SnapshotCluster.ImageOf(alpha, "two")!, 0);
        await RotAsync(Path.ChangeExtension(SnapshotCluster.ImageOf(beta, "two")!, "sums"), 8);
        await RotAsync(Path.ChangeExtension(SnapshotCluster.ImageOf(gamma, "one")!, "versions"), 20);
        await TestCluster.UntilInSyncAsync(alpha, "db");
        Assert.Contains(
            "verified 6 copies of snapshots, and repaired 3",
            (await alpha.DoAsync("volume", "scrub", "db")).Output);
        await db.AllCopiesAreRightAsync();

        // No copy has this block any more, so a rollback cannot end; its undo can.
        await Task.WhenAll(db.Nodes.Select(node => RotAsync(SnapshotCluster.ImageOf(node, "one")!, 0)));
        (await alpha.FillAsync("db", 2, seed: 9)).CopyTo(db.Present, 0);
        await alpha.DoAsync("volume", "detach", "db");
        (await alpha.AskAsync("snapshot", "rollback", "db@one", "--yes")).Refused(7, "is damaged");
        (await alpha.AskAsync("volume", "attach", "db", "--nbd")).Refused(6, "only a part");
        _ = await alpha.TellsAsync("db", "restore-failed");
        JsonElement finding = await alpha.FindingAsync("db", "restore-failed");
        await alpha.DoAsync([.. finding.GetProperty("command").GetString()!.Split(' ')[1..], "--yes"]);
        AreSame(db.Present, await alpha.BytesAsync("db"));
        _ = await alpha.TellsAsync("db", "snapshots-damaged");
        (await alpha.AskAsync("volume", "scrub", "db")).Refused(7, "db@one on node alpha");
    });

    [Fact]
    public Task TheLossOfTheLastCopyIsTold() =>
        SnapshotCluster.RunAsync("ext4", async db =>
    {
        TestNode alpha = db.Alpha;
        await db.ChangeAsync();
        SnapshotView single =
            (await alpha.TakeAsync(Of("db", "single") with { Copies = 1, Node = "gamma" }))[0];
        Assert.Equal((SnapshotState.Safe, "gamma"), (single.State, single.Copies!.Single().Node));
        _ = await db.ChangeAndTakeAsync("all");
        await Wait.UntilAsync(
            () => Task.FromResult(db.Nodes.Sum(one => one.SnapshotCount()) == 4), () => "no copies");

        string folder = Path.GetDirectoryName(SnapshotCluster.ImageOf(db.Nodes[2], "single"))!;
        await db.Nodes[2].TerminateAsync();
        Directory.Delete(folder, recursive: true);
        await db.Nodes[2].StartAsync();
        await db.Nodes[2].UntilLoggedAsync("snapshot-lost: snapshot db@single is lost");
        _ = await alpha.TellsAsync("db", "snapshots-lost");
        (await alpha.AskAsync("volume", "create", "clone", "--from", "db@single")).Refused(6, "is lost");
        await alpha.DoAsync("snapshot", "delete", "db@single", "--yes");
        await db.AllCopiesAreRightAsync();
    });
}
