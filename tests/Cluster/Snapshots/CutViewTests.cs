using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>What makes the driver for Kubernetes pause a trim.</summary>
public sealed class CutViewTests
{
    [Fact]
    public async Task AVolumeShowsTheCutThatABackupReads()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.Alpha.CreateAsync("db");
        using AdminClient client = cluster.Alpha.Client();
        ReadingView reading = await client.CallAsync(DataApi.OpenReading, new() { Volume = "db" }, default);
        Assert.True((await client.CallAsync(VolumeApi.Volume.For("db"), default)).HasCut);
        await client.CallAsync(DataApi.CloseReading.For(reading.Id), default);
        Assert.Null((await client.CallAsync(VolumeApi.Volume.For("db"), default)).HasCut);
    }
}
