using System.Text.Json;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Cluster.Nvme;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using NvmeClient = Ublk.Node.Drills.History.NvmeClient;

namespace Ublk.Tests.Cluster;

/// <summary>The current program opens and keeps using data that a release has stored.</summary>
public sealed partial class StoredReleaseTests : IDisposable
{
    // The stored metadata has these addresses, and the paths of disks and repositories in this directory.
    private const string Network = "127.40.0";
    private const string Home = "/var/tmp/qublk-stored";

    private static readonly string[] s_ofNodes = ["id", "name", "address", "domain", "standing", "isVoter"];

    private static readonly string[] s_ofVolumes =
    [
        "name", "id", "sizeBytes", "blockBytes", "hasChecksums", "acknowledges", "onQuorumLoss", "failover",
        "standing", "writeQuorum",
    ];

    private static readonly string[] s_ofJobs = ["id", "stage", "exitCode", "beganAt"];
    private static readonly string[] s_inTitles = ["kind", "node", "volumes", "replica"];

    public static TheoryData<string> Releases() => [.. StoredRelease.Names];

    public void Dispose() => File.Delete(Home);

    // Its host has booted since, and gamma had missed the last writes.
    [Theory]
    [MemberData(nameof(Releases))]
    public async Task AClusterStoredByAReleaseStartsWithItsData(string release)
    {
        string kept = "";
        await using TestCluster cluster = await TestCluster.ReopenAsync(Network, async directory =>
        {
            kept = directory;
            File.Delete(Home);
            Directory.CreateSymbolicLink(Home, directory);
            new StoredRelease(release).Unpack(directory);
            foreach (string image in Directory.EnumerateFiles(
                Path.Combine(kept, "gamma", "data", "replicas"), "*.img"))
            {
                IReadOnlyDictionary<string, StoredContent> last = StoredRelease.ContentIn(kept);
                Assert.DoesNotContain(await StoredContent.OfAsync(image), new[] { last["db"], last["sums"] });
            }
        });
        await cluster.GuardAsync(async () =>
        {
            await TestCluster.UntilServedAsync(cluster.Gamma, "db", cluster.Alpha);
            await TestCluster.UntilServedAsync(cluster.Gamma, "sums", cluster.Beta);
            await UntilLevelHasRisenAsync(cluster.Gamma);
            AssertKnown($"{kept}/status.json", await cluster.Gamma.StatusAsync());
            IReadOnlyDictionary<string, StoredContent> content = StoredRelease.ContentIn(kept);
            if (Directory.Exists($"{kept}/backups-db"))
            {
                await AssertLaterFormatsAsync(cluster, kept, content);
            }

            if (content.ContainsKey("gold"))
            {
                await UsePoliciesAndStandbyAsync(cluster, kept, content);
            }

            if (content.TryGetValue("outside", out StoredContent? outside))
            {
                await UseNvmeAsync(cluster, outside);
            }

            foreach ((string volume, TestNode host) in
                new[] { ("db", cluster.Alpha), ("sums", cluster.Beta) })
            {
                Assert.Equal(content[volume], await StoredContent.OfAsync(host.SocketOf(volume), volume));
                await host.DoAsync("volume", "scrub", volume);
                string image = cluster.ImagesOf((await host.VolumeAsync(volume))!.Value)[^1];
                await cluster.DetachAndCompareAsync(host, volume);
                Assert.Equal(content[volume], await StoredContent.OfAsync(image));
                await GoOnAsync(cluster, volume, (int)(content[volume].SizeBytes / BlockRecord.Bytes));
            }

            if (content.TryGetValue("db@monday", out StoredContent? monday))
            {
                // 0.2 stored a single copy that the metadata did not record, so that has to be adopted first.
                await UntilCopiedAsync(cluster, "db@monday", monday);
                await cluster.Alpha.DoAsync("snapshot", "rollback", "db@monday", "--yes");
                Assert.Equal(monday, StoredContent.Of(await cluster.Alpha.BytesAsync("db")));
            }
        });
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task ImagesStoredByAReleaseAreServed(string release)
    {
        DirectoryInfo directory = Directory.CreateTempSubdirectory("ublk-stored-");
        string kept = directory.FullName;
        new StoredRelease(release).Unpack(kept);
        IReadOnlyDictionary<string, StoredContent> content = StoredRelease.ContentIn(kept);
        string[] replicas = [.. Enumerable.Range(1, 3).Select(i => Path.Combine(kept, "mirror", $"{i}.img"))];
        Assert.NotEqual(content["mirror"], await StoredContent.OfAsync(replicas[2]));
        await using (ImageServer mirror = await ImageServer.StartAsync(kept, ["--mirror", .. replicas]))
        {
            Assert.Equal(content["mirror"], await StoredContent.OfAsync(mirror.Socket, ""));
            await Wait.UntilAsync(
                async () => await StoredContent.OfAsync(replicas[2]) == content["mirror"],
                () => "the replica that was away does not get what it has missed");
        }

        await using (ImageServer image = await ImageServer.StartAsync(kept, Path.Combine(kept, "image")))
        {
            Assert.Equal(content["image"], await StoredContent.OfAsync(image.Socket, ""));
        }

        directory.Delete(recursive: true);
    }

    // What the first release did not have: snapshots, backups, drills, the audit log, and logins.
    private static async Task AssertLaterFormatsAsync(
        TestCluster cluster, string kept, IReadOnlyDictionary<string, StoredContent> content)
    {
        TestNode alpha = cluster.Alpha;
        Assert.Equal(content["db@monday"], StoredContent.Of(await alpha.BytesAsync("db@monday")));
        foreach ((string volume, string[] key) in
            new (string, string[])[] { ("db", []), ("sums", ["--key-file", $"{kept}/key"]) })
        {
            string repository = $"{kept}/backups-{volume}", image = $"{kept}/{volume}.restored";
            await alpha.DoAsync(["backup", "verify", repository, .. key]);
            await alpha.DoAsync(["backup", "restore", repository, volume, image, .. key]);
            Assert.Equal(content[volume], await StoredContent.OfAsync(image));
        }

        // The first run upgrades the repository, and the second builds on it.
        string old = $"{kept}/backups-db", again = $"{kept}/db.again";
        foreach (bool isFirst in (bool[])[true, false])
        {
            Outcome run = await alpha.DoAsync("backup", "run", old, "db");
            Assert.Equal(
                (isFirst, !isFirst),
                (run.Error.Contains("has format 2 now"), run.Output.Contains("the increment since")));
            await alpha.DoAsync("backup", "restore", old, "db", again, "--overwrite");
            Assert.Equal(content["db"], await StoredContent.OfAsync(again));
        }

        await alpha.DoAsync("backup", "verify", old);
        await alpha.DoAsync("drill", "verify", $"{alpha.Data}/audit");
        await alpha.DoAsync(
            "drill", "verify", $"{alpha.Data}/drills", "--authority", $"{alpha.Data}/authority.pem");
        Assert.Contains("verdict: PASS", (await alpha.DoAsync("drill", "report")).Output);
        Assert.Contains("prometheus", (await alpha.DoAsync("login", "list")).Output);
        Assert.Contains("workstation", (await alpha.DoAsync("access", "list")).Output);
        Assert.Contains(
            "\"weekly\": 3", (await alpha.DoAsync("snapshot", "schedule", "show", "pair", "--json")).Output);
        Assert.Equal("auto", (await alpha.VolumeAsync("pair"))!.Value.GetProperty("degrade").GetString());
    }

    // The host finds its volume attached, without any command.
    private static async Task UseNvmeAsync(TestCluster cluster, StoredContent content)
    {
        await using NvmeClient host =
            NvmeBed.Connect((await cluster.Alpha.ExportOfAsync("outside")).Subsystem, cluster.Nodes);
        List<byte> read = [];
        byte[] block = new byte[BlockRecord.Bytes];
        while (read.Count < content.SizeBytes)
        {
            Task<int> status = host.TransferAsync(isWrite: false, read.Count, block);
            Assert.Equal(0, await status.WaitAsync(Wait.Limit));
            read.AddRange(block);
        }

        Assert.Equal(content, StoredContent.Of([.. read]));
        Assert.Equal(0, await host.WriteAsync(7, isFua: true));
        Assert.Equal(7, await host.ReadAsync());
    }

    private static Task UntilLevelHasRisenAsync(TestNode node) => TestCluster.UntilAsync(
        node, status => status.Member("level")?.GetInt32() == ClusterRules.Level, "the level has risen");

    // A reader needs only one copy, so this looks at the files.
    private static async Task UntilCopiedAsync(TestCluster cluster, string snapshot, StoredContent content)
    {
        JsonElement volume = (await cluster.Alpha.VolumeAsync(snapshot.Split('@')[0]))!.Value;
        foreach (string folder in cluster.ImagesOf(volume).Select(image => $"{image}.snap"))
        {
            await Wait.UntilAsync(
                async () => Directory.Exists(folder) &&
                    (await Task.WhenAll(Directory.GetFiles(folder, "*.json").Select(
                        record => StoredContent.OfAsync(Path.ChangeExtension(record, "img")))))
                    .Contains(content),
                () => $"{folder} has no copy of {snapshot}");
        }
    }

    // On the node that was behind.
    private static async Task GoOnAsync(TestCluster cluster, string volume, int blocks)
    {
        await cluster.Gamma.DoAsync("volume", "attach", volume, "--nbd");
        string socket = cluster.Gamma.SocketOf(volume);
        using (NbdClient client = await NbdClient.ConnectAsync(socket, volume, CancellationToken.None))
        {
            Assert.Equal(0u, await client.ZeroAsync(0, blocks * BlockRecord.Bytes));
        }

        await using BlockLoad load = await BlockLoad.StartAsync(socket, volume, blocks);
        await load.FinishAsync();
        await cluster.DetachAndCompareAsync(cluster.Gamma, volume);
    }

    private static void AssertKnown(string statusFile, JsonElement today)
    {
        using var then = JsonDocument.Parse(File.ReadAllText(statusFile));
        Assert.Equal(then.RootElement.Member("cluster")?.GetString(), today.Member("cluster")?.GetString());
        foreach ((string list, string[] members) in new[] { ("nodes", s_ofNodes), ("volumes", s_ofVolumes) })
        {
            Assert.Equal(
                then.RootElement.GetProperty(list).EnumerateArray().Select(one => Members(one, members)),
                today.GetProperty(list).EnumerateArray().Select(one => Members(one, members)),
                StringComparer.Ordinal);
        }

        // Up to 0.5, only a job's title stores its kind and its subjects. Older releases did not show them.
        foreach (JsonElement job in then.RootElement.GetProperty("jobs").EnumerateArray())
        {
            JsonElement now = Assert.Single(
                today.GetProperty("jobs").EnumerateArray(),
                one => one.GetProperty("id").GetUInt64() == job.GetProperty("id").GetUInt64());
            string[] members = job.Member("kind") is null ? s_ofJobs : [.. s_ofJobs, .. s_inTitles];
            Assert.Equal(Members(job, members), Members(now, members));
        }
    }

    private static string Members(JsonElement item, string[] names) =>
        string.Join(", ", names.Select(name => $"{name}: {JsonSerializer.Serialize(item.Member(name))}"));
}
