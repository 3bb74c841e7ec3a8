using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Drills;

/// <summary>
/// What 'drill plan' learns from the controller. Volume v is attached to node 3, which dies.
/// </summary>
public sealed class ForecastTests
{
    private const long NowMs = 1_000_000_000;

    private readonly ClusterWorld _cluster = ClusterWorld.WithVolume();

    public ForecastTests()
    {
        _cluster.Done(new ChangeVolume("v", _cluster.Version("v")) { Failover = FailoverPolicy.Auto });
        _cluster.Done(new AttachVolume("v", 3, 30, 0, 0) { IsDevice = true });
    }

    [Fact]
    public void ASteadyNodeIsPreferredAfterTheSilence()
    {
        Assert.Equal((1u, 1800), Forecast(Live(1), Live(2), Live(3)).TakeOvers["v"]);
        Assert.Equal((2u, 1800), Forecast(Live(1) with { AliveMs = 5000 }, Live(2), Live(3)).TakeOvers["v"]);
    }

    [Fact]
    public void TheControllerSaysWhyNoNodeCanTakeOver()
    {
        FailoverForecast forecast = Forecast(Live(1, hasDevices: false), Live(2, hasDevices: false), Live(3));
        Assert.Empty(forecast.TakeOvers);
        Assert.Contains(forecast.Notes, note => note.Subject == "v" && note.Text.Contains("ublk driver"));
    }

    [Fact]
    public void ARecentFailoverDelaysTheNext()
    {
        _cluster.Done(new AttachVolume("v", 3, 31, _cluster.State.Volume("v")!.Epoch, 0)
        {
            TakesOver = true, Reason = "silent", NowMs = NowMs,
        });
        Assert.Equal(
            FailoverRules.ShortestPauseMs, Forecast(Live(1), Live(2), Live(3)).TakeOvers["v"].AfterMs);
    }

    private static LiveNode Live(uint node, bool hasDevices = true) => new(
        new Heartbeat
        {
            Node = node, Nonce = node, HasDevices = hasDevices, IsPausing = false, Heard =
                [new(3, 0)], Volumes = [],
        },
        AliveMs: 100_000);

    private FailoverForecast Forecast(params LiveNode[] live) => FailoverForecast.Of(
        new ControlMoment(_cluster.State, [1, 2, 3], Leads: true, 0, NowMs) { Leader = 2 }, live,
        new ControlOptions(), lost: 3, nextLeader: 2);
}
