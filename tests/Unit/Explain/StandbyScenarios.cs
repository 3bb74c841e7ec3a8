using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using static Ublk.Tests.Unit.Explain.FactsBuilder;

namespace Ublk.Tests.Unit.Explain;

/// <summary>Standbys, and the volumes whose place they take.</summary>
internal static class StandbyScenarios
{
    public static StandbyView Following { get; } = new()
    {
        Volumes = ["db"], Sources = ["db"], SourceCluster = "c1", EverySeconds = 60, Keep = 5,
        LimitBytesPerSecond = 0, Point = "point-1", PointAt = Now.AddSeconds(-40), AgeSeconds = 40,
        IsBehind = false, IsReceiving = false, KeepHourly = 24,
    };

    public static IReadOnlyList<VolumeScenario> All { get; } =
    [
        new("standby", "detached", With(Following)),
        new("standby-failed", "detached", With(Following with { Problem = "the link is down" })),
        new("standby-switching", "detached", With(Following with { IsSwitching = true })),
        new("standby-diverged", "degraded", With(Following with
        {
            Point = null, PointAt = null, AgeSeconds = null, IsBehind = true, Diverged = "diverged-1",
            Fallback = "diverged-1",
        })),
        new("demoted", "detached", Healthy.Detached()
            .Record(record => record with { Role = SiteRole.Demoted })
            .View(view => view with { IsDemoted = true })),
    ];

    private static FactsBuilder With(StandbyView standby) => Healthy.Detached()
        .Record(record => record with { Role = SiteRole.Standby })
        .View(view => view with { Standby = standby });
}
