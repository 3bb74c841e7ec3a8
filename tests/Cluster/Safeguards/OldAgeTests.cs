using System.Text.Json;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>What is spent or deleted fills no limit, and what expires warns first.</summary>
public sealed class OldAgeTests
{
    [Fact]
    public async Task SpentTokensMakeRoomAndAnAccessWarnsOfItsEnd()
    {
        await using TestCluster cluster =
            await TestCluster.StartAsync(1, set: node => node.SetClock(default));
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            using AdminClient client = node.Client();
            await node.DoAsync("access", "create", "ci", "--role", "read", "--expires", "90d");
            TokenView lasting = await client.CallAsync(
                TokenApi.CreateToken, new TokenRequest { TtlSeconds = 86_400 }, default);
            for (int made = 1; made <= 2 * ClusterRules.MaxTokens; made++)
            {
                _ = await client.CallAsync(
                    TokenApi.CreateToken, new TokenRequest { TtlSeconds = 1 }, default);
            }

            Assert.Contains(await client.CallAsync(TokenApi.Tokens, default), one => one.Id == lasting.Id);
            Assert.DoesNotContain("access ci", (await node.DoAsync("status")).Output);
            node.SetClock(TimeSpan.FromDays(77));
            await node.UntilLoggedAsync("remote-access-expires");
            Assert.Contains("access ci is valid only until", (await node.DoAsync("status")).Output);
        });
    }

    [Fact]
    [Trait("Kind", "Long")]
    public async Task AnAbsentNodeHoldsFewDeletedSnapshots()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode absent) = (cluster.Alpha, cluster.Gamma);
            using AdminClient client = alpha.Client();
            await alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = AdminRequests.Mebibyte });
            _ = await alpha.TakeAsync(AdminRequests.Of("db", "early"));
            await absent.TerminateAsync();
            await TestCluster.UntilChangedAsync(alpha);
            for (int taken = 0; taken < 2 * SnapshotRecord.MaxUnconfirmed; taken++)
            {
                _ = await alpha.TakeAsync(AdminRequests.Of("db", "short"));
                await client.CallAsync(SnapshotApi.DeleteSnapshot.For("db", "short"), default);
            }

            await client.CallAsync(SnapshotApi.DeleteSnapshot.For("db", "early"), default);
            await Wait.UntilAsync(
                () => RecordsAt(alpha) <= SnapshotRecord.MaxUnconfirmed + 1, "the records pile up");
            await absent.StartAsync();
            await Wait.UntilAsync(() => RecordsAt(alpha) + absent.SnapshotCount() == 0, "a snapshot stays");
            Assert.Empty(await alpha.NamesAsync());
        });
    }

    private static int RecordsAt(TestNode node) => JsonSerializer.Deserialize(
        File.ReadAllBytes(Path.Combine(node.Data, "metadata", "cluster.json")),
        MetadataJson.Default.MetadataView)!.State.Volumes.Sum(volume => volume.AllSnapshots.Count);
}
