using System.Globalization;
using Ublk.Testing;
using Ublk.Testing.Network;
using Ublk.Tests.Cluster.Judge;
using Xunit;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>
/// What eng/soak runs: two sites grow old as they are shipped, with only their wall clocks stepped.
/// QUBLK_MINUTES and QUBLK_SEED are the script's options.
/// </summary>
[Trait("Kind", "Soak")]
public sealed class SoakTests
{
    private const int DiskMebibytes = 4096;

    private readonly SoakPlan _plan = new(Number("QUBLK_MINUTES", 5), Number("QUBLK_SEED", 1));
    private readonly ServiceUnit _unit = new("qublk.service");
    private readonly SoakClock _clock = new();
    private readonly List<Supervisor> _hosts = [];

    [Fact]
    public async Task TwoSitesGrowOldWithoutHarm()
    {
        Assert.SkipUnless(Signals.IsRoot, "network namespaces and mounts need root");
        Assert.SkipUnless(
            File.Exists("/dev/fuse") && File.Exists("/dev/loop-control"),
            "this kernel has no FUSE, or no loop devices");
        string[] released = await ReleasedProgram.CommandAsync();
        try
        {
            await using TestCluster first = await StartSiteAsync(0, ["xfs", "ext4", "xfs", "ext4"], released);
            await using TestCluster second = await StartSiteAsync(1, ["xfs"], released);
            using BadLine line = first.Network.Join(second.Network, LineFaults.None);
            string? failure = await RunAsync(first, second);
            Assert.True(failure is null, failure);
        }
        finally
        {
            await Task.WhenAll(_hosts.Select(host => host.DisposeAsync().AsTask()));
        }
    }

    private static int Number(string variable, int usual) =>
        Environment.GetEnvironmentVariable(variable) is { } text
            ? int.Parse(text, CultureInfo.InvariantCulture) : usual;

    // Only the two settings that a second site and drills need differ from the defaults.
    private Task<TestCluster> StartSiteAsync(int site, string[] filesystems, string[] program) =>
        TestCluster.StartSiteAsync(
            site,
            async cluster =>
            {
                foreach ((TestNode node, VolatileDisk disk, string filesystem) in
                    cluster.Nodes.Zip(cluster.VolatileDisks, filesystems))
                {
                    (disk.Filesystem, disk.HasCache) = (filesystem, false);
                    await disk.FormatAsync(DiskMebibytes);
                    (node.HasDefaultStatusTimeout, node.HasDefaultLoops) = (true, true);
                    (node.Settings["remote"], node.Settings["drills"]) = ("on", "volume");
                    node.OperatorProgram = [.. node.WithClock(), .. Qublk.Command];
                    _clock.Add(node);
                    _hosts.Add(new(site == 0 ? node.Name : Growth.SecondSite, node, _unit));
                    _hosts[^1].Listen();
                    _hosts[^1].Install(program);
                }
            },
            filesystems.Length);

    private async Task<string?> RunAsync(TestCluster first, TestCluster second)
    {
        string folder = Path.Combine(Checkout.Root, "artifacts", "soak", $"{_plan.Seed}");
        _ = Directory.CreateDirectory(folder);
        var measurements = new Measurements();
        await using JudgedDisks disks = new(first, DiskMebibytes), noDisks = new(second);

        // A database's size follows the age and not the length of the run, so that it fits on its volume.
        await using var guest = new Guest(AgingCluster.Database)
        {
            Rest = _plan.DayLength / 50, Timed = measurements.TimerOf("database commit"),
        };
        var judged = new JudgedCluster(first, disks, _plan.Seed)
        {
            IsCalm = true, LoadRest = TimeSpan.FromMilliseconds(100), GuestVolumes = [AgingCluster.Database],
        };
        using var sites = new AgingCluster(
            judged, new JudgedCluster(second, noDisks, _plan.Seed), _hosts, guest, _clock, _plan.Seed)
        {
            DaemonUnit = _unit, DrillUnit = new ServiceUnit("qublk-drill.service"),
        };
        return await Task.Factory.StartNew(
            new SoakRun(sites, _plan, measurements, folder).RunAsync, default, TaskCreationOptions.None,
            new ConcurrentExclusiveSchedulerPair().ExclusiveScheduler).Unwrap();
    }
}
