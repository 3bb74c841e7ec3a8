using System.Diagnostics;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Safeguards;
using Ublk.Uring.Native;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>Snapshots that know the changed blocks, and are made from spare images.</summary>
public sealed class ChangedBlockTests
{
    private const int Block = 4096;

    [Fact]
    public Task BlocksOutlastARestartButNoCrash() => SnapshotCluster.RunAsync("ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        ChangeMark mark = SnapshotRules.Mark((await cluster.ChangeAndTakeAsync("first")).Mark);
        await WriteAsync(alpha, Mebibyte + Block);
        await RestartAsync(cluster, node => node.TerminateAsync());
        await WriteAsync(alpha, Mebibyte + 9 * Block);
        _ = await alpha.TakeAsync(Of("db", "second"));
        ByteRange[] blocks = [new(Mebibyte + Block, Block), new(Mebibyte + 9 * Block, Block)];
        Assert.Equal(blocks, await ChangedAsync(alpha, snapshot: null, mark));

        await RestartAsync(cluster, node => node.KillAsync());
        Assert.Equal([new(Mebibyte, Mebibyte)], await ChangedAsync(alpha, snapshot: null, mark));
        Assert.Equal(blocks, await ChangedAsync(alpha, "second", mark));
    });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public Task ADeletedSnapshotsImageBecomesALaterOne(bool hasChecksums) => SnapshotCluster.RunAsync(
        "xfs",
        async cluster =>
        {
            TestNode alpha = cluster.Alpha;
            _ = await cluster.ChangeAndTakeAsync("s0");
            _ = await cluster.ChangeAndTakeAsync("s1");
            for (int round = 2; round < 6; round++)
            {
                await cluster.AllCopiesAreRightAsync();
                string path = SnapshotCluster.ImageOf(alpha, $"s{round - 2}")!;
                FileIdentity file = IdentityOf(path);
                await alpha.DoAsync("snapshot", "delete", $"db@s{round - 2}", "--yes");
                _ = cluster.Taken.Remove($"s{round - 2}");
                await Wait.UntilAsync(() => SparesOf(alpha).Length == 1, "alpha has no spare image");
                if (round == 4)
                {
                    await RestartAsync(cluster, node => node.KillAsync());
                }

                using (NbdClient client = await NbdClient.ConnectAsync(alpha.SocketOf("db"), "db", default))
                {
                    Assert.Equal(0u, await client.ZeroAsync(round * Mebibyte - Block, Mebibyte + 2 * Block));
                    Array.Clear(cluster.Present, round * Mebibyte - Block, Mebibyte + 2 * Block);
                }

                _ = await cluster.ChangeAndTakeAsync($"s{round}");
                await cluster.AllCopiesAreRightAsync();
                Assert.Equal(file, IdentityOf(SnapshotCluster.ImageOf(alpha, $"s{round}")!));
            }

            await alpha.DoAsync("snapshot", "delete", "db@s4", "--yes");
            await alpha.DoAsync("snapshot", "delete", "db@s5", "--yes");
            await Wait.UntilAsync(() => alpha.SnapshotFiles().Length == 0, "files of snapshots are left");
        },
        hasChecksums);

    [Theory]
    [InlineData("s0")]
    [InlineData("s1")]
    public Task WhatWasWrittenToASnapshotsImageDoesNotPassIntoALaterOne(string changed) =>
        SnapshotCluster.RunAsync("xfs", async cluster =>
        {
            TestNode alpha = cluster.Alpha;
            _ = await cluster.ChangeAndTakeAsync("s0");
            _ = await cluster.ChangeAndTakeAsync("s1");
            await cluster.AllCopiesAreRightAsync();
            await using (FileStream image = File.OpenWrite(SnapshotCluster.ImageOf(alpha, changed)!))
            {
                await image.WriteAsync(Enumerable.Repeat((byte)7, (int)image.Length).ToArray());
            }

            string deleted = Path.ChangeExtension(SnapshotCluster.ImageOf(alpha, "s0")!, "versions");
            await alpha.DoAsync("snapshot", "delete", "db@s0", "--yes");
            await Wait.UntilAsync(() => !File.Exists(deleted), "alpha keeps the deleted snapshot");
            _ = await cluster.ChangeAndTakeAsync("s2");
            await alpha.DoAsync("snapshot", "delete", "db@s1", "--yes");
            _ = cluster.Taken.Remove("s0");
            _ = cluster.Taken.Remove("s1");
            await cluster.AllCopiesAreRightAsync();
        });

    [Theory]
    [InlineData("image")]
    [InlineData("link")]
    [InlineData("spare")]
    public Task AFileInUseKeepsTheBytesOfItsSnapshot(string used) => OnOneXfsAsync(async cluster =>
    {
        TestNode node = cluster.Alpha;
        await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 4 * Mebibyte });
        async Task<byte[]> FillAndTakeAsync(int number)
        {
            byte[] bytes = await node.FillAsync("db", 4, seed: number);
            _ = await node.TakeAsync(Of("db", $"s{number}"));
            return bytes;
        }

        byte[] expected = await FillAndTakeAsync(0), second = await FillAndTakeAsync(1);
        string path = SnapshotCluster.ImageOf(node, "s0")!, link = Path.Combine(node.Data, "link");
        if (used == "link")
        {
            using var process = Process.Start("ln", [path, link]);
            await process.WaitForExitAsync();
        }

        await using FileStream? image = used == "image" ? File.OpenRead(path) : null;
        await node.DoAsync("snapshot", "delete", "db@s0", "--yes");
        await Wait.UntilAsync(() => node.SnapshotCount() == 1, "the deleted snapshot has files");
        await using FileStream? spare = used == "spare" ? File.OpenRead(Assert.Single(SparesOf(node))) : null;
        AreSame(await FillAndTakeAsync(2), await node.BytesAsync("db@s2"));

        await using FileStream file = image ?? spare ?? File.OpenRead(link);
        using var found = new MemoryStream();
        await file.CopyToAsync(found);
        AreSame(used == "spare" ? second : expected, found.ToArray());
    });

    [Fact]
    public Task AnImagesExtentsAreExported() => OnOneXfsAsync(async cluster =>
    {
        TestNode node = cluster.Alpha;
        node.Settings["web"] = node.Address;
        await cluster.RestartAllAsync();
        await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 64 * Mebibyte });
        await new ScatteredWrites(node.SocketOf("db"), "db", ScatteredWrites.Places(0, 40, Mebibyte, 1))
            .WriteAsync();
        await WitnessFindingTests.TheLeaderExportsAsync(
            [node], "qublk_replica_image_extents{volume=\"db\",replica=\"1\",node=\"alpha\"} 40");
    });

    private static Task OnOneXfsAsync(Func<TestCluster, Task> test) => Trials.OnDisksAsync(1, "xfs", test);

    private static string[] SparesOf(TestNode node) =>
        Array.FindAll(node.SnapshotFiles(), file => file.EndsWith(".spare", StringComparison.Ordinal));

    private static FileIdentity IdentityOf(string path) => FileFacts.At(path)!.Value.Identity;

    private static async Task WriteAsync(TestNode node, long offset)
    {
        await new ScatteredWrites(node.SocketOf("db"), "db", [offset]).WriteAsync();
        await TestCluster.UntilInSyncAsync(node, "db");
    }

    private static async Task RestartAsync(SnapshotCluster cluster, Func<TestNode, Task> end)
    {
        foreach (TestNode node in cluster.Nodes)
        {
            await end(node);
        }

        await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
        await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
    }

    private static async Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        TestNode node, string? snapshot, ChangeMark since)
    {
        using AdminClient client = node.Client();
        await using SnapshotReading reading =
            await client.OpenAsync(new ReadingRequest { Volume = "db", Snapshot = snapshot });
        return await reading.ChangedAsync(since, default);
    }
}
