using Ublk.ControlPlane.Metadata;
using Ublk.Node.Services;
using Ublk.Node.Services.Host;
using Xunit;

namespace Ublk.Tests.Unit.Services;

/// <summary>When the machine of a service ends work that takes too long.</summary>
public sealed class ServiceLimitTests
{
    private const int Never = -1;

    private static readonly ServiceRecord s_service = new()
    {
        Name = "web", DefinedAt = 1, PlacedAt = 1, Version = 1,
        Definition = new() { Volumes = [new("data")], Units = ["app.service"], StopSeconds = 3600 },
    };

    [Theory]
    [InlineData(false, 600)]
    [InlineData(true, Never)]
    public void OnlyAPauseLiftsTheLimitOfAStart(bool isPaused, int second) => Assert.Equal(
        second, FirstSecond(s_service with { IsPaused = isPaused }, start: null, orders => orders.Cancels));

    [Theory]
    [InlineData(false, 3600)]
    [InlineData(true, 120)]
    public void ForceShortensALongLimitOfAStop(bool isForced, int second) => Assert.Equal(
        second,
        FirstSecond(
            s_service with { Departure = new() { IsForced = isForced } },
            new LocalStart(PlacedAt: 1, HasVolumes: true, HasAddress: false), orders => orders.Kills));

    private static int FirstSecond(ServiceRecord service, LocalStart? start, Func<ServiceOrders, bool> isIt)
    {
        var machine = new ServiceMachine(service.Name, pausing: TimeSpan.FromSeconds(10));
        return Enumerable.Range(0, 7200).FirstOrDefault(
            second => isIt(machine.Step(
                new(TimeSpan.FromSeconds(second), 1, service, service, start, TimeSpan.FromSeconds(2)))),
            Never);
    }
}
