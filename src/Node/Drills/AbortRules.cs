using Ublk.ControlPlane.Explain;

namespace Ublk.Node.Drills;

/// <summary>Decides from the news of nodes and volumes whether a drill must be aborted.</summary>
internal sealed class AbortRules(OpenDrill drill, long beganNs)
{
    private const long Second = DrillRules.Second;

    private readonly Scenario _scenario = drill.Order.Scenario;
    private readonly Dictionary<uint, (long AtNs, NodeObservation Sight)> _heard = [];
    private Dictionary<(string Volume, string Code), long> _critical = [];
    private HashSet<(string Volume, string Code)>? _criticalBefore;
    private readonly long _beganNs = beganNs;
    private long _ledNs = beganNs;
    private long _checkedNs = beganNs;
    private bool _mayHide;
    private string? _alarm;

    /// <summary>Aborts the drill. The first reason counts.</summary>
    public void Raise(string reason) => _alarm ??= reason;

    /// <summary>From now until the fault is undone, it may hide or restart the target's daemon.</summary>
    public void Arm() => _mayHide = _scenario.HidesAgent;

    /// <summary>The operator's health check has succeeded.</summary>
    public void HearHealthCheck(long nowNs) => _checkedNs = nowNs;

    public void Hear(DrillNode node, NodeObservation observation, long nowNs)
    {
        NodeObservation before = _heard.TryGetValue(node.Id, out var last) ? last.Sight : observation;
        _alarm ??= AlarmOf(node, before, observation);
        _heard[node.Id] = (nowNs, observation);
        _mayHide &= observation.Fault?.Undone is null;
    }

    public void See(ClusterObservation observation)
    {
        _ledNs = observation.HasLeader ? observation.AtNs : _ledNs;
        (string Volume, string Code)[] critical =
        [
            .. observation.Volumes.Where(volume => volume.View.Id != drill.Order.VolumeId &&
                drill.Report.Affected.All(affected => affected.Volume != volume.View.Name))
                .SelectMany(volume => volume.Findings
                    .Where(finding =>
                        finding is { Severity: Severity.Critical, Code: not FindingCode.NoLeader })
                    .Select(finding => (volume.View.Name, finding.Code))),
        ];
        _criticalBefore ??= [.. critical];
        _critical = critical.Except(_criticalBefore)
            .ToDictionary(key => key, key => _critical.GetValueOrDefault(key, observation.AtNs));

        // One late answer of a node makes its volumes look critical for a moment.
        foreach (((string volume, string code), _) in _critical.Where(
            one => observation.AtNs - one.Value > 3 * Second))
        {
            Raise($"volume {volume}, which the drill should not affect, has the critical finding {code}");
        }

        _alarm ??= observation.DrillVolumeOf(drill.Order) is null ? "the drill volume is gone" : null;
    }

    /// <summary>The reason to abort; null if there is none.</summary>
    public string? AlarmAt(long nowNs) => _alarm ??= TimeoutAt(nowNs);

    private string? AlarmOf(DrillNode node, NodeObservation before, NodeObservation observation)
    {
        if (observation.BootId != before.BootId)
        {
            return $"the host of node {node.Name} rebooted";
        }

        if (observation.Nonce != before.Nonce && !(IsHidden(node) && _scenario.EndsDaemon))
        {
            return $"the daemon of node {node.Name} restarted";
        }

        return observation.Problem is { } problem ? $"node {node.Name}: {problem}" : null;
    }

    private string? TimeoutAt(long nowNs)
    {
        DrillNode? silent =
            drill.Nodes.FirstOrDefault(node => !IsHidden(node) && nowNs - HeardNs(node) > 5 * Second);
        if (silent is not null)
        {
            return $"node {silent.Name} or its drill agent did not answer for 5 s";
        }

        if (nowNs - _ledNs > 10 * Second)
        {
            return "the metadata had no leader for 10 s";
        }

        if (drill.Order.Request.HasHealthCheck && nowNs - _checkedNs > 10 * Second)
        {
            return "the operator's health check stopped reporting";
        }

        return null;
    }

    private long HeardNs(DrillNode node) => _heard.TryGetValue(node.Id, out var last) ? last.AtNs : _beganNs;

    private bool IsHidden(DrillNode node) => _mayHide && node.Id == drill.Order.Roles.Target;
}
