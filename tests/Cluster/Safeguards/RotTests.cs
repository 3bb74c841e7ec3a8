using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Hypervisors;
using Ublk.Tests.Cluster.Nvme;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Safeguards.Trials;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>
/// With default settings, rot on one replica reaches nobody, and is repaired without a command.
/// </summary>
public sealed class RotTests
{
    private const int Block = 4096;

    [Fact]
    public Task NoFrontendShowsRot() => NvmeBed.RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.ServeAsync("db");
        byte[] bytes = new byte[(await cluster.ViewAsync("db")).GetProperty("sizeBytes").GetInt64()];
        bytes.AsSpan(0, Block).Fill(7);
        using (NbdClient client = await NbdClient.ConnectAsync(alpha.SocketOf("db"), "db", default))
        {
            Assert.Equal(0u, await client.WriteAsync(0, bytes.AsMemory(0, Block), isFua: true));
        }

        await ReadBesideRotAsync(async () =>
            Assert.Equal(StoredContent.Of(bytes), await StoredContent.OfAsync(alpha.SocketOf("db"), "db")));

        // The cluster's scrub may be quicker than the writer's own repair.
        await alpha.UntilPrintedAsync("events --since 1h --node alpha --json", "-repaired\"");

        await alpha.DoAsync(
            "volume", "attach", "db", "--nvme", NvmeBed.Host, "--nvme-secret", "none", "--wait");
        await ReadBesideRotAsync(async () =>
        {
            await using var host = NvmeBed.Connect((await alpha.ExportOfAsync("db")).Subsystem, alpha);
            Assert.Equal(7, await host.ReadAsync());
        });

        await alpha.DoAsync("volume", "attach", "db", "--vhost-user");
        await ReadBesideRotAsync(async () =>
        {
            using var guest = new TestFrontend();
            _ = await VhostUserTests.ConnectAsync(alpha, guest, "db");
            Assert.Equal(0, guest.Rings[0].Request(0, 0, (TestRing.Data, Block)));
            Assert.Equal(Block, guest.Memory.Slice(TestRing.Data, Block).Count((byte)7));
        });

