using Ublk.ControlPlane.Contracts;
using static Ublk.Tests.Unit.Explain.FactsBuilder;

namespace Ublk.Tests.Unit.Explain;

internal static class ServiceScenarios
{
    public static ServiceView Running { get; } = new()
    {
        Name = "pg", Volumes = [new("db", "/srv/pg")], Units = ["postgresql.service"], Node = "alpha",
        State = ServiceState.Running, IsPaused = false, Spares = [new("beta"), new("gamma")], FailedOn = [],
    };

    public static IReadOnlyList<VolumeScenario> All { get; } =
    [
        new("hook-failed", "degraded", Healthy.Writer(writer => writer with { HookProblem = "exit code 1" })),
        new("service-failed", "degraded", With(Healthy, Running with
        {
            State = ServiceState.Failed, Problem = "postgresql.service is failed", FailedOn = ["beta"],
            Spares = [new("beta"), new("gamma", "lacks the unit postgresql.service")],
        })),
        new("service-paused", "healthy", With(Healthy, Running with
        {
            State = ServiceState.Paused, IsPaused = true, Spares = [new("beta", "does not answer")],
        })),
        new("service-stopped", "detached",
            With(Healthy.Detached(), Running with { State = ServiceState.Stopped, Node = null })),
    ];

    private static FactsBuilder With(FactsBuilder volume, ServiceView service) =>
        volume.With(facts => facts with { Service = service });
}
