using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Key = Ublk.Cli.Apply.VolumeKeys;
using QuorumRule = Ublk.Replication.State.QuorumRule;

namespace Ublk.Cli.Apply;

/// <content>Replicas and the write quorum.</content>
internal sealed partial class ApplyPlanner
{
    private string ReplicasKey => _wanted.Nodes is null ? Key.Replicas : Key.Nodes;

    private int DataNodes => _cluster.Nodes.Count(node => !node.IsWitness && node.AllDisks().Count > 0);

    private string? DiskClass =>
        (_wanted.Settings.Class ?? _found?.Class) is { Length: > 0 } name ? name : null;

    private DiskView? DiskOf(ReplicaView replica) => _cluster.Nodes
        .FirstOrDefault(node => node.Name == replica.Node)?.DiskOf(replica.Disk ?? DiskRecord.FirstName);

    private bool IsThere(ReplicaView replica) =>
        _room.IsReachable(replica.Node) && DiskOf(replica)?.IsDead() != true;

    // The cluster moves as many replicas as it can, so a class is refused only if it can have none.
    private void CheckClass(VolumeView found)
    {
        if (DiskClass is not { } name || name == found.Class ||
            found.Replicas.Any(replica => DiskOf(replica)?.Class == name))
        {
            return;
        }

        bool exists = _cluster.Nodes.Any(node => node.AllDisks().Any(disk => disk.Class == name));
        var needs = new ReplicaNeeds(_wanted.SizeBytes ?? found.SizeBytes, name);
        Refuse(Key.Class, exists
            ? _room.Choose([], 1, needs, requiresDomains: false, out _)
            : $"no disk has the class {name}; see 'qublk disk list'");
    }

    private void CheckLocal(bool mayMove)
    {
        string? host = UsersAttachment is { } now && (_wanted.Attachment is null || MustStay(mayMove))
            ? now.Node : _wanted.Attachment?.Node;
        if ((_wanted.Settings.Local ?? _found?.Local) == LocalPolicy.Follow && !_wanted.IsDetached &&
            host is not null && _wanted.Nodes?.Contains(host, StringComparer.Ordinal) == false)
        {
            Refuse(Key.Nodes, $"a replica follows it to node {host}, and each run would move that back; " +
                $"write '{Key.Replicas}' instead of '{Key.Nodes}', or 'local: stay'");
        }
    }

    // The cluster keeps this volume's number of replicas, so only that number changes. Returns its replicas.
    private List<ReplicaView> PlanGoal(VolumeView found)
    {
        int before = found.GoalReplicas(), after = _wanted.Replicas ?? before;
        CheckQuorum(found, before, after);
        Refuse(Key.Replicas, after > Math.Max(before, DataNodes) ? TooFewNodes(after) : null);
        if (after != before || _wanted.WriteQuorum is { } quorum && quorum != found.GoalQuorum())
        {
            Add(StepKind.SetReplicas, $"have the cluster keep {Phrase.Count(after, "replica")}" +
                (_wanted.WriteQuorum is { } wanted ? $"; writes then wait for {wanted}" : ""));
        }

        return [.. found.Replicas.Where(replica => replica.IsWanted())];
    }

    private string TooFewNodes(int replicas) =>
        $"{replicas} replicas need as many nodes, and the cluster has {DataNodes}; ask for fewer, or " +
        "add nodes";

    // Returns the replicas that stay.
    private List<ReplicaView> PlanReplicas(VolumeView found, long sizeBytes)
    {
        List<ReplicaView> staying = [.. found.Replicas.Where(replica => replica.IsWanted())];
        int before = staying.Count, after = _wanted.Nodes?.Count ?? _wanted.Replicas ?? before;
        List<ReplicaView> leaving = TakeLeaving(staying, after);
        string[] coming = NewNodes([.. staying.Select(one => one.Node)], after - staying.Count, sizeBytes);
        CheckQuorum(found, before, after);

        // A replacement keeps the number of replicas, so the volume never has fewer than before.
        foreach ((ReplicaView old, string node) in leaving.Zip(coming))
        {
            ApplyStep step = Step(StepKind.ReplaceReplica, $"move its replica on {old.Node} to {node}");
            _steps.Add(step with { Leaving = old.Id, Replica = new ReplicaRequest(node) });
        }

        int count = before;
        foreach (string node in coming.Skip(leaving.Count))
        {
            _steps.Add(CountStep(StepKind.AddReplica, $"add a replica on {node}", ++count, node));
        }

        foreach (ReplicaView old in leaving.Skip(after - staying.Count))
        {
            CheckRemoval(old, staying);
            ApplyStep step = CountStep(StepKind.RemoveReplica, $"remove its replica on {old.Node}", --count);
            _steps.Add(step with { Leaving = old.Id });
        }

        if (before == after && _wanted.WriteQuorum is { } quorum && quorum != found.GoalQuorum())
        {
            int there = coming.Length + staying.Count(IsThere);
            Refuse(Key.Quorum, quorum <= there || quorum > after ? null
                : $"it would stand still: writes would wait for {quorum} replicas, and {there} answer; " +
                "bring the others back first");
            Add(StepKind.SetQuorum, $"change quorum from {found.GoalQuorum()} to {quorum}");
        }

        return staying;
    }

