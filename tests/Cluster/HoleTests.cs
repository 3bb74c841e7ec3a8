using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>NBD clients are told a volume's holes, but never from a stale replica.</summary>
public sealed class HoleTests
{
    private const int Mebibyte = 1 << 20, Regions = 600;

    [Fact]
    public async Task HolesAreThoseOfTheVolume()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha, stale = cluster.Nodes[2];
            await alpha.DoAsync("volume", "create", "db", "--size", "1G");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await TestCluster.UntilInSyncAsync(alpha, "db");
            await UntilSparseAsync(alpha, []);

            await stale.KillAsync();
            long[] places = ScatteredWrites.Places(0, Regions, Mebibyte, blocks: 1);
            await new ScatteredWrites(alpha.SocketOf("db"), "db", places, 1).WriteAsync();
            await UntilSparseAsync(alpha, places);

            // Its own image is all hole when it begins to serve.
            await alpha.DoAsync("volume", "detach", "db", "--force", "--yes");
            await stale.StartAsync();
            await stale.DoAsync("volume", "attach", "db", "--nbd");
            await UntilSparseAsync(stale, places);
        });
    }

    // Without a lease, or while its image is stale, a node says "data". No answer may hide a write.
    private static Task UntilSparseAsync(TestNode node, long[] places) => Wait.UntilAsync(
        async () => await CoveringAsync(node, places) <= places.Length * Mebibyte / 8,
        () => $"{node.Name} does not tell the holes of the volume");

    // Returns the bytes reported as data, which must cover all the offsets.
    private static async Task<long> CoveringAsync(TestNode node, long[] places)
    {
        (long Offset, long Length)[] data = await DataAsync(node);
        Assert.All(places, place => Assert.Contains(
            data, extent => extent.Offset <= place && place < extent.Offset + extent.Length));
        return data.Sum(extent => extent.Length);
    }

    private static async Task<(long Offset, long Length)[]> DataAsync(TestNode node)
    {
        JsonElement map = (await Qublk.ProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal),
            ["nbdinfo", "--map", "--json", $"nbd+unix:///db?socket={node.SocketOf("db")}"])).Done().Json;
        return [.. map.EnumerateArray().Where(extent => extent.GetProperty("type").GetInt32() == 0).Select(
            extent => (extent.GetProperty("offset").GetInt64(), extent.GetProperty("length").GetInt64()))];
    }
}
