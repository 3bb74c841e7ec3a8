using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Services;

/// <summary>
/// Says where the volumes and services of a silent node go. It asks the controller what that would do if
/// all of them could fail over at once. Pure.
/// </summary>
internal sealed class TakeoverPlan
{
    private readonly ObservedCluster _observed;
    private readonly NodeRecord _from;
    private readonly NodeRecord? _to;
    private readonly FailoverForecast _forecast;

    /// <param name="to">The only node that may take over; null for any.</param>
    public TakeoverPlan(ObservedCluster observed, NodeRecord from, NodeRecord? to, ControlOptions options)
    {
        (_observed, _from, _to) = (observed, from, to);
        ClusterState state = observed.CurrentState;
        state = state with
        {
            Nodes =
            [
                .. state.Nodes.Select(node => to is null || node.Id == to.Id || !node.IsMember ? node
                    : node with { Standing = NodeStanding.Cordoned }),
            ],
            Volumes =
            [
                .. state.Volumes.Select(one => one with { Failover = FailoverPolicy.Auto, Failovers = null }),
            ],
            RecordedServices = [.. state.Services.Select(one => one with { IsPaused = false })],
        };
        _forecast = observed.ForecastWithout(from.Id, state, options);
    }

    public TakeoverView View() => new(
        _from.Name,
        [
            .. from service in _observed.State.Services
               where service.HostIn(_observed.State) == _from.Id
               select PartOf(service.Name, service.VolumesIn(_observed.State)),
        ],
        [
            .. from volume in _observed.State.Volumes
               where volume.Attachment is { IsTemporary: false, Service: null } now && now.Node == _from.Id &&
                   !DrillVolume.Is(volume)
               select VolumeScheduler.Of(volume) is { } scheduler
                   ? new TakeoverPart(volume.Name) { LeftTo = scheduler } : PartOf(volume.Name, [volume]),
        ]);

    private TakeoverPart PartOf(string name, VolumeRecord[] volumes)
    {
        // Only an operator who has read the explanation may give up writes.
        if (volumes.FirstOrDefault(one => !new VolumeSituation(_observed.FactsOf(one)).HasEveryWrite)
            is { } unsure)
        {
            return new(name)
            {
                Problem = "too few replicas that answer are sure to have every write; see " +
                    OperatorCommand.Explain(unsure.Name),
            };
        }

        string first = volumes[0].Name;
        if (_forecast.TakeOvers.GetValueOrDefault(first).Node is { } next && next == (_to?.Id ?? next))
        {
            return new(name) { To = _observed.State.Node(next)!.Name };
        }

        string? why = _forecast.Notes
            .FirstOrDefault(note => note.Subject == first && note.Kind == EventKinds.FailoverWaits)?.Text;
        return new(name)
        {
            Problem = _to is null ? why ?? $"no node can serve it; see {OperatorCommand.Explain(first)}"
                : $"node {_to.Name} cannot serve it; see 'qublk node takeover {_from.Name} --plan'",
        };
    }
}