        async Task ReadBesideRotAsync(Func<Task> read)
        {
            await cluster.AllHaveAsync("db", bytes);
            await ImageFile.RotAsync(await ImageOnAsync(cluster, alpha), 100);
            await read();
            await cluster.AllHaveAsync("db", bytes);
            await alpha.DoAsync("volume", "detach", "db", "--force", "--yes");
        }
    });

    [Theory]
    [InlineData("ext4")]
    [InlineData("xfs")]
    public Task NoCopyGetsRot(string filesystem) => OnDisksAsync(3, filesystem, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 4, "alpha", "beta");
        await cluster.AllHaveAsync("db", bytes);
        await alpha.DoAsync("volume", "detach", "db");
        await cluster.RestartAllAsync();

        // Each replica has its own rot, so that whichever is the source has some.
        await RotBothAsync();
        await alpha.DoAsync("volume", "add-replica", "db", "--node", "gamma");
        AreSame(bytes, ImageFile.BytesOf(await ImageOnAsync(cluster, cluster.Gamma)));
        await RotBothAsync();
        await alpha.DoAsync("snapshot", "create", "db", "--name", "one");
        AreSame(bytes, await alpha.BytesAsync("db@one"));
        await alpha.DoAsync("volume", "create", "clone", "--from", "db@one");
        AreSame(bytes, await alpha.BytesAsync("clone"));

        await RotBothAsync();
        string repository = Path.Combine(alpha.Data, "..", "backups"), restored = $"{repository}.raw";
        await alpha.DoAsync("backup", "init", repository);
        await alpha.DoAsync("backup", "run", repository, "db");
        await alpha.DoAsync("backup", "restore", repository, "db", restored);
        AreSame(bytes, await File.ReadAllBytesAsync(restored));

        async Task RotBothAsync()
        {
            await ImageFile.RotAsync(await ImageOnAsync(cluster, alpha), 100);
            await ImageFile.RotAsync(await ImageOnAsync(cluster, cluster.Beta), Mebibyte + 100);
        }
    });

    [Fact]
    public Task ADetachedVolumeAndItsSnapshotAreRepaired() => OnDisksAsync(2, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 4);
        _ = await alpha.TakeAsync(Of("db", "old"));
        await alpha.DoAsync("volume", "detach", "db");
        string copy = SnapshotCluster.ImageOf(alpha, "old")!;
        await ImageFile.RotAsync(copy);
        await ImageFile.RotAsync(await ImageOnAsync(cluster, alpha));
        AreSame(bytes, await alpha.BytesAsync("db@old"));

        // The read finds the damage and fails, unless the block is still hot and so repaired before it.
        using AdminClient client = alpha.Client();
        Exception? failure = await Record.ExceptionAsync(async () =>
        {
            await using SnapshotReading cut =
                await client.OpenAsync(new() { Volume = "db", Node = "alpha", Local = true });
            AreSame(bytes, await cut.BytesAsync());
        });
        Assert.True(failure is null or IOException or CommandException, $"{failure}");
        await cluster.AllHaveAsync("db", bytes);
        await Wait.UntilAsync(() => ImageFile.BytesOf(copy).SequenceEqual(bytes));
    });

    [Fact]
    public Task RotInAChecksumFileDestroysNothing() => OnDisksAsync(3, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 4 * Mebibyte });
        string sums = await ImageOnAsync(cluster, alpha) + ".qsums";
        await cluster.Gamma.TerminateAsync();
        byte[] bytes = await alpha.FillAsync("db", 4, seed: 1);
        await alpha.TerminateAsync();
        await ImageFile.RotAsync(sums, Block + 40);
        await Task.WhenAll(alpha.StartAsync(), cluster.Gamma.StartAsync());
        await cluster.AllHaveAsync("db", bytes);
        await TestCluster.UntilInSyncAsync(alpha, "db");
        Assert.Equal(StoredContent.Of(bytes), await StoredContent.OfAsync(alpha.SocketOf("db"), "db"));

        // Without its header, the whole file is replaced.
        await alpha.TerminateAsync();
        await ImageFile.RotAsync(sums, 100);
        await alpha.StartAsync();
        await alpha.UntilEventAsync(EventKinds.ChecksumsLost);
        await alpha.UntilEventAsync(EventKinds.Scrubbed);
        await ImageFile.RotAsync(await ImageOnAsync(cluster, alpha));
        Assert.Equal(StoredContent.Of(bytes), await StoredContent.OfAsync(alpha.SocketOf("db"), "db"));
    });

    [Fact]
    public Task ADiskThatKeepsReturningWrongBytesGetsNoNewReplicas() =>
        OnDisksAsync(3, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 4);
        await cluster.AllHaveAsync("db", bytes);
        string image = await ImageOnAsync(cluster, alpha), folder = Path.GetDirectoryName(image)!;
        foreach (int days in (int[])[1, 29, 31])
        {
            string then = $"{DateTimeOffset.UtcNow.AddDays(-days):yyyyMMdd'T'HHmm'Z'}";
            await File.WriteAllBytesAsync(Path.Combine(folder, $"corruption-{then}"), []);
        }

        await alpha.DoAsync("volume", "create", "before", "--size", "4M", "--replicas", "3");
        await ImageFile.RotAsync(image);
        Assert.Equal(StoredContent.Of(bytes), await StoredContent.OfAsync(alpha.SocketOf("db"), "db"));
        await alpha.UntilPrintedAsync("disk list", "has returned wrong bytes 3 times");
        Outcome refused = await alpha.AskAsync("volume", "create", "new", "--size", "4M", "--replicas", "3");
        Assert.Contains("wrong bytes", refused.Error, StringComparison.Ordinal);

        Array.ForEach(Directory.GetFiles(folder, "corruption-*"), File.Delete);
        await alpha.DoAsync("volume", "create", "new", "--size", "4M", "--replicas", "3");
    });

    [Fact]
    public Task ScrubsAreMonthlyAndTheSettingsChangeInUse() => OnDisksAsync(1, "ext4", async cluster =>
    {
        await cluster.Alpha.ServeAsync("db");
        JsonElement usual = await cluster.ViewAsync("db");
        Assert.Equal(30 * 86_400, usual.GetProperty("scrubSeconds").GetInt32());
        Assert.InRange(usual.GetProperty("scrubDueAt").GetDateTimeOffset(), DateTimeOffset.UtcNow,
            DateTimeOffset.UtcNow.AddDays(31));
        await cluster.Alpha.DoAsync("volume", "set", "db", "--scrub", "never", "--checksums");
        JsonElement changed = await cluster.ViewAsync("db");
        Assert.Null(changed.Member("scrubDueAt"));
        Assert.True(changed.GetProperty("hasChecksums").GetBoolean());
    });

    // One volume is attached and one is not. Rot that is older than the checksums is outvoted.
    [Fact]
    public async Task VolumesOfTheReleaseGetChecksumsWithoutACommand()
    {
        string[] released = await ReleasedProgram.CommandAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(
            set: node => node.Program = node.OperatorProgram = released);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            byte[] bytes = await alpha.ServeFullAsync("db", 4), idle = await alpha.ServeFullAsync("idle", 2);
            await cluster.AllHaveAsync("idle", idle);
            await alpha.DoAsync("volume", "detach", "idle");
            await ImageFile.RotAsync((await cluster.ImagesAsync("idle"))[1]);
            foreach (TestNode node in cluster.Nodes.Reverse())
            {
                Assert.False(File.Exists(await ImageOnAsync(cluster, cluster.Gamma) + ".qsums"));
                await alpha.DoAsync("upgrade", "plan", "--node", node.Name, "--wait");
                await node.RestartAsync(node.OperatorProgram = Qublk.Command);
                if (node == cluster.Gamma)
                {
                    _ = await node.TellsAsync("db", "node-versions-differ");
                }
            }

            string state = Path.Combine(alpha.Data, "metadata", "cluster.json");
            await Wait.UntilAsync(
                async () => (await File.ReadAllTextAsync(state)).Split("isConverted").Length == 3,
                () => "the volumes are not converted");
            await cluster.AllHaveAsync("idle", idle);
            await ImageFile.RotAsync(await ImageOnAsync(cluster, alpha), Mebibyte);
            Assert.Equal(StoredContent.Of(bytes), await StoredContent.OfAsync(alpha.SocketOf("db"), "db"));
            await cluster.AllHaveAsync("db", bytes);
        });
    }

    private static async Task<string> ImageOnAsync(TestCluster cluster, TestNode node) =>
        (await cluster.ImagesAsync("db")).Single(one => one.StartsWith(node.Data, StringComparison.Ordinal));
}
