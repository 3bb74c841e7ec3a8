using System.Globalization;
using System.Text.Json;
using Ublk.Testing.Network;
using Xunit;

namespace Ublk.Tests.Cluster.Standbys;

/// <summary>Two clusters of three nodes in network namespaces, a round trip of 100 ms apart.</summary>
internal sealed class TwoSites(TestCluster a, TestCluster b)
{
    public TestCluster A => a;

    public TestCluster B => b;

    /// <summary>Null while the link is cut.</summary>
    public BadLine? Line { get; private set; }

    /// <param name="filesystem">That of the disks; site A's are XFS in any case.</param>
    public static async Task RunAsync(string filesystem, Func<TwoSites, Task> test, int diskMebibytes = 2000)
    {
        Assert.SkipUnless(Signals.IsRoot, "namespaces and mounts need root");
        await using TestCluster a = await StartAsync(0, "xfs");
        await using TestCluster b = await StartAsync(1, filesystem);
        var sites = new TwoSites(a, b);
        await a.GuardAsync(() => b.GuardAsync(async () =>
        {
            try
            {
                sites.Connect();
                await test(sites);
            }
            finally
            {
                sites.Cut();
            }
        }));

        Task<TestCluster> StartAsync(int site, string kind) => TestCluster.StartSiteAsync(site, async own =>
        {
            foreach ((TestNode node, TestDisk disk) in own.Nodes.Zip(own.Disks))
            {
                (node.Settings["remote"], node.Settings["drills"]) = ("on", "volume");
                await disk.MountAsync(kind, diskMebibytes);
            }
        });
    }

    /// <summary>Creates an access for a standby, and returns the path of its file.</summary>
    public static async Task<string> AccessAsync(TestNode node, string name, string volumes)
    {
        string path = Path.Combine(node.Run, $"{name}.json");
        await node.DoAsync(
            "access", "create", name, "--role", "standby", "--volumes", volumes, "--output", path);
        return path;
    }

    /// <summary>The standby of a volume, as the status shows it.</summary>
    public static async Task<JsonElement> StandbyAsync(TestNode node, string volume = "db") =>
        (await node.VolumeAsync(volume))!.Value.GetProperty("standby");

    public static DateTimeOffset PointOf(JsonElement standby) => standby.Member("pointAt") is { } at
        ? DateTimeOffset.Parse(at.GetString()!, CultureInfo.InvariantCulture) : DateTimeOffset.MinValue;

    public static Task UntilAsync(
        TestNode node, Func<JsonElement, bool> isSo, string what, string volume = "db") =>
        TestCluster.UntilVolumeAsync(
            node, volume, one => one.Member("standby") is { } standby && isSo(standby), what);

    /// <summary>Waits until the standby has all that was written until now.</summary>
    public static Task CaughtUpAsync(TestNode node, string volume = "db")
    {
        DateTimeOffset now = TimeProvider.System.GetUtcNow();
        return UntilAsync(node, standby => PointOf(standby) >= now, $"has the data of {now:O}", volume);
    }

    public void Connect(int lostPermille = 0)
    {
        Cut();
        Line = a.Network.Join(b.Network, new LineFaults(TimeSpan.FromMilliseconds(50), lostPermille));
    }

    public void Cut()
    {
        Line?.Dispose();
        Line = null;
    }
}
