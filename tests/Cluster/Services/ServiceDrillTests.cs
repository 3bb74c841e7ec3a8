using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Drills;
using Xunit;

namespace Ublk.Tests.Cluster.Services;

/// <summary>Drills that watch a service's address.</summary>
public sealed class ServiceDrillTests
{
    private static readonly string[] s_move = ["move", "--service", "web", "--confirm", "web"];

    [Fact]
    public Task ACutReportsTheOutage() => ServiceCluster.RunAsync(async cluster =>
    {
        await cluster.CreateAsync(cluster.Gamma);
        await cluster.SettleAsync();
        JsonElement service = (await cluster.Drills.PassAsync(
            "cut-off", "--service", "web", "--confirm", "gamma", "--for", "8s")).GetProperty("service");
        Assert.True(service.GetProperty("outageSeconds").GetDouble() > 0);
        Assert.Equal(
            ["gamma", (await cluster.NextHostAsync(cluster.Gamma)).Name],
            service.GetProperty("hosts").EnumerateArray().Select(one => one.GetString()).Take(2),
            StringComparer.Ordinal);
    });

    [Fact]
    public Task TwoHostsWithTheAddressFailTheDrill() => ServiceCluster.RunAsync(async cluster =>
    {
        await cluster.CreateAsync(cluster.Gamma);
        await cluster.SettleAsync();
        await cluster.Drills.UntilReadyAsync();
        Task<Outcome> drill = cluster.Alpha.AskAsync(
            ["drill", "run", .. s_move, "--rate", "1000", "--steady", "8s", "--max-resync", "10s", "--json"]);
        _ = await cluster.Drills.UntilStageAsync(DrillStage.Active);
        _ = await cluster.NextHostAsync(cluster.Gamma);
        await cluster.IpAsync(2, "address", "add", $"{ServiceCluster.Address}/24", "dev", "wire");
        Outcome outcome = await drill;
        Assert.Equal("fail", DrillCluster.VerdictOf(outcome.Json));
        Assert.Contains("two hosts had the address", $"{outcome.Json.GetProperty("reasons")}");
    });

    [Fact]
    [Trait("Kind", "Long")]
    public Task AServiceThatNoSpareCanRunFailsTheDrill() => ServiceCluster.RunAsync(async cluster =>
    {
        await cluster.CreateAsync(cluster.Gamma);
        await cluster.SettleAsync();
        await cluster.Drills.UntilReadyAsync();
        await File.WriteAllTextAsync(cluster[cluster.Alpha].Broken, "");
        await File.WriteAllTextAsync(cluster[cluster.Beta].Broken, "");
        Outcome outcome = await cluster.Drills.AskAsync(
            ["cut-off", "--service", "web", "--confirm", "gamma", "--for", "8s",
             "--max-resync", "30s", "--json"]);
        Assert.Equal("fail", DrillCluster.VerdictOf(outcome.Json));

        // By then it may have failed on both, and have returned to gamma.
        Assert.Matches(
            "service web does not answer any more|no other node has taken service web over",
            $"{outcome.Json.GetProperty("reasons")}");
    });

    // The second unit runs and gets the address, but nothing listens at the port of its check.
    [Theory]
    [InlineData("ExecStartPre=false")]
    [InlineData("ExecStart=\nExecStart=sleep 1d")]
    [Trait("Kind", "Long")]
    public Task AServiceThatStaysDownFailsTheDrill(string lines) => ServiceCluster.RunAsync(async cluster =>
    {
        await cluster.CreateAsync(cluster.Gamma);
        await cluster.SettleAsync();
        await cluster.Drills.UntilReadyAsync();
        await Task.WhenAll(cluster.All.Nodes.Select(node => cluster[node].ChangeUnitAsync(lines)));
        Outcome outcome = await cluster.Drills.AskAsync([.. s_move, "--max-resync", "10s", "--json"]);
        Assert.Equal("fail", DrillCluster.VerdictOf(outcome.Json));
        Assert.Contains("service web does not answer any more", $"{outcome.Json.GetProperty("reasons")}");
    });
}
