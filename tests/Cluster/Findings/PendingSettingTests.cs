using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>Settings that are changed while a volume is in use, and apply only to its next writer.</summary>
public sealed class PendingSettingTests
{
    private const string Pending = "still runs with --ack applied and --on-quorum-loss suspend";

    [Fact]
    public async Task DurableWritesArePromisedOnlyWhenAPowerCutKeepsThem()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster =
            await TestCluster.StartAsync(nodes: 1, diskMebibytes: 256, isVolatile: true);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = Mebibyte, Replicas = 1 });
            Outcome set =
                await node.DoAsync("volume", "set", "db", "--ack", "durable", "--on-quorum-loss", "error");
            string shown = (await node.DoAsync("volume", "show", "db")).Output;
            Assert.DoesNotContain("stable storage", shown);
            Assert.Contains("requests wait", shown);
            string file = Path.Combine(node.Run, "volumes.yaml");
            await File.WriteAllTextAsync(file, "volumes:\n- name: db\n  ack: durable\n");
            string applied = (await node.DoAsync("apply", file)).Output;
            string status = (await node.DoAsync("status")).Output;
            Assert.All([set.Output, shown, applied, status], text => Assert.Contains(Pending, text));
            await node.TellsAsync("db", "setting-pending", "single-acknowledgement-volatile");
            JsonElement attachment = (await node.VolumeAsync("db"))!.Value.GetProperty("attachment");
            Assert.Equal("applied", attachment.GetProperty("acknowledges").GetString());
            Assert.Equal("suspend", attachment.GetProperty("onQuorumLoss").GetString());

            await node.DoAsync("volume", "detach", "db");
            await node.DoAsync("volume", "attach", "db", "--nbd");
            shown = (await node.DoAsync("volume", "show", "db")).Output;
            Assert.Contains("stable storage", shown);
            Assert.DoesNotContain("still runs", shown);
            byte[] bytes = new byte[Mebibyte];
            new Random(1).NextBytes(bytes);
            using NbdClient client = await NbdClient.ConnectAsync(node.SocketOf("db"), "db", default);
            Assert.Equal(0u, await client.WriteAsync(0, bytes, isFua: false).WaitAsync(Wait.Limit));
            await cluster.CutPowerAsync(0);
            await cluster.VolatileDisks[0].PowerOnAsync();
            string image = Directory.GetFiles(node.FolderOf(null), "*.img").Single();
            AreSame(bytes, await File.ReadAllBytesAsync(image));
        });
    }
}
