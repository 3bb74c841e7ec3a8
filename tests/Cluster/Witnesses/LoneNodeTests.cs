using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Witnesses;

/// <summary>What the last node of two and a witness may do without a majority of the metadata.</summary>
[Trait("Kind", "Long")]
public sealed class LoneNodeTests
{
    // While it was off, an operator may have accepted its loss and let the other node go on.
    [Fact]
    public Task ALoneNodeResumesAfterARestartButNotAfterAReboot() => WitnessRun.OnClusterAsync(cluster =>
        WitnessRun.PlayAsync(cluster, async run =>
        {
            TestNode lone = cluster.Beta;
            await run.HitAsync(cluster.Alpha, Fault.Kill);
            await run.GoesOnAloneAsync(lone);
            await run.HitAsync(cluster.Witness, Fault.Kill);
            await run.HitAsync(lone, Fault.Kill);
            await run.ReturnAsync(lone);
            await run.GoesOnAsync();

            await run.HitAsync(lone, Fault.Kill);
            Directory.Delete(lone.Run, recursive: true);
            await run.ReturnAsync(lone);
            await Task.WhenAll(run.Volumes.Select(volume => volume.IsNotServedAsync(lone, WitnessRun.Hold)));
            await run.ReturnAsync(cluster.Witness);
            await run.GoesOnAloneAsync(lone);
            await run.ReturnAsync(cluster.Alpha);
        }));

    [Fact]
    public Task RequestsThatMayFailWaitForAnExclusionFirst() => WitnessRun.OnClusterAsync(cluster =>
        WitnessRun.PlayAsync(cluster, async run =>
        {
            run.MaySeeErrors = true;

            // With automatic failover, a host that reaches no leader gives the volume up after 5 s.
            await cluster.Alpha.DoAsync("volume", "set", run.Volumes[0].Name, "--failover", "manual");
            await run.HitAsync(cluster.Witness, Fault.Kill);
            long start = Stopwatch.GetTimestamp();
            await run.HitAsync(cluster.Beta, Fault.Kill);
            Assert.NotEqual(0u, await run.Volumes[0].ProbeAsync().WaitAsync(Wait.Limit));

            // A busy host can only make it later.
            Assert.InRange(Stopwatch.GetElapsedTime(start), TimeSpan.FromSeconds(9), TimeSpan.MaxValue);
            await run.ReturnAsync(cluster.Beta);
            await run.GoesOnAsync();
            await run.ReturnAsync(cluster.Witness);
        }, leader: null, "--on-quorum-loss", "error"));
}
