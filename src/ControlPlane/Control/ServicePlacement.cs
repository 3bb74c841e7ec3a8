using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>What the leader does about a service, and says about that. Either may be null.</summary>
internal readonly record struct ServiceDecision(ControlNote? Note, ClusterCommand? Command = null);

/// <summary>
/// Decides where one service runs, from the heartbeats at one moment. A host that answers stops the service
/// before another one gets it.
/// </summary>
internal sealed class ServicePlacement(
    NodeWatch watch, HostChoice hosts, ControlMoment moment, ServiceRecord service)
{
    private readonly VolumeRecord[] _volumes = service.VolumesIn(moment.State);

    private uint Host => _volumes[0].Attachment!.Node;

    private string HostName => moment.State.Node(Host)?.Name ?? $"{Host}";

    /// <param name="isStuck">Whether its host gets nowhere with serving one of its volumes.</param>
    /// <param name="isNewDeparture">
    /// Whether the last heartbeats may be older than the reports by which a command has chosen to move it.
    /// </param>
    public ServiceDecision Decide(bool isStuck, bool isNewDeparture)
    {
        if (service.HostIn(moment.State) is null)
        {
            return default;
        }

        bool isSilent = watch.IsSilent(Host, moment.NowMs);
        ServiceStatus? report = !watch.IsThere(Host, moment.NowMs) ? null
            : ServiceStatus.OfHost(watch.BeatOf(Host)?.Services, service);
        if (service.Departure is { } departure)
        {
            return report?.Stage switch
            {
                ServiceStage.Stopped => Depart(departure, isNewDeparture, isInOrder: report.HasWaited),
                ServiceStage.StopFailed when !departure.IsForced => Refuse($"{report.Problem}"),
                ServiceStage.StopFailed => Depart(departure, isNewDeparture, isInOrder: false),
                _ => isSilent ? Depart(departure, isNewDeparture, isInOrder: false) : default,
            };
        }

        if (isSilent)
        {
            return FailOver();
        }

        if (report is null || service.IsPaused)
        {
            return default;
        }

        // A new definition needs a stop, too.
        if (report.Stage is ServiceStage.Failed or ServiceStage.StopFailed)
        {
            return Evict($"{report.Problem}");
        }

        return isStuck ? Evict("the node cannot serve one of its volumes") : default;
    }

    private ServiceDecision FailOver()
    {
        string cause = $"node {HostName}, which has service {service.Name}, is silent";
        if (service.IsPaused)
        {
            return new(Note(EventKinds.FailoverWaits, $"{cause}; the service is paused"));
        }

        if ((Choose(wanted: null, avoidsFailed: false, out NodeRecord? to) ?? Pause()) is { } problem)
        {
            return new(Note(EventKinds.FailoverWaits, $"{cause}; {problem}"));
        }

        return new(
            Note(EventKinds.Failover, $"{cause}; node {to!.Name} takes over"),
            Place(to, FailoverRules.ReasonOf(HostName, FailoverRules.Silent), isInOrder: false));
    }

    private ServiceDecision Evict(string failure)
    {
        string cause = $"service {service.Name} has failed on node {HostName}";
        if (Choose(wanted: null, avoidsFailed: true, out _) is { } problem)
        {
            return new(Note(EventKinds.FailoverWaits, $"{cause}; {problem}"));
        }

        // The host has told of the failure, and may still mend it during the pause.
        return Pause() is not null ? default : new(
            Note(EventKinds.Failover, $"{cause}, and is stopped there: {failure}"),
            new ChangeService(service.Name, service.Version)
            {
                Departure = new() { IsForced = true, Failure = failure },
            });
    }

    private ServiceDecision Depart(ServiceDeparture departure, bool isNew, bool isInOrder)
    {
        if (departure.Stops)
        {
            return new(
                Note(EventKinds.ServiceMoved,
                    $"service {service.Name} has left node {HostName}, and is stopped"),
                new PlaceService(service.Name, service.Version, []) { HasLeftInOrder = isInOrder });
        }

        bool hasFailed = departure.Failure is not null;
        if ((Choose(departure.Node, hasFailed, out NodeRecord? to) ?? (hasFailed ? Pause() : null))
            is { } problem)
        {
            return isNew ? default : Refuse(problem);
        }

        return new(
            Note(EventKinds.ServiceMoved, $"service {service.Name} moves from node {HostName} to {to!.Name}"),
            Place(to, hasFailed ? $"service {service.Name} had failed on node {HostName}" : null, isInOrder));
    }

    private ServiceDecision Refuse(string problem) => new(
        Note(EventKinds.ServiceNotMoved, $"service {service.Name} stays on node {HostName}: {problem}"),
        new ChangeService(service.Name, service.Version) { Refusal = problem });

    private PlaceService Place(NodeRecord to, string? reason, bool isInOrder) =>
        new(service.Name, service.Version,
            [.. _volumes.Select(one => hosts.CommandFor(moment, one, to, reason))])
        {
            HasLeftInOrder = isInOrder,
        };

    private ControlNote Note(EventKind kind, string text) => new(kind, service.FirstVolume, text);

    private string? Pause() => _volumes.Select(volume => FailoverRules.ProblemOf(volume, moment.UnixMs))
        .FirstOrDefault(problem => problem is not null);

    // Returns why no node is suitable. Of those that suit every volume, it takes the best for all together.
    private string? Choose(uint? wanted, bool avoidsFailed, out NodeRecord? chosen)
    {
        chosen = null;
        List<List<NodeRecord>> ranks = [];
        foreach (VolumeRecord volume in _volumes)
        {
            if (hosts.Rank(moment, volume, moment.BrokenLinks!, [], out IEnumerable<NodeRecord> ranked)
                is { } problem)
            {
                return $"volume {volume.Name} cannot move: {problem}";
            }

            ranks.Add([.. ranked]);
        }

        IReadOnlyList<uint> failed = service.FailedHostsAt(moment.UnixMs);
        string? UnfitnessOf(NodeRecord node) => avoidsFailed && failed.Contains(node.Id)
            ? "has failed to run it within the last hour"
            : ServiceStatus.UnfitnessIn(watch.BeatOf(node.Id)!.Services, service);
        NodeRecord[] able = [.. ranks[0].Where(
            node => (wanted ?? node.Id) == node.Id && ranks.TrueForAll(rank => rank.Contains(node)))];
        chosen = able.Where(node => UnfitnessOf(node) is null)
            .OrderBy(node => (failed.Contains(node.Id), ranks.Sum(rank => rank.IndexOf(node))))
            .FirstOrDefault();
        if (able.Length == 0)
        {
            return wanted is null ? "no other node can serve all of its volumes"
                : $"node {moment.State.Node(wanted.Value)?.Name} cannot serve all of its volumes";
        }

        return chosen is not null ? null : "no other node can run it: " +
            string.Join(
                "; ", able.OrderBy(node => node.Id).Select(node => $"node {node.Name} {UnfitnessOf(node)}"));
    }
}
