using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>Schedules that belong to the cluster, and what a restore brings back.</summary>
public sealed class NamedScheduleTests
{
    [Fact]
    public async Task SchedulesFollowLabelsAndOutliveTheirNode()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
            string repository = $"{Path.GetDirectoryName(alpha.Log)}/repository";
            await alpha.DoAsync("backup", "init", repository);
            await gamma.DoAsync(
                "backup", "schedule", "set", repository, "--name", "offsite", "-l", "tier=gold", "--every",
                "week", "--keep-yearly", "2");
            await alpha.DoAsync(
                "snapshot", "schedule", "set", "--name", "long", "-l", "tier", "--yearly", "1");
            string[] placed = ["--node", "alpha", "--node", "beta"];
            await alpha.CreateAsync("other", placed);
            await alpha.CreateAsync(
                "db", [.. placed, "--label", "tier=gold", "--checksums", "--limit-iops", "500"]);
            await gamma.UntilLoggedAsync("volume db: backup-done");
            await Wait.UntilAsync(
                async () => await alpha.NamesAsync() is [var only] &&
                    only.StartsWith("db@auto-", StringComparison.Ordinal),
                () => "the labelled volume alone has no snapshot");

            await alpha.DoAsync("node", "drain", "gamma");
            await alpha.UntilLoggedAsync("volume db: backup-done");
            Assert.Contains("alpha", (await gamma.DoAsync("backup", "schedule", "list")).Output);
            await alpha.DoAsync("snapshot", "schedule", "clear", "--name", "long");
            Assert.Contains("no named", (await alpha.DoAsync("snapshot", "schedule", "list")).Output);
            await alpha.DoAsync("backup", "schedule", "clear", "--name", "offsite");

            string[] restore = ["--from-backup", $"{repository}:db", "--json"];
            JsonElement same = (await alpha.DoAsync(["volume", "create", "same", .. restore])).Json;
            Assert.Equal(
                (2, true, "gold", 500),
                (same.GetProperty("replicas").GetArrayLength(), same.GetProperty("hasChecksums").GetBoolean(),
                    same.GetProperty("labels").GetProperty("tier").GetString(),
                    same.GetProperty("limitIops").GetInt32()));
            JsonElement plain =
                (await alpha.DoAsync(["volume", "create", "plain", "--no-settings", .. restore])).Json;
            Assert.False(plain.GetProperty("hasChecksums").GetBoolean());
            Assert.Null(plain.Member("labels"));
        });
    }
}
