using System.Text.Json;
using Ublk.ControlPlane.Identity;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Drills;

/// <summary>The audit logs of real daemons.</summary>
public sealed class AuditTests
{
    [Fact]
    public async Task EventsOutlastAKillAndAFullDiskAndComeFromAllNodes()
    {
        Assert.SkipUnless(Signals.IsRoot, "disks in memory need root");
        await using TestCluster cluster = await TestCluster.StartAsync(diskMebibytes: 100);
        await cluster.GuardAsync(async () =>
        {
            await cluster.Beta.DoAsync("volume", "create", "db", "--size", "16M");
            cluster.Disks[2].Fill();
            for (int i = 0; i < 20; i++)
            {
                (await cluster.Gamma.AskAsync("volume", "delete", $"none{i}", "--yes")).Refused(5);
            }

            await cluster.Gamma.KillAsync();
            (await cluster.Alpha.AskAsync("events", "--since", "1h")).Refused(8, "node gamma are missing");
            cluster.Disks[2].MakeRoom();
            await cluster.Gamma.StartAsync();
            Outcome? all = null;
            await Wait.UntilAsync(
                async () =>
                    (all = await cluster.Alpha.AskAsync("events", "--since", "1h", "--json")).Code == 0,
                () => all!.Text);
            JsonElement[] records =
            [
                .. all!.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                    .Select(line => JsonElement.Parse(line)),
            ];
            int Count(string node, string kind, string text) => records.Count(one =>
                $"{one.GetProperty("node")} {one.GetProperty("kind")}" == $"{node} {kind}" &&
                one.GetProperty("text").GetString()!.Contains(text) &&
                one.Member("uid")?.GetUInt32() == (kind.StartsWith("request", StringComparison.Ordinal)
                    ? 0u : null));
            Assert.Equal(1, Count("beta", "request", "POST /v1/volumes {\"name\":\"db\""));
            Assert.Equal(1, Count("beta", "volume-created", "db"));
            Assert.Equal(20, Count("gamma", "request", "DELETE /v1/volumes/none"));
            Assert.Equal(20, Count("gamma", "request-failed", "there is no volume"));
            Assert.Equal(0, Count("gamma", "request", "GET"));
            Assert.DoesNotContain(JoinToken.Prefix, all.Output);
            await cluster.Alpha.DoAsync("drill", "verify", Path.Combine(cluster.Gamma.Data, "audit"));
        });
    }
}
