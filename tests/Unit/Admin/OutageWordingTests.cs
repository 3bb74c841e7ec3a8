using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Tests.Unit.Explain;
using Ublk.Tests.Unit.Monitoring;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>What an operator reads when a host has died, and before a deletion.</summary>
public sealed class OutageWordingTests
{
    [Fact]
    public async Task ReplicasInSyncAreUnknownWhileTheHostIsSilent()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Cluster = LargeCluster.ViewOf(new LargeCluster(17, 20).Snapshot());
        string list = (await host.RunAsync("volume list")).Output;
        Assert.Matches(@"vol-0016 +10 GiB +unknown +unknown ", list);
        Assert.Matches(@"vol-0015 +80 GiB +degraded +2 of 3 ", list);
    }

    [Fact]
    public void AVhostUserDiskGetsNoAdviceOfAutomaticFailover()
    {
        FactsBuilder silent = FactsBuilder.Healthy.Silent();
        FactsBuilder guest = silent.Record(
            record => record with { Attachment = record.Attachment! with { VhostUser = "" } });
        static string? AdviceOf(FactsBuilder facts) => VolumeExplainer.Explain(facts.Facts)
            .Single(finding => finding.Code == FindingCode.FailoverManual).Command;
        Assert.Equal(("qublk volume set db --failover auto", null), (AdviceOf(silent), AdviceOf(guest)));
    }

    [Fact]
    public async Task ThePromptOfADeletionShowsDataSnapshotsAndTheLastBackup()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        DateTimeOffset now = LargeCluster.Now;
        ClusterView cluster = LargeCluster.ViewOf(new LargeCluster(2, 5, hasTrouble: false,
            (volume, number) => number == 0 ? volume
                : LargeCluster.WithBackup(LargeCluster.WithSnapshots(volume, 3, now), now)).Snapshot());
        host.Operations.Cluster = cluster with
        {
            Volumes = [cluster.Volumes[0] with { Replicas = [] }, cluster.Volumes[1]],
        };
        string prompt = (await host.RunAsync("volume delete vol-0001", "no")).Error;
        Assert.Matches("data: +10 GiB used of 20 GiB\nsnapshots: +3; the newest is of 2026-03-01", prompt);
        Assert.Matches(@"last backup: 2026-03-02 12:00:00Z \(.* ago\) in /mnt/backup\n", prompt);
        prompt = (await host.RunAsync("volume delete vol-0000", "no")).Error;
        Assert.Matches("up to 10 GiB; .*\nsnapshots: +none\nlast backup: none", prompt);
    }
}
