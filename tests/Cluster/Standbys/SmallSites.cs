using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;

namespace Ublk.Tests.Cluster.Standbys;

/// <summary>Two clusters of one node each on the loopback interface, which start quickly.</summary>
internal static class SmallSites
{
    /// <param name="prepareAsync">Sets up the nodes and disks before they start; alpha is site A.</param>
    public static async Task RunAsync(
        Func<TestNode, TestNode, Task> test, Func<TestCluster, Task>? prepareAsync = null)
    {
        await using TestCluster both =
            await TestCluster.PrepareAsync(2, node => node.Settings["remote"] = "on");
        await both.GuardAsync(async () =>
        {
            if (prepareAsync is not null)
            {
                await Task.WhenAll(both.Nodes.Select(node => node.KillAsync()));
                await prepareAsync(both);
                await Task.WhenAll(both.Nodes.Select(node => node.StartAsync()));
            }

            await Task.WhenAll(both.Nodes.Select(
                node => node.DoAsync("node", "init", "--address", node.Address, "--name", node.Name)));
            await test(both.Alpha, both.Beta);
        });
    }

    /// <summary>Creates a detached volume that is full of random bytes, and returns them.</summary>
    public static async Task<byte[]> CreateFullAsync(
        this TestNode node, string volume, int mebibytes, int seed)
    {
        await node.ServeAsync(new VolumeRequest { Name = volume, SizeBytes = mebibytes << 20 });
        byte[] bytes = await node.FillAsync(volume, mebibytes, seed);
        await node.DoAsync("volume", "detach", volume);
        return bytes;
    }

    /// <summary>Writes random bytes from the start of a detached volume, and returns all of it.</summary>
    public static async Task<byte[]> RewriteAsync(this TestNode node, string volume, int mebibytes, int seed)
    {
        await node.DoAsync("volume", "attach", volume, "--nbd");
        _ = await node.FillAsync(volume, mebibytes, seed);
        await node.DoAsync("volume", "detach", volume);
        return await node.BytesAsync(volume);
    }

    /// <summary>Creates a standby that begins no second round by itself.</summary>
    public static async Task<Outcome> FollowAsync(
        this TestNode node, TestNode source, string volumes, params string[] options)
    {
        string file = await TwoSites.AccessAsync(source, $"for-{volumes.Replace(',', '-')}", volumes);
        return await node.AskAsync(
            ["standby", "create", volumes, "--from", file, "--every", "1h", .. options]);
    }

    /// <summary>Waits until a round has written to the volume db, and has not ended.</summary>
    public static Task UntilHalfWrittenAsync(this TestNode node) => TestCluster.UntilVolumeAsync(
        node, "db", one => one.Member("standby")?.GetProperty("isReceiving").GetBoolean() == true &&
            one.Member("filledBytes") is not null,
        "is being written");
}
