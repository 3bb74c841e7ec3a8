using System.Text.Json;
using System.Text.Json.Nodes;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <content>What is stored since 044a288: a service, groups of backups, and changed blocks.</content>
public sealed partial class StoredReleaseTests
{
    private const int RegionBytes = 1 << 20;

    private static async Task UseServiceAndGroupsAsync(
        TestNode delta, string kept, IReadOnlyDictionary<string, StoredContent> content)
    {
        JsonElement today = await delta.StatusAsync();
        AssertKnown($"{kept}/delta.json", today);
        string stored = await File.ReadAllTextAsync($"{kept}/delta.json");
        JsonNode service = JsonNode.Parse(stored)!["services"]![0]!;
        service.AsObject().Remove("spares");
        AssertKept(service, JsonNode.Parse($"{today.GetProperty("services")[0]}"));

        string repository = $"{kept}/backups-shop", image = $"{kept}/shop.restored";
        async Task AssertRestoredAsync(string backup)
        {
            await delta.DoAsync("backup", "restore", repository, backup, image, "--overwrite");
            Assert.Equal(content[backup], await StoredContent.OfAsync(image));
        }

        JsonElement[] backups = await BackupsInAsync(delta, repository);
        Assert.Equal(4, backups.Length);
        foreach (JsonElement backup in backups)
        {
            Assert.Equal(2, backup.GetProperty("group").GetArrayLength());
            await AssertRestoredAsync($"{backup.GetProperty("backup")}");
        }

        // Without the changed blocks that the release has stored, the increment would read whole regions.
        JsonElement run =
            (await delta.DoAsync("backup", "run", repository, "--service", "shop", "--local", "--json")).Json;
        Assert.NotNull(run.Member("parent"));
        Assert.InRange(run.GetProperty("readBytes").GetInt64(), 1, RegionBytes - 1);
        await delta.DoAsync("backup", "verify", repository);
        foreach (string volume in (string[])["data", "wal"])
        {
            await AssertRestoredAsync(volume);
            Assert.Equal(content[volume], StoredContent.Of(await delta.BytesAsync(volume)));
        }
    }
}
