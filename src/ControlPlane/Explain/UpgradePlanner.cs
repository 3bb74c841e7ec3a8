using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Explain;

/// <summary>Decides the order of restarts, and whether each is safe now. Pure.</summary>
/// <param name="fates">What would happen to the volumes if a node did not come back.</param>
internal sealed class UpgradePlanner(
    ClusterView cluster, IReadOnlyList<VolumeSituation> volumes, WhatIfView fates)
{
    private readonly PlannedStops _stops = new(cluster.Nodes, volumes);

    /// <summary>
    /// The plan. Nodes that are down come first, since they block the others. The leader comes last, so that
    /// there is one election, and an upgraded node wins it.
    /// </summary>
    public UpgradeView Plan()
    {
        RestartView[] restarts =
        [
            .. cluster.Nodes.OrderBy(node => node.IsReachable || node.MaintenanceSince is not null)
                .ThenBy(node => node.IsLeader).ThenBy(node => node.IsVoter).ThenBy(node => node.Attachments)
                .ThenBy(node => node.Id).Select(RestartOf),
        ];
        RestartView next = restarts.FirstOrDefault(restart => restart.IsBehind) ?? restarts[0];
        return new UpgradeView(
            next.IsSafe, next.Node, cluster.Level, restarts, [.. Ability.All.Select(ViewOf)]);
    }

    private AbilityView ViewOf(Ability ability)
    {
        bool isAvailable = ability.Level <= Math.Max(cluster.Level, ClusterRules.PreviousLevel);
        IEnumerable<string> holders = cluster.Nodes
            .Where(node => !isAvailable && (!node.IsReachable || node.Level < ability.Level))
            .Select(node => node.Name);
        return new AbilityView(ability.Name, ability.Level, ability.Description, isAvailable, [.. holders]);
    }

    private RestartView RestartOf(NodeView node)
    {
        Stop[] stops = [.. _stops.Without(node)];
        Obstacle[] obstacles =
        [
            .. OfCluster(node),
            .. stops.Where(stop => !IsOnlyAPause(stop, node)).Select(stop => stop.Obstacle),
            .. _stops.VolumesOf(node).Select(OfVolume).OfType<Obstacle>(),
        ];
        return new RestartView
        {
            Node = node.Name,
            Role = RoleOf(node),
            Version = node.Version,
            Level = node.Level,
            IsBehind = cluster.Nodes.Any(other => IsOlder(node, other)),
            IsSafe = obstacles.Length == 0,
            Obstacles = obstacles,
            Effects = [.. EffectsOf(node, stops)],
        };
    }

    private static string RoleOf(NodeView node)
    {
        if (node.IsLeader)
        {
            return "leader";
        }

        return node.IsVoter ? "follower" : "non-voter";
    }

    // No wait would remove it, so it must not block the upgrade for ever; unless writes would fail.
    private static bool IsOnlyAPause(Stop stop, NodeView node) => stop.IsUnavoidable &&
        (stop.Volume is not { } volume || volume.AttachedNode == node.Name ||
            volume.Facts.OnQuorumLoss == QuorumLossPolicy.Suspend);

    private IEnumerable<Obstacle> OfCluster(NodeView node)
    {
        foreach (NodeView down in cluster.Nodes.Where(one => !one.IsReachable &&
            (one.MaintenanceSince is null || one.Id == node.Id)))
        {
            string remedy = down.IsRunning() ? "repair its broken link" : "start its daemon";
            yield return new Obstacle("node-down", $"node {down.Name} does not answer; {remedy}",
                OperatorCommand.ShowNode(down.Name).Line);
        }

        // A daemon of this release would not start again beside it.
        foreach (NodeView old in cluster.Nodes.Where(
            one => one.Id != node.Id && one is { IsReachable: true, Level: < ClusterRules.PreviousLevel }))
        {
            yield return new Obstacle(
                "outdated", CommandLevels.Outdated(old.Name), OperatorCommand.ShowNode(old.Name).Line);
        }

        if (cluster.Leader is null)
        {
            yield return new Obstacle("no-leader", "the metadata has no leader", OperatorCommand.Status.Line);
        }

        foreach (JobView job in cluster.Jobs.Where(job => job.IsInTheWay()))
        {
            yield return new Obstacle("job", $"job {job.Id} runs: {job.Title}", $"qublk job {job.Id}");
        }

        if (volumes.Any(volume => DrillVolume.Is(volume.Facts.Record)))
        {
            yield return new Obstacle("drill", "a drill runs", "qublk drill list");
        }
    }

    private static Obstacle? OfVolume(VolumeSituation s)
    {
        (string Code, string Text)? found = WhyUnsettled(s);
        return found is var (code, text)
            ? new Obstacle(code, $"volume {s.Volume} {text}", OperatorCommand.Explain(s.Volume).Line) : null;
    }

    private static (string Code, string Text)? WhyUnsettled(VolumeSituation s)
    {
        if (s.Phase != VolumePhase.Serving)
        {
            return ("not-served", "is attached, but not served");
        }

        if (s.Facts.Record.IsChanging)
        {
            return ("change", "is being changed");
        }

        if (s.Replicas.FirstOrDefault(one => one.IsOpen && !one.IsInSync) is { } replica)
        {
            return ("resync", $"resyncs {replica.Label}{Phrase.InParentheses(Outlook.Missing(s, replica))}");
        }

        if (s.Replicas.FirstOrDefault(
            one => one is { IsOpen: false, IsNodeReachable: true, Fault: ReplicaFault.None }) is { } back)
        {
            return ("resync", $"has not opened {back.Label} again");
        }

        if (s.Replicas.FirstOrDefault(one => s.Facts.Record.IsExcluded(one.Id) &&
            one is { IsInSync: true, NodeView.MaintenanceSince: null }) is { } returning)
        {
            return ("resync", $"has not taken {returning.Label} back into its group yet");
        }

        return null;
    }

    private IEnumerable<string> EffectsOf(NodeView node, Stop[] stops)
    {
        if (!node.IsReachable)
        {
            yield break;
        }

        if (stops.Any(stop => stop is { Volume: null, IsUnavoidable: true }))
        {
            yield return "changes of the metadata wait until the daemon is back";
        }
        else if (node.IsLeader)
        {
            yield return "another voter becomes the leader; changes of the metadata wait about 2 s";
        }

        IReadOnlyList<VolumeFateView> gone =
            fates.Losses.FirstOrDefault(loss => loss.Node == node.Name)?.Volumes ?? [];
        foreach (VolumeSituation s in _stops.VolumesOf(node).Where(s => s.Phase == VolumePhase.Serving))
        {
            string? fate = gone.FirstOrDefault(one => one.Volume == s.Volume)?.Text;
            if (s.AttachedNode == node.Name)
            {
                yield return $"volume {s.Volume} pauses until the daemon is back{UsersOf(s)}" +
                    (fate is null ? "" : $"; if the daemon stays away, the volume {fate}");
            }
            else if (stops.Any(stop => stop.Volume == s))
            {
                yield return $"writes to volume {s.Volume} " +
                    (s.Facts.OnQuorumLoss == QuorumLossPolicy.Suspend ? "wait" : "fail") +
                    " until the daemon is back";
            }
            else if (s.EffectOfLosing(node.Name) == AbsenceEffect.Exclusion)
            {
                yield return $"writes to volume {s.Volume} wait about 2 s; it then goes on with " +
                    $"{Phrase.Count(s.Groups[0].Replicas - 1, "replica")} until this one is in sync " +
                    "again";
            }
        }
    }

    private static string UsersOf(VolumeSituation s) =>
        (s.Facts.Record.Attachment is { IsDevice: true } ? ", and its device stays" : "") +
        (s.Facts.Record.Attachment?.Nvme is null ? "" : ", and its NVMe host waits") +
        (s.Facts.Record.Attachment?.NbdAddress is null ? "" : ", and its NBD clients must reconnect");

    // Two builds of one version and level have no order.
    private static bool IsOlder(NodeView node, NodeView other) => node.Level < other.Level ||
        (node.Level == other.Level && NumberOf(node) is { } own && own < NumberOf(other));

    private static Version? NumberOf(NodeView node) =>
        Version.TryParse(node.Version?.Split('+', '-', '~')[0], out Version? number) ? number : null;
}
