using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Monitoring.Page;
using Ublk.Node.Operations;
using Xunit;

namespace Ublk.Tests.Unit.Monitoring;

/// <summary>The health, the sums and the table of the status page.</summary>
public sealed class StatusPageModelTests
{
    private const long Gibibyte = 1L << 30;

    // Volume N has N snapshots, and a backup that is N hours old. Volume 0 has none, and one of 2 has failed.
    private static readonly StatusPageModel s_model = ModelOf(new LargeCluster(12, 5, hasTrouble: false,
        (volume, number) => number == 0 ? volume : LargeCluster.WithBackup(
            LargeCluster.WithSnapshots(volume, number, LargeCluster.Now), LargeCluster.Now.AddHours(-number),
            number == 2 ? "the disk is full" : null)));

    [Fact]
    public void AHealthyClusterHasNoProblemAndKnowsItsSpace()
    {
        ClusterPage page = ModelOf(new LargeCluster(3, 5, hasTrouble: false)).Select("", 0);
        Assert.Empty(page.Cluster!.Health!.Problems);
        Assert.Equal(
            ("ok", 60 * Gibibyte, 30 * Gibibyte, 0),
            (page.Cluster.Health.Severity, page.SizeBytes, page.UsedBytes, page.Unmeasured));
    }

    [Fact]
    public void AnOutageComesFirstAndEachProblemFindsItsVolumes()
    {
        StatusPageModel model = ModelOf(new LargeCluster(40, 20));
        HealthView health = model.Select("", 0).Cluster!.Health!;
        Assert.Equal(("critical", "1 volume needs attention now"), (health.Severity, health.Text));
        Assert.Equal(
            [
                new("critical", $"node {LargeCluster.DeadNode}",
                    "no answer; other nodes can take over 1 volume")
                {
                    Command = $"qublk node takeover {LargeCluster.DeadNode}",
                },
                new("critical", "volume vol-0016", "the host does not answer; another node can take over")
                {
                    Filter = "takeover-possible",
                },
            ],
            health.Problems.Take(2));
        Assert.All(health.Problems.Where(one => one.Filter is not null), one => Assert.StartsWith(
            model.Select(one.Filter!, 0).Matching is > 1 and int count ? $"{count} volumes" : "volume ",
            one.Subject));
    }

    [Fact]
    public void AFailedBackupIsAProblemEvenWithoutASchedule()
    {
        ClusterPage page = s_model.Select("backup:failed", 5);
        Assert.Equal("vol-0002", Assert.Single(page.Volumes).Volume.Name);
        Assert.Equal("the last backup failed", Assert.Single(page.Cluster!.Health!.Problems).Text);
        Assert.Equal((10, 1, 1), (page.Backups!["good"], page.Backups["failed"], page.Backups["none"]));
    }

    [Fact]
    public void ARowHasItsTenNewestSnapshots()
    {
        IReadOnlyList<SnapshotRow> snapshots = s_model.Select("vol-0011", 1).Volumes[0].Snapshots;
        Assert.Equal((10, "daily-1", "daily-10"), (snapshots.Count, snapshots[0].Name, snapshots[^1].Name));
        Assert.All(snapshots, one => Assert.Equal(SnapshotState.Safe, one.State));
    }

    [Theory]
    [InlineData("", "vol-0002", "vol-0000")]
    [InlineData("-name", "vol-0011", "vol-0010")]
    [InlineData("size", "vol-0000", "vol-0008")]
    [InlineData("-used", "vol-0007", "vol-0006")]
    [InlineData("-host", "vol-0004", "vol-0009")]
    [InlineData("-snapshots", "vol-0011", "vol-0010")]
    [InlineData("backup", "vol-0000", "vol-0011")]
    public void AllVolumesAreSortedBeforeTheFirstAreTaken(string sort, string first, string second) =>
        Assert.Equal(
            [first, second],
            s_model.Select("", 2, VolumeOrder.Parse(sort)).Volumes.Select(row => row.Volume.Name),
            StringComparer.Ordinal);

    [Fact]
    public void AnUnknownColumnIsRefused() =>
        Assert.Equal(ExitCode.Usage, Assert.Throws<CommandException>(() => VolumeOrder.Parse("-")).Code);

    private static StatusPageModel ModelOf(LargeCluster cluster)
    {
        ObservedCluster observed = cluster.Snapshot();
        return new StatusPageModel(observed, LargeCluster.ViewOf(observed));
    }
}
