using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>The verdict with which the status and the status page begin. Pure.</summary>
internal sealed class ClusterHealth(
    ClusterView cluster, IReadOnlyList<ExplainedVolume> volumes, DateTimeOffset now)
{
    // What a node that does not answer does to volumes. The command for that node mends it.
    private static readonly string[] s_effects =
    [
        FindingCode.BackupNodeAway, FindingCode.CannotDegrade, FindingCode.DetachedDegraded,
        FindingCode.OneCompleteReplica, FindingCode.QuorumJustMet, FindingCode.ReplicaExcluded,
        FindingCode.ReplicaNodeSilent,
    ];

    private readonly NodeView[] _silent = [.. cluster.Nodes.Where(node => !node.IsReachable)];
    private readonly ExplainedVolume[] _troubled = [.. volumes.Where(one => one.Problem is not null)];

    public HealthView View()
    {
        HealthProblem[] ofNodes = [.. SilentProblems(), .. OtherNodeProblems()];
        (string severity, string text) = Verdict();
        return new HealthView(severity, text,
        [
            .. ofNodes.Concat(_troubled.Select(one => one.Problem!).Distinct().Select(GroupOf))
                .OrderBy(one => Severity.RankOf(one.Severity)),
        ]);
    }

    private static string Need(int count, string noun) =>
        $"{Phrase.Count(count, noun)} {(count == 1 ? "needs" : "need")} attention";

    private static HealthProblem Advised(HealthProblem problem, Advice advice) =>
        problem with { Command = advice.Line, RunOn = advice.RunOn };

    private static bool IsForTakeover(ExplainedVolume one) =>
        one.Volume.Attachment?.Requested?.HasFrontends() == true && (one.Volume.Service is null
            ? one.HasState(FindingCode.TakeoverPossible) &&
                VolumeScheduler.Of(one.Volume.Name, one.Volume.Labels, one.Volume.Failover) is null
            : one.HasState(FindingCode.AttachedSilent) && !one.HasState(FindingCode.NoLeader));

    // The first that applies is the worst.
    private (string Severity, string Text) Verdict()
    {
        if (cluster.Leader is null)
        {
            return (Severity.Critical, "the metadata has no leader");
        }

        if (_troubled.Count(one => one.Problem!.Severity == Severity.Critical) is > 0 and int critical)
        {
            return (Severity.Critical, $"{Need(critical, "volume")} now");
        }

        if (_silent.Length > 0)
        {
            string names = NodeTrouble.NamesOf([.. _silent.Select(node => node.Name)]);
            return (Severity.Warning, $"{names} {(_silent.Length == 1 ? "does" : "do")} not answer");
        }

        if (_troubled.Length > 0)
        {
            return (Severity.Warning, Need(_troubled.Length, "volume"));
        }

        return cluster.Nodes.Count(node => WarningsOf(node).Any()) is > 0 and int unwell
            ? (Severity.Warning, Need(unwell, "node"))
            : (Severity.Ok, "every node answers, and no volume has a problem");
    }

    private IEnumerable<HealthProblem> SilentProblems()
    {
        List<NodeView> others = [];
        foreach (NodeView node in _silent)
        {
            int waiting =
                _troubled.Count(one => one.Volume.Attachment?.Node == node.Name && IsForTakeover(one));
            if (waiting == 0 || node.IsRunning())
            {
                others.Add(node);
                continue;
            }

            string text = $"no answer; other nodes can take over {Phrase.Count(waiting, "volume")}";
            yield return Advised(
                new(Severity.Critical, $"node {node.Name}", text), OperatorCommand.TakeOverNode(node.Name));
        }

        if (others.Count > 0)
        {
            bool isDown = others.Exists(node => !node.IsReplaced() && !node.IsRunning());
            yield return Advised(
                new(Severity.Warning, NodeTrouble.NamesOf([.. others.Select(one => one.Name)]), "no answer"),
                isDown ? OperatorCommand.StartOneOf(others) : OperatorCommand.ShowNode(others[0].Name));
        }
    }

    private IEnumerable<HealthProblem> OtherNodeProblems() =>
        from node in cluster.Nodes
        from trouble in WarningsOf(node)
        group node.Name by trouble into names
        select Advised(
            new(Severity.Warning, NodeTrouble.NamesOf([.. names]), names.Key.Text),
            names.Count() == 1 ? OperatorCommand.ShowNode(names.First()) : OperatorCommand.ListNodes);

    private IEnumerable<NodeTrouble> WarningsOf(NodeView node) =>
        NodeTrouble.Of(node, now).Where(one => one.Severity == Severity.Warning);

    // It counts what the problem's filter finds, so also the volumes that have a worse problem besides.
    private HealthProblem GroupOf(VolumeProblem problem)
    {
        ExplainedVolume[] found = Array.FindAll(_troubled, one => one.HasState(problem.Filter));
        string subject = found is [var only] ? $"volume {only.Volume.Name}" : $"{found.Length} volumes";
        var group = new HealthProblem(problem.Severity, subject, problem.Summary) { Filter = problem.Filter };
        if (Array.Find(found, one => one.Problem == problem && !FollowsFromSilence(one)) is not { } own)
        {
            return group;
        }

        return Advised(
            group, problem.Filter.StartsWith(ExplainedVolume.BackupPrefix, StringComparison.Ordinal)
                ? OperatorCommand.Show(own.Volume.Name) : OperatorCommand.Explain(own.Volume.Name));
    }

    private bool FollowsFromSilence(ExplainedVolume one) => _silent.Any(node =>
        one.Volume.Attachment?.Node == node.Name ? !node.IsRunning() && IsForTakeover(one)
            : s_effects.Contains(one.Problem!.Filter, StringComparer.Ordinal) &&
                (one.Volume.BackupSchedule?.Node == node.Name ||
                    one.Volume.Replicas.Any(replica => replica.Node == node.Name)));
}
