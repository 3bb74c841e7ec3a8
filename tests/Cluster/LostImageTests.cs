using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>The image of the host's own replica is lost in several ways. Reads stay right.</summary>
public sealed class LostImageTests
{
    private const string Lost = "replica-file-missing";
    private const int Mebibytes = 4;

    [Fact]
    public async Task AnImageThatIsNotTheReplicasOwnIsNeverRead()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Gamma;
            string[] volumes = ["deleted", "shortened", "swapped", "emptied", "erased", "moved", "discarded"];
            Dictionary<string, string> images = [];
            byte[] data = [];
            foreach (string volume in volumes)
            {
                await host.ServeAsync(
                    new VolumeRequest { Name = volume, SizeBytes = Mebibytes * AdminRequests.Mebibyte });
                data = await host.FillAsync(volume, Mebibytes, seed: 1);
                images[volume] = cluster.ImagesOf((await host.VolumeAsync(volume))!.Value)
                    .Single(image => image.StartsWith(host.Data, StringComparison.Ordinal));
            }

            await LoseInUseAsync(cluster, images, data);
            await EmptyInUseAsync(cluster, images);
            await host.TerminateAsync();
            await Qublk.ToolAsync(
                "sh", "-c", $": >\"$0\" && truncate -s {Mebibytes}M \"$0\"", images["erased"]);
            await Qublk.ToolAsync(
                "sh", "-c", "cp \"$0\" \"$0.new\" && mv \"$0.new\" \"$0\"", images["moved"]);
            File.Delete(images["swapped"]);
            await Qublk.ToolAsync(
                "truncate", "-s", $"{Mebibytes}M", images["deleted"], images["shortened"], images["swapped"]);
            (await host.AskAsync("replica", "check", images["swapped"])).Refused(7, "it was replaced");
            await host.StartAsync();
            foreach (string volume in volumes[..^1])
            {
                await cluster.Alpha.TellsAsync(volume, Lost);
                await HoldsAsync(host, volume, data);
            }

            JsonElement finding = await cluster.FollowAsync("swapped", Lost);
            Assert.DoesNotContain("replica format", finding.ToString());
            await host.TypeAdviceAsync(finding, "volume add-replica");
            await host.TerminateAsync();
            await host.DoAsync("replica", "accept", images["moved"]);
            (await host.AskAsync("replica", "accept", images["erased"])).Refused(7, "it was emptied");
            await Qublk.ToolAsync(
                "sh", "-c", "mv \"$0\" \"$0.old\" && cp -r \"$0.old\" \"$0\"", $"{host.Data}/replicas");
            await host.StartAsync();
            foreach (string volume in (string[])["swapped", "moved", "discarded"])
            {
                await TestCluster.UntilInSyncAsync(host, volume);
                await HoldsAsync(host, volume, volume == "discarded" ? new byte[data.Length] : data);
            }

            // The copy has not made the empty files pass for the right ones.
            await cluster.Alpha.TellsAsync("deleted", Lost);
            await cluster.Alpha.TellsAsync("shortened", Lost);
        });
    }

    [Fact]
    public async Task AShortenedImageIsFormattedAsItsAdviceSays()
    {
        await using TestCluster cluster = await TestCluster.PrepareAsync(nodes: 1);
        TestNode node = cluster.Alpha;
        string image = Path.Combine(node.Data, "image"), id = new('1', 32);
        await node.DoAsync(
            "replica", "format", image, "--size", "2M", "--cluster", id, "--volume", id, "--replica", "1");
        await Qublk.ToolAsync("truncate", "-s", "0", image);
        string advice = (await node.AskAsync("replica", "check", image)).Refused(7).Error;
        await node.DoAsync(advice.Split(": qublk ")[^1].Trim().Split(' '));
        Assert.Equal(2 << 20, new FileInfo(image).Length);
        await node.DoAsync("replica", "check", image);
    }

    // These images keep their inodes and lengths. A discard may empty one too, and is no fault.
    private static async Task EmptyInUseAsync(TestCluster cluster, Dictionary<string, string> images)
    {
        await Wait.UntilAsync(
            () => Task.FromResult(
                Array.TrueForAll(["emptied", "erased", "discarded"], volume => HasSample(images[volume]))),
            () => "the stamps get no sample");
        using (NbdClient client = await ConnectAsync(cluster.Gamma, "discarded"))
        {
            Assert.Equal(0u, await client.ZeroAsync(0, Mebibytes * AdminRequests.Mebibyte));
        }

        await Qublk.ToolAsync("fallocate", "--punch-hole", "--length", $"{Mebibytes}M", images["emptied"]);
        await cluster.Alpha.TellsAsync("emptied", Lost);

        // It must stay refused when its sample shows nothing any more.
        await Qublk.ToolAsync("dd", "if=/dev/urandom", $"of={images["emptied"]}", "bs=1M",
            $"count={Mebibytes}", "iflag=fullblock", "conv=notrunc");
    }

    private static async Task LoseInUseAsync(
        TestCluster cluster, Dictionary<string, string> images, byte[] data)
    {
        TestNode host = cluster.Gamma;
        File.Delete(images["deleted"]);
        await Qublk.ToolAsync("truncate", "-s", "0", images["shortened"]);

        // A write to the end would make the file as long as before.
        using (NbdClient client = await ConnectAsync(host, "shortened"))
        {
            Assert.Equal(0u, await client.WriteAsync(data.Length - 4096, data.AsMemory(^4096), isFua: false));
        }

        await HoldsAsync(host, "shortened", data);
        await cluster.Alpha.TellsAsync("deleted", Lost);
        await cluster.Alpha.TellsAsync("shortened", Lost);
        Assert.DoesNotContain("truncate -s", (await host.AskAsync("volume", "resize", "deleted", "8M")).Text);
    }

    private static async Task<NbdClient> ConnectAsync(TestNode host, string volume)
    {
        await TestCluster.UntilServedAsync(host, volume, host);
        return await NbdClient.ConnectAsync(host.SocketOf(volume), volume, default);
    }

    // The sample's version, as in docs/internals/disk-format.md. The daemon has locked the file against
    // .NET's streams.
    private static bool HasSample(string image)
    {
        using FileHandle metadata = FileHandle.Open($"{image}.qmeta", FileAccess.Read);
        Span<byte> version = stackalloc byte[8];
        return metadata.ReadAt(version, 32768 + 72) == 8 && version.ContainsAnyExcept((byte)0);
    }

    private static async Task HoldsAsync(TestNode host, string volume, byte[] data)
    {
        using NbdClient client = await ConnectAsync(host, volume);
        byte[] found = new byte[data.Length];
        for (int at = 0; at < found.Length; at += AdminRequests.Mebibyte)
        {
            Assert.Equal(0u, await client.ReadAsync(at, found.AsMemory(at, AdminRequests.Mebibyte)));
        }

        AdminRequests.AreSame(data, found);
    }
}
