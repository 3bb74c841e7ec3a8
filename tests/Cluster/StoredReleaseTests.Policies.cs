using System.Text.Json;
using System.Text.Json.Nodes;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <content>
/// What is stored since 788a804: disks, policies, replicated snapshots, named schedules and a standby. They
/// were stored years ago by the daemons' clocks, so all scheduled work is due at the start.
/// </content>
public sealed partial class StoredReleaseTests
{
    private const int Busy = 6;

    // The members of a volume and of a schedule that change without an operator.
    private static readonly string[] s_changing =
    [
        "configuration", "isChanging", "health", "nextLoss", "outlook", "attachment", "scrubDueAt",
        "lastBackup", "lastRun", "ageSeconds", "isBehind", "isReceiving",
    ];

    private static readonly string[] s_changingOfScheduledSnapshots =
        ["count", "newestAt", "fit", "isOverdue"];

    private static async Task UsePoliciesAndStandbyAsync(
        TestCluster cluster, string kept, IReadOnlyDictionary<string, StoredContent> content)
    {
        // While its source is down, the standby still has the stored point.
        await AssertSettingsAsync(cluster.Alpha, kept);
        await using var source = new TestNode("delta", $"{Network}.4", Path.Combine(kept, "delta"));
        source.Settings["remote"] = $"{source.Address}:7454";
        source.Settings["unit_directory"] = $"{kept}/units";
        await source.StartAsync();
        await UntilLevelHasRisenAsync(source);

        if (File.Exists($"{kept}/delta.json"))
        {
            Assert.Equal(content["moved"], StoredContent.Of(await cluster.Alpha.BytesAsync("moved")));
            Assert.Equal(content["outside@wanted"], StoredContent.Of(await cluster.Alpha.BytesAsync("copy")));
            await UseServiceAndGroupsAsync(source, kept, content);
        }

        await AssertSnapshotsAsync(cluster, source, content);
        await AssertBackupsAsync(cluster, kept, content);
        await UseDisksAndPoliciesAsync(cluster, content);
        await SwitchSitesAsync(cluster, source, content["source"]);
    }

    private static async Task AssertSettingsAsync(TestNode node, string kept)
    {
        JsonNode Stored(string name) => JsonNode.Parse(File.ReadAllText($"{kept}/{name}.json"))!;
        foreach (JsonNode? volume in Stored("status")["volumes"]!.AsArray())
        {
            // They are compared by their bytes.
            volume!.AsObject().Remove("replicas");
            volume.AsObject().Remove("snapshots");
            AssertKept(volume, JsonNode.Parse($"{await node.VolumeAsync($"{volume["name"]}")}"));
        }

        foreach (string kind in new[] { "snapshot", "backup" })
        {
            Outcome listed = await node.DoAsync(kind, "schedule", "list", "--json");
            AssertKept(Stored($"{kind}-schedules"), JsonNode.Parse(listed.Output));
        }
    }

    // Today's objects may have more members.
    private static void AssertKept(JsonNode? then, JsonNode? now)
    {
        switch (then, now)
        {
            case (JsonObject members, JsonObject):
                string[] changing =
                    members.GetPath().EndsWith(".scheduledSnapshots", StringComparison.Ordinal)
                        ? s_changingOfScheduledSnapshots : s_changing;
                Assert.All(
                    members.ExceptBy(changing, member => member.Key, StringComparer.Ordinal),
                    member => AssertKept(member.Value, now[member.Key]));
                break;
            case (JsonArray before, JsonArray after) when before.Count == after.Count:
                Assert.All(before.Zip(after), pair => AssertKept(pair.First, pair.Second));
                break;
            default:
                Assert.True(JsonNode.DeepEquals(then, now), $"{then?.GetPath()} was {then}, and is '{now}'");
                break;
        }
    }

    private static async Task AssertSnapshotsAsync(
        TestCluster cluster, TestNode delta, IReadOnlyDictionary<string, StoredContent> content)
    {
        foreach (string volume in new[] { "pair", "gold" })
        {
            string? taken = null;
            await Wait.UntilAsync(
                async () => (taken = (await cluster.Alpha.NamesAsync()).FirstOrDefault(name =>
                    name.StartsWith($"{volume}@auto-", StringComparison.Ordinal) &&
                    !content.ContainsKey(name))) is not null,
                () => $"the schedule of volume {volume} takes no snapshot");
            Assert.Equal(content[volume], StoredContent.Of(await cluster.Alpha.BytesAsync(taken!)));
        }

        foreach (string name in content.Keys.Where(name => name.Contains('@')))
        {
            if (await cluster.Alpha.VolumeAsync(name.Split('@')[0]) is null)
            {
                Assert.Equal(content[name], StoredContent.Of(await delta.BytesAsync(name)));
                continue;
            }

            // Gamma has to fetch the copy that it has missed.
            Assert.Equal(content[name], StoredContent.Of(await cluster.Gamma.BytesAsync(name)));
            await UntilCopiedAsync(cluster, name, content[name]);
        }
    }

