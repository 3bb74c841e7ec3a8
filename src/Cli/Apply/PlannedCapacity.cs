using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Apply;

/// <summary>The nodes and their room, less what the steps that are planned so far will take.</summary>
internal sealed class PlannedCapacity
{
    private readonly ClusterState _state;
    private readonly List<NodeCapacity> _rooms;
    private readonly HashSet<uint> _maintained;
    private int _volumes;

    public PlannedCapacity(ClusterView cluster)
    {
        // As much of the metadata as Placement needs.
        _state = new ClusterState
        {
            OvercommitSet = cluster.Overcommit,
            Nodes =
            [
                .. cluster.Nodes.Select(node => new NodeRecord
                {
                    Id = node.Id, Name = node.Name, Address = node.Address, Domain = node.Domain,
                    Standing = node.Standing, IsWitness = node.IsWitness, Keys = [], Version = 0,
                    StoredDisks = [.. node.AllDisks().Select(
                        disk => new DiskRecord(disk.Name, disk.Path) { IsDraining = disk.IsDraining })],
                }),
            ],
        };
        _maintained = [.. cluster.Nodes.Where(one => one.MaintenanceSince is not null).Select(one => one.Id)];
        _volumes = cluster.Volumes.Count;
        _rooms = [.. cluster.Nodes.OrderBy(node => node.Id).SelectMany(node => node.Rooms())];
    }

    /// <summary>The replicas of a new volume whose description has no number.</summary>
    public int UsualReplicas => GoalRules.UsualAmong(LastingNodes);

    // Not GoalRules.NodesOf: that knows a member by its keys, which the status does not have.
    private int LastingNodes => _state.Nodes.Count(GoalRules.Lasts);

    /// <summary>With how few of its replicas a new volume may begin.</summary>
    public int FewestOf(VolumeSpec wanted, int replicas)
    {
        var goal = ReplicaGoal.Of(replicas, wanted.WriteQuorum ?? 0);
        DegradePolicy degrade = wanted.Settings.Degrade ??
            DegradeRules.UsualFor(_state.Nodes.Any(node => node.IsWitness), replicas);
        return GoalRules.FirstOf(
            goal, degrade, _state.Nodes.Count(node => node.TakesReplicas),
            isChosen: wanted is not { Replicas: null, Nodes: null },
            allowsDegraded: wanted is { AllowsDegraded: true } && replicas <= LastingNodes);
    }

    /// <summary>Counts a new volume. Says why the cluster cannot have it; null if it can.</summary>
    public string? CountVolume() => ++_volumes <= ClusterRules.MaxVolumes ? null
        : $"a cluster has at most {ClusterRules.MaxVolumes} volumes";

    /// <summary>A node; null if there is none of that name.</summary>
    public NodeRecord? Find(string name) => _state.Nodes.FirstOrDefault(node => node.Name == name);

    /// <summary>Whether a node answers.</summary>
    public bool IsReachable(string name) =>
        Find(name) is { } node && _rooms.Exists(room => room.Node == node.Id);

    /// <summary>The failure domain of a node.</summary>
    public string DomainOf(string name) =>
        Find(name) is { } node ? Placement.DomainOf(_state, node.Id) : name;

    /// <summary>Says that there is no such node; null if there is.</summary>
    public string? ProblemOfName(string name) => Find(name) is not null ? null
        : $"there is no node {name}; use {string.Join(", ", _state.Nodes.Select(node => node.Name))}";

    /// <summary>Why a node takes no new replica or attachment; null if it does.</summary>
    public string? ProblemOf(string name)
    {
        if (Find(name) is not { } node)
        {
            return ProblemOfName(name);
        }

        if (WitnessRules.ProblemOf(_state, node) is { } unfit)
        {
            return unfit;
        }

        if (_maintained.Contains(node.Id))
        {
            return $"node {name} is in maintenance; name another node, or run " +
                $"'qublk node maintain {name} --end'";
        }

        if (!IsReachable(name))
        {
            return $"node {name} does not answer; start it, or name another node";
        }

        if (node.Standing == NodeStanding.Active)
        {
            return null;
        }

        return $"node {name} is {ValueWords.Of(node.Standing)}; name another node, or run " +
            $"'qublk node uncordon {name}'";
    }

    /// <inheritdoc cref="DiskChoice.IsEncryptionUsual"/>
    public bool IsEncryptionUsual(string? diskClass, IReadOnlyList<string> named) =>
        DiskChoice.IsEncryptionUsual(_state, _rooms, diskClass, named);

    /// <summary>Takes room for a new replica. Says why not; null if it can, or the node is silent.</summary>
    public string? Take(string name, ReplicaNeeds needs) =>
        BestFor(needs).Where(room => room.Node == Find(name)?.Id)
            .Select(room => room.Refusal is { } why ? $"node {name} {why}; see 'qublk disk list'"
                : Grow(name, room.Disk, needs.Bytes)).FirstOrDefault();

    /// <summary>Takes room on a disk. Says why not; null if it can, or its node is silent.</summary>
    public string? Grow(string name, string disk, long bytes)
    {
        int at = _rooms.FindIndex(room => room.Node == Find(name)?.Id && room.Disk == disk);
        if (at < 0)
        {
            return null;
        }

        NodeCapacity room = _rooms[at];
        _rooms[at] = room with { PromisedBytes = room.PromisedBytes + bytes };
        return room.ProblemOf(bytes, _state.Overcommit) is { } problem
            ? $"node {name} {problem}; {NodeCapacity.Remedy(room.OvercommitFor(bytes))}" : null;
    }

    /// <summary>
    /// Chooses nodes for new replicas as the cluster does, and says why it cannot; null if it can.
    /// </summary>
    /// <param name="taken">The nodes that have a replica of the volume.</param>
    /// <param name="count">How many are to be chosen.</param>
    /// <param name="requiresDomains">Whether each needs a failure domain of its own.</param>
    /// <param name="chosen">The nodes; empty on failure.</param>
    public string? Choose(
        IEnumerable<string> taken, int count, ReplicaNeeds needs, bool requiresDomains, out string[] chosen)
    {
        string? problem = Placement.Choose(
            _state, BestFor(needs),
            [.. taken.Select(Find).OfType<NodeRecord>().Select(node => node.Id)], count, needs.Bytes,
            requiresDomains ? DomainSpread.Require : DomainSpread.Prefer, out IReadOnlyList<uint> nodes);
        chosen = [.. nodes.Select(node => _state.Node(node)!.Name)];
        return problem;
    }

    private IReadOnlyList<NodeCapacity> BestFor(ReplicaNeeds needs) =>
        new DiskChoice(_state, _rooms, needs.Bytes, needs.Class) { NeedsEncryption = needs.IsEncrypted }.Best;
}

/// <summary>What a new replica asks of its disk.</summary>
internal sealed record ReplicaNeeds(long Bytes, string? Class, bool IsEncrypted = false);
