using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Services;

internal enum StopStep
{
    Wait,
    Kill,
    GiveUp,
}

/// <summary>Limits one stop of a service. A unit's own limit may be long: PostgreSQL's is an hour.</summary>
internal sealed class StopEscalation(TimeSpan began)
{
    /// <summary>How long a unit gets that cannot write any more, and the time between two kills.</summary>
    public static readonly TimeSpan KillPause = TimeSpan.FromSeconds(20);

    // An unmount may have much to write. This is the time that systemd gives it.
    private static readonly TimeSpan s_unmountLimit = TimeSpan.FromSeconds(90);

    private TimeSpan? _killAt;

    /// <summary>The units that the last kill has found running; null for none.</summary>
    public string? Holders { get; set; }

    public StopStep Next(ServiceFacts facts)
    {
        TimeSpan limit = began +
            TimeSpan.FromSeconds(facts.Service?.Definition.StopSeconds ?? ServiceDefinition.UsualStopSeconds);
        if (facts.Start is { HasVolumes: false } && facts.Now + KillPause < limit)
        {
            _killAt ??= facts.Now + KillPause;
        }

        if (facts.Now >= (_killAt ?? limit))
        {
            _killAt = facts.Now + KillPause;
            return StopStep.Kill;
        }

        return facts.Now >= limit + s_unmountLimit ? StopStep.GiveUp : StopStep.Wait;
    }
}
