using System.Diagnostics;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>
/// What snapshots of a scattered volume cost. It has one block written in each 64 MiB, so its record of
/// changed blocks has 8 KiB for each of them.
/// </summary>
public sealed class SnapshotCostTests
{
    private const int Block = 4096;
    private const long Apart = 64 * Mebibyte;

    [Fact]
    public Task OneChangedBlockCostsLittleMemoryAndSpace() => CostAsync(places: 2048, rounds: 10);

    [Fact(Explicit = true)]
    public Task AHundredRoundsAtOneTebibyte() => CostAsync(places: 16384, rounds: 100);

    // The record has 2 MiB, and the checksums 1 MiB. The second share holds it, but not both.
    [Theory]
    [InlineData("1900K")]
    [InlineData("2560K")]
    public Task ARecordThatDoesNotFitIsLeftOut(string room) => RunAsync(places: 256, room, async node =>
    {
        ChangeMark mark = await TakeAsync(node, "first");
        await new ScatteredWrites(node.SocketOf("db"), "db", [Apart + Block]).WriteAsync();
        _ = await TakeAsync(node, "second");
        Assert.DoesNotContain(
            ".qchanges", node.SnapshotFiles().Select(Path.GetExtension), StringComparer.Ordinal);
        await AssertChangeAsync(node, "second", mark, new(Apart, Mebibyte), written: Apart + Block);
    });

    private static Task CostAsync(int places, int rounds) => RunAsync(places, "20%", async node =>
    {
        // The first round adds the table of the first 64 MiB, which must not move the others.
        ChangeMark mark = await TakeAsync(node, "first");
        (long memory, long free) = (ResidentBytes(node), FreeBytes(node));
        for (int round = 0; round < rounds; round++)
        {
            long offset = round * 97 % places * Apart + Block;
            await new ScatteredWrites(node.SocketOf("db"), "db", [offset]).WriteAsync();
            ChangeMark next = await TakeAsync(node, $"s{round}");
            await AssertChangeAsync(node, $"s{round}", mark, new(offset, Block), written: offset);
            mark = next;
            TestContext.Current.TestOutputHelper!.WriteLine(
                $"{round}: {(ResidentBytes(node) - memory) >> 20} MiB, {(free - FreeBytes(node)) >> 10} KiB");
        }

        (long grown, long used) = (ResidentBytes(node) - memory, free - FreeBytes(node));
        using AdminClient client = node.Client();
        long listed = (await client.CallAsync(SnapshotApi.VolumeSnapshots.For("db"), default))
            .Snapshots.Sum(one => one.Copies![0].OwnBytes ?? 0);
        string seen = $"the daemon grew by {grown} bytes, the disk lost {used}, and {listed} are listed";
        TestContext.Current.TestOutputHelper!.WriteLine(seen);
        Assert.True(grown <= 100 * Mebibyte && used <= rounds * Mebibyte, seen);

        // The record and the checksums are listed, and only once.
        long inherited = 3L * places * Block;
        Assert.InRange(listed, inherited, inherited * 3 / 2 + rounds * Mebibyte);
    });

    private static async Task RunAsync(int places, string room, Func<TestNode, Task> test)
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 1, diskMebibytes: places * 80, filesystem: "xfs",
            set: node => node.Settings["snapshot_room"] = room);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = places * Apart });
            await new ScatteredWrites(
                node.SocketOf("db"), "db", ScatteredWrites.Places(Apart, places - 1, Apart, 1)).WriteAsync();
            await test(node);
        });
    }

    private static async Task<ChangeMark> TakeAsync(TestNode node, string name) =>
        SnapshotRules.Mark((await node.TakeAsync(Of("db", name)))[0].Mark);

    private static async Task AssertChangeAsync(
        TestNode node, string snapshot, ChangeMark since, ByteRange expected, long written)
    {
        using AdminClient client = node.Client();
        await using SnapshotReading reading =
            await client.OpenAsync(new ReadingRequest { Volume = "db", Snapshot = snapshot });
        Assert.Equal([expected], await reading.ChangedAsync(since, default));
        byte[] bytes = new byte[Block];
        await reading.ReadAsync(written, bytes, default);
        Assert.True(bytes.AsSpan().SequenceEqual(new BlockRecord((int)(written / Block)).Fill(1)));
    }

    private static long ResidentBytes(TestNode node)
    {
        using var process = Process.GetProcessById(node.ProcessId);
        return process.WorkingSet64;
    }

    private static long FreeBytes(TestNode node) => new DriveInfo(node.Data).AvailableFreeSpace;
}
