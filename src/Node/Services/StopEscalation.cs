using Ublk.ControlPlane.Metadata;
using static Ublk.Node.Services.Host.ServiceGuard;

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
    // An unmount may have much to write. This is the time that systemd gives it.
    private static readonly TimeSpan s_unmountLimit = TimeSpan.FromSeconds(90);

    private TimeSpan? _killAt;
    private TimeSpan? _firstKillAt;

    /// <summary>The units that the last kill has found running; null for none.</summary>
    public string? Holders { get; set; }

    /// <param name="isUrgent">Whether the service leaves by force, so that no longer limit applies.</param>
    public StopStep Next(ServiceFacts facts, bool isUrgent)
    {
        const long Usual = ServiceDefinition.UsualStopSeconds;
        long seconds = facts.Service?.Definition.StopSeconds ?? Usual;
        TimeSpan limit = began + TimeSpan.FromSeconds(isUrgent ? Math.Min(seconds, Usual) : seconds);
        if (facts.Start is { HasVolumes: false } && facts.Now + KillPause < limit)
        {
            _killAt ??= facts.Now + KillPause;
        }

        if (facts.Now >= (_killAt ?? limit))
        {
            _killAt = facts.Now + KillPause;
            _firstKillAt ??= facts.Now;
            return StopStep.Kill;
        }

        return facts.Now >= _firstKillAt + s_unmountLimit ? StopStep.GiveUp : StopStep.Wait;
    }
}