    private ApplyStep CountStep(StepKind kind, string text, int count, string? node = null)
    {
        int quorum = Math.Min(count, _wanted.WriteQuorum ?? QuorumRule.Majority(count).WriteQuorum);
        return Step(kind, $"{text}; writes then wait for {quorum} of {count}") with
        {
            Replica = new ReplicaRequest(node, quorum),
        };
    }

    // The least useful replica leaves first. If the file names the nodes, domains do not count: they change
    // with each step, and a later plan must pair the replicas as the first one did.
    private List<ReplicaView> TakeLeaving(List<ReplicaView> staying, int count)
    {
        var leaving = new List<ReplicaView>();
        while (staying
            .Where(one => _wanted.Nodes is { } nodes ? !nodes.Contains(one.Node, StringComparer.Ordinal)
                : staying.Count > count)
            .OrderBy(one => one.IsWell())
            .ThenBy(one => _room.ProblemOf(one.Node) is null)
            .ThenBy(one => one.Node == (_wanted.Attachment?.Node ?? UsersAttachment?.Node))
            .ThenByDescending(one => _wanted.Nodes is not null ? 0
                : staying.Count(other => _room.DomainOf(other.Node) == _room.DomainOf(one.Node)))
            .ThenByDescending(one => one.Id)
            .FirstOrDefault() is { } next)
        {
            _ = staying.Remove(next);
            leaving.Add(next);
        }

        return leaving;
    }

    // The nodes of new replicas, with their room taken.
    private string[] NewNodes(string[] taken, int count, long sizeBytes)
    {
        string[] nodes = [.. (_wanted.Nodes ?? []).Except(taken, StringComparer.Ordinal)];
        var needs = new ReplicaNeeds(
            sizeBytes, DiskClass, taken.Length == 0 && _room.IsEncryptionUsual(DiskClass, nodes));
        if (_wanted.Nodes is null && count > 0 &&
            _room.Choose(taken, count, needs, _wanted.RequiresDomains, out nodes) is { } problem)
        {
            int all = taken.Length + count;
            Refuse(_wanted.Replicas is null ? Key.Size : Key.Replicas,
                all <= DataNodes ? problem : TooFewNodes(all));
        }

        foreach (string node in nodes)
        {
            Refuse(ReplicasKey, _room.ProblemOf(node) ?? _room.Take(node, needs));
        }

        return nodes;
    }

    // Without a quorum in the file, a majority stays a majority. Any other was somebody's choice.
    private void CheckQuorum(VolumeView found, int before, int after) => Refuse(
        _wanted.WriteQuorum is null ? ReplicasKey : Key.Quorum,
        ProblemOfQuorum(found, before, after));

    private string? ProblemOfQuorum(VolumeView found, int before, int after)
    {
        if (_wanted.WriteQuorum is { } quorum)
        {
            return ClusterRules.ProblemOfQuorum(after, quorum);
        }

        if (before == after || found.GoalQuorum() == QuorumRule.Majority(before).WriteQuorum)
        {
            return null;
        }

        return $"its writes wait for {found.GoalQuorum()} of {before} replicas, not for a majority; add " +
            $"'{Key.Quorum}' to say for how many of {after} they wait";
    }

    private void CheckRemoval(ReplicaView leaving, List<ReplicaView> staying) => Refuse(
        ReplicasKey, leaving.IsWell() && staying.Find(one => !one.IsWell()) is { } late
            ? $"its replica on {leaving.Node} cannot go while the one on {late.Node} is not in sync; see " +
            $"'qublk volume explain {_wanted.Name}'"
            : null);
}