    private static async Task AssertBackupsAsync(
        TestCluster cluster, string kept, IReadOnlyDictionary<string, StoredContent> content)
    {
        foreach ((TestNode node, string name) in new[] { (cluster.Alpha, "own"), (cluster.Beta, "named") })
        {
            string repository = $"{kept}/backups-{name}", image = $"{kept}/gold.restored";
            await node.UntilLoggedAsync($"backups-{name} is done");
            HashSet<StoredContent> restored = [];
            foreach (JsonElement backup in await BackupsInAsync(node, repository))
            {
                await node.DoAsync(
                    "backup", "restore", repository, $"{backup.GetProperty("backup")}", image, "--overwrite");
                restored.Add(await StoredContent.OfAsync(image));
            }

            Assert.Equal([content["gold@first"], content["gold"]], restored);
        }

        Assert.Single(
            await BackupsInAsync(cluster.Alpha, $"{kept}/backups-db"),
            one => one.GetProperty("isProtected").GetBoolean());
    }

    private static async Task<JsonElement[]> BackupsInAsync(TestNode node, string repository) =>
    [
        .. (await node.DoAsync("backup", "list", repository, "--json")).Json.GetProperty("backups")
            .EnumerateArray(),
    ];

    private static async Task UseDisksAndPoliciesAsync(
        TestCluster cluster, IReadOnlyDictionary<string, StoredContent> content)
    {
        TestNode alpha = cluster.Alpha;
        await TestCluster.UntilVolumeAsync(
            alpha, "gold", one => one.Member("isScrubOverdue") is null, "has had its scheduled scrub");
        Assert.Equal(content["gold"], await StoredContent.OfAsync(alpha.SocketOf("gold"), "gold"));
        await cluster.DetachAndCompareAsync(alpha, "gold");
        (await alpha.AskAsync("volume", "delete", "gold", "--yes")).Refused(Busy, "protected");

        await alpha.DoAsync("snapshot", "rollback", "gold@first", "--yes");
        await alpha.DoAsync("volume", "create", "clone", "--from", "gold@second", "--class", "nvme");
        foreach ((string volume, string source) in new[] { ("gold", "gold@first"), ("clone", "gold@second") })
        {
            Assert.Equal(content[source], StoredContent.Of(await alpha.BytesAsync(volume)));
            Assert.All(
                cluster.ImagesOf((await alpha.VolumeAsync(volume))!.Value),
                image => Assert.Contains("/fast/", image));
        }

        await GoOnAsync(cluster, "gold", (int)(content["gold"].SizeBytes / BlockRecord.Bytes));
    }

    // The standby fetches what the release wrote after its point, and in a switch what is written today.
    private static async Task SwitchSitesAsync(TestCluster cluster, TestNode source, StoredContent content)
    {
        TestNode alpha = cluster.Alpha;
        await TwoSites.UntilAsync(
            alpha, one => !one.GetProperty("isBehind").GetBoolean(), "follows", "follower");
        JsonElement point = (await TwoSites.StandbyAsync(alpha, "follower")).GetProperty("point");
        await Wait.UntilAsync(
            async () => (await alpha.NamesAsync()).Contains($"follower@{point}", StringComparer.Ordinal),
            () => $"the standby does not keep {point}");
        Assert.Equal(content, StoredContent.Of(await alpha.BytesAsync($"follower@{point}")));

        await TestCluster.UntilServedAsync(source, "source", source);
        await source.FillAsync("source", 1, seed: 1);
        StoredContent written = await StoredContent.OfAsync(source.SocketOf("source"), "source");
        await source.DoAsync("volume", "detach", "source");
        await alpha.DoAsync("standby", "promote", "follower", "--yes");
        await alpha.DoAsync("volume", "attach", "follower", "--nbd");
        Assert.Equal(written, await StoredContent.OfAsync(alpha.SocketOf("follower"), "follower"));
        await cluster.DetachAndCompareAsync(alpha, "follower");
    }
}
