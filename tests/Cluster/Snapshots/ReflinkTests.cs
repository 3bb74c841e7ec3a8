using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Safeguards;
using Ublk.Tests.Cluster.Standbys;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>Which volumes get reflinks, and what the operator of the others is told.</summary>
public sealed class ReflinkTests
{
    private const int Sector = 512;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public Task SectorsOfSharedBlocksAreWrittenDirectly(bool hasChecksums) =>
        Trials.OnDisksAsync(1, "xfs", async cluster =>
        {
            TestNode node = cluster.Alpha;
            byte[] bytes = new byte[Mebibyte + 3 * Sector];
            await node.ServeAsync(new VolumeRequest
            {
                Name = "db", SizeBytes = bytes.Length, BlockBytes = Sector, HasChecksums = hasChecksums,
            });
            await RewriteAsync(node, bytes, seed: 1);
            byte[] monday = [.. bytes];
            Assert.Equal(SnapshotMethod.Reflink, (await node.TakeAsync(Of("db", "monday")))[0].Method);
            await RewriteAsync(node, bytes, seed: 2);

            // Newer kernels report another alignment for a file that shares blocks.
            await cluster.RestartAllAsync();
            await TestCluster.UntilInSyncAsync(node, "db");
            await RewriteAsync(node, bytes, seed: 3);
            string image = Assert.Single(await cluster.ImagesAsync("db"));
            Assert.Equal(0, TestProcess.Run("fincore", out string pages, "-no", "PAGES", image));
            Assert.InRange(int.Parse(pages), 0, 1);
            await node.DoAsync("volume", "detach", "db");
            AreSame(bytes, await node.BytesAsync("db"));
            AreSame(bytes, ImageFile.BytesOf(image));
            AreSame(monday, await node.BytesAsync("db@monday"));
        });

    [Fact]
    public Task FullCopiesAreAnnouncedAndAStandbyThatCannotFitIsRefused()
    {
        const string Advice = "pool.img --size 2G --replaces data";
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        return SmallSites.RunAsync(
            async (a, b) =>
            {
                Assert.Contains(Advice, (await b.AskAsync("doctor")).Output);
                Assert.DoesNotContain("reflinks", (await a.AskAsync("doctor")).Output);
                _ = await b.CreateFullAsync("web", 1, seed: 1);
                Assert.Contains(Advice, (await b.TypeAsync("snapshot create web")).Done().Error);
                Assert.Equal("", (await b.TypeAsync("snapshot create web")).Done().Error);
                Assert.Contains(Advice, (await b.TypeAsync("snapshot schedule set web --daily 1")).Error);

                _ = await a.CreateFullAsync("db", 12, seed: 1);
                (await b.FollowAsync(a, "db")).Refused(1, "none fits", Advice);
                Assert.Null(await b.VolumeAsync("db"));
                await a.ServeAsync(new VolumeRequest { Name = "thin", SizeBytes = 64 * Mebibyte });
                _ = await a.FillAsync("thin", 1, seed: 1);
                Assert.Contains(Advice, (await b.FollowAsync(a, "thin", "--wait")).Done().Error);
            },
            both =>
            {
                both.Beta.Settings["snapshot_room"] = "8M";
                return Task.WhenAll(both.Disks[0].MountAsync("xfs", 400), both.Disks[1].MountExt4Async(4000));
            });
    }

    // Short runs of sectors, all in flight at once, with some left out between them.
    private static async Task RewriteAsync(TestNode node, byte[] bytes, int seed)
    {
        var random = new Random(seed);
        using NbdClient client = await NbdClient.ConnectAsync(node.SocketOf("db"), "db", default);
        List<Task<uint>> requests = [];
        for (int at = 0, length; at < bytes.Length; at += length + random.Next(2) * Sector)
        {
            length = Math.Min(bytes.Length - at, random.Next(1, 20) * Sector);
            if (random.Next(4) == 0)
            {
                Array.Clear(bytes, at, length);
                requests.Add(client.ZeroAsync(at, length));
            }
            else
            {
                random.NextBytes(bytes.AsSpan(at, length));
                requests.Add(client.WriteAsync(at, bytes.AsMemory(at, length), isFua: false));
            }
        }

        Assert.All(await Task.WhenAll(requests).WaitAsync(Wait.Limit), error => Assert.Equal(0u, error));
    }
}
