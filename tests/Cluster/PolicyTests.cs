using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Names, labels, protection, read-only use, and what a controller relies on.</summary>
public sealed class PolicyTests
{
    [Fact]
    public async Task SnapshotsAndIncrementsFollowARenamedVolume()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, string repository) = (cluster.Alpha, cluster.Alpha.Run + "-backups");
            await alpha.ServeAsync("db");
            byte[] bytes = await alpha.FillAsync("db", 4, seed: 1);
            await alpha.DoAsync("snapshot", "create", "db", "--name", "first", "--local");
            await alpha.DoAsync("backup", "init", repository);
            JsonElement first =
                (await alpha.DoAsync("backup", "run", repository, "db", "--local", "--json")).Json;
            Assert.Equal((409, "attached"),
                await alpha.RefusalOfAsync("POST", "volumes/db/rename", """{"name":"shop"}"""));
            await alpha.DoAsync("volume", "detach", "db");
            await alpha.DoAsync("volume", "rename", "db", "shop");

            // The old name is another volume's now.
            await alpha.CreateAsync("db");
            Assert.Equal(["shop@first"], await alpha.NamesAsync());
            AdminRequests.AreSame(bytes, (await alpha.BytesAsync("shop@first"))[..bytes.Length]);
            JsonElement next = (await alpha.DoAsync("backup", "run", repository, "shop", "--json")).Json;
            Assert.Equal((first.GetProperty("backup").GetString(), 0),
                (next.GetProperty("parent").GetString(), next.GetProperty("readBytes").GetInt32()));
            await alpha.DoAsync("backup", "restore", repository, "shop", repository + ".raw");
            AdminRequests.AreSame(bytes, ImageFile.BytesOf(repository + ".raw")[..bytes.Length]);
            await alpha.DoAsync("snapshot", "delete", "shop@first", "--yes");
            await alpha.UntilLoggedAsync("snapshot shop@first on node alpha");
        });
    }

    [Fact]
    public async Task PoliciesAreAppliedExportedSelectedAndWatched()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, string file) = (cluster.Alpha, cluster.Alpha.Run + "-volumes.yaml");
            await alpha.CreateAsync("db", "--label", "tier=gold,old=1");
            await File.WriteAllTextAsync(file, """
                volumes:
                  - {name: db, protection: on, scrub: weekly, limit-iops: 500,
                      labels: {a.io/app: Shop, old: null}}
                  - {name: web, size: 1M, local: follow, limit-bandwidth: 100MB/s, limit-burst: 1m,
                     attachment: {node: alpha, nbd: true, read-only: true}}
                """);
            await alpha.DoAsync("apply", file, "--yes");
            await File.WriteAllTextAsync(file, (await alpha.DoAsync("volume", "list", "--export")).Output);
            JsonElement again = (await alpha.DoAsync("apply", file, "--yes", "--json")).Json;
            Assert.False(again.GetProperty("changed").GetBoolean());
            Assert.All(
                ["protection: \"on\"", "scrub: weekly", "a.io/app: Shop", "tier: gold", "limit-burst: 1m",
                    "read-only: true"],
                line => Assert.Contains(line, File.ReadAllText(file)));
            foreach ((string selector, string names) in
                new[] { ("tier=gold,a.io/app", "db"), ("tier!=gold", "web"), ("old", "") })
            {
                JsonElement found = (await alpha.DoAsync("volume", "list", "-l", selector, "--json")).Json;
                Assert.Equal(
                    names, string.Concat(found.EnumerateArray().Select(one => one.GetProperty("name"))));
            }

            ulong revision = (await alpha.GetAsync("watch")).GetProperty("revision").GetUInt64();
            Task<JsonElement> watch = alpha.GetAsync($"watch?after={revision}");
            (await alpha.AskAsync("volume", "label", "db", "owner=a", "--if", "tier-")).Refused(
                6, "tier of volume db is gold");
            Assert.Equal((409, "protected"), await alpha.RefusalOfAsync("DELETE", "volumes/db"));
            Assert.Equal((409, "exists"),
                await alpha.RefusalOfAsync("POST", "volumes/db/rename", """{"name":"web"}"""));
            Assert.Equal((507, "no-space"),
                await alpha.RefusalOfAsync("POST", "volumes", $$"""{"name":"x","sizeBytes":{{1L << 46}}}"""));
            Assert.Equal((507, "no-space"),
                await alpha.RefusalOfAsync("POST", "volumes/db/resize", $$"""{"sizeBytes":{{1L << 46}}}"""));
            await alpha.DoAsync("volume", "label", "db", "owner=a", "--if", "owner-");
            JsonElement seen = await watch;
            seen = seen.GetProperty("revision").GetUInt64() > revision ? seen
                : await alpha.GetAsync($"watch?after={revision}");
            Assert.Equal([true, false], seen.GetProperty("volumes").EnumerateArray().Select(
                one => one.GetProperty("version").GetUInt64() > revision));
            foreach (string word in new[] { "off", "on" })
            {
                Outcome set = await alpha.DoAsync("volume", "set", "db", "--protection", word, "--json");
                Assert.Equal(word == "on", set.Json.Member("isProtected") is not null);
            }

            await alpha.DoAsync("volume", "unprotect", "db");
            await alpha.DoAsync("volume", "delete", "db", "--yes");
        });
    }

    [Fact]
    public async Task AReadOnlyVolumeStaysSoAfterAFailoverAndALateRequestHitsNoNewHolder()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await beta.ServeAsync("db", "--failover", "auto");
            byte[] bytes = await beta.FillAsync("db", 1, seed: 1);
            (await beta.AskAsync("volume", "attach", "db", "--read-only", "--nbd")).Refused(
                6, "different options");
            await beta.DoAsync("volume", "detach", "db", "--holder", "beta");
            await alpha.DoAsync("volume", "attach", "db", "--node", "beta", "--read-only", "--nbd");
            await beta.KillAsync();
            TestNode next = await cluster.NextHostAsync("db", beta);
            TestNode third = cluster.Nodes.Single(node => node != beta && node != next);
            Assert.Equal((409, "other-holder"), await third.RefusalOfAsync(
                "POST", "volumes/db/detach", """{"isForced":true,"holder":"beta"}"""));
            (await third.AskAsync(
                "volume", "attach", "db", "--takeover", "--holder", "beta", "--yes", "--nbd"))
                .Refused(6, $"node {next.Name} has volume db");
            await TestCluster.UntilVolumeAsync(
                next, "db", db => db.GetProperty("attachment").Member("nbd") is not null, "is exported");
            using (NbdClient client = await NbdClient.ConnectAsync(next.SocketOf("db"), "db", default))
            {
                Assert.NotEqual(0u, await client.WriteAsync(0, new byte[4096], isFua: true));
                Assert.NotEqual(0u, await client.ZeroAsync(0, 4096));
                byte[] read = new byte[bytes.Length];
                Assert.Equal(0u, await client.ReadAsync(0, read));
                AdminRequests.AreSame(bytes, read);
            }

            await third.DoAsync(
                "volume", "attach", "db", "--takeover", "--holder", next.Name, "--yes", "--writable");
            _ = await third.FillAsync("db", 1, seed: 2);
        });
    }
}
