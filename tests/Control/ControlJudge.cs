using Ublk.ControlPlane.Metadata;
using Xunit.Sdk;

namespace Ublk.Tests.Control;

/// <summary>Knows the true state, and fails the history when a controller does harm.</summary>
internal sealed class ControlJudge(ControlWorld world)
{
    private const long HourMs = 3_600_000;
    private const long WindowMs = 4000;

    // A shorter outage is one lost heartbeat, or a daemon restart.
    private const long RestartMs = 500;

    private readonly Dictionary<uint, Queue<(long AtMs, bool IsWell)>> _seen = [];
    private readonly Dictionary<uint, (long UpMs, long ActiveMs)> _last = [];
    private readonly Dictionary<string, List<long>> _moves = new(StringComparer.Ordinal);
    private readonly HashSet<string> _shrunk = new(StringComparer.Ordinal);
    private long _lookedMs;

    /// <summary>How often volumes were attached elsewhere.</summary>
    public int Moves { get; private set; }

    /// <summary>How many of those moves needed an exclusion.</summary>
    public int MovesWithoutQuorum { get; private set; }

    /// <summary>Records the state of each node.</summary>
    public void Look()
    {
        long stepMs = world.NowMs - _lookedMs;
        _lookedMs = world.NowMs;
        foreach (ControlNode node in world.Nodes)
        {
            if (!_seen.TryGetValue(node.Id, out Queue<(long AtMs, bool IsWell)>? seen))
            {
                _seen.Add(node.Id, seen = new Queue<(long AtMs, bool IsWell)>());
            }

            seen.Enqueue((stepMs, world.HearsMajority(node)));
            while (seen.Sum(one => one.AtMs) > WindowMs)
            {
                seen.Dequeue();
            }

            (long upMs, long activeMs) = _last.GetValueOrDefault(node.Id);
            bool isActive = world.Truth.Node(node.Id)!.Standing == NodeStanding.Active &&
                world.Truth.Node(node.Id)!.Maintenance is null;
            _last[node.Id] = (
                node.IsAwake(world.NowMs) ? world.NowMs : upMs, isActive ? world.NowMs : activeMs);
        }

        foreach (VolumeRecord volume in world.Truth.Volumes)
        {
            // Failovers are limited only while the group does not heal between them.
            if (volume.Wanted is not null)
            {
                _shrunk.Add(volume.Name);
            }
            else if (_shrunk.Remove(volume.Name))
            {
                _moves.Remove(volume.Name);
            }
        }
    }

    public Dictionary<uint, NodeFacts> FactsNow() => _last.ToDictionary(
        node => node.Key,
        node => new NodeFacts(
            IsRecent(node.Value.UpMs), IsRecent(node.Value.ActiveMs),
            _seen[node.Key].Where(one => !one.IsWell).Sum(one => one.AtMs)));

    /// <summary>A volume was attached elsewhere without an operator.</summary>
    public void Moved(ClusterState before, AttachVolume moved, Dictionary<uint, NodeFacts> facts)
    {
        VolumeRecord volume = before.Volume(moved.Volume)!;
        FailedOver(volume, facts);
        Require(facts[moved.Node].WasUp, $"{volume.Name} was given to node {moved.Node}, which is dead");
        Require(facts[moved.Node].WasActive, $"node {moved.Node} was to take nothing new");
        Require(!moved.IsDevice || world.Node(moved.Node).HasDevices, $"node {moved.Node} has no devices");
        Require(!before.Node(moved.Node)!.IsWitness, $"{volume.Name} was given to the witness");
    }

    /// <summary>A volume was detached without an operator.</summary>
    public void Released(ClusterState before, ReleaseVolume released, Dictionary<uint, NodeFacts> facts)
    {
        VolumeRecord volume = before.Volume(released.Volume)!;
        Require(volume.Failover == FailoverPolicy.Release, $"{volume.Name} has no scheduler to attach it");
        Require(volume.Attachment!.Epoch == released.Epoch, $"{volume.Name} was taken from its next node");
        FailedOver(volume, facts);
    }

    private void FailedOver(VolumeRecord volume, Dictionary<uint, NodeFacts> facts)
    {
        uint from = volume.Attachment!.Node;
        Require(volume.Failover != FailoverPolicy.Manual, $"{volume.Name} is an operator's to move");
        long awayMs = facts[from].AwayMs;
        Require(awayMs > RestartMs,
            $"{volume.Name} was taken from node {from}, which was away for {awayMs} ms only");
        GroupRecord group = volume.Configuration.Group;
        Moves++;
        MovesWithoutQuorum += volume.Replicas.Count(
            one => group.Replicas.Contains(one.Id) && one.Node != from) < group.WriteQuorum ? 1 : 0;
        int there = volume.Replicas.Count(one => group.Replicas.Contains(one.Id) && facts[one.Node].WasUp);
        // The latch may be newer than the decision.
        Require(there >= Needed(volume with { IsLatched = false }),
            $"{volume.Name} was attached where {there} replicas are there");
        List<long> times = _moves.TryGetValue(volume.Name, out List<long>? known) ? known
            : _moves[volume.Name] = [];
        times.Add(world.NowMs);
        int often = times.Count(at => at > world.NowMs - HourMs);
        Require(often <= 9, $"{volume.Name} was attached elsewhere {often} times within an hour");
    }

    /// <summary>All faults are over, and long enough ago.</summary>
    public void Settled()
    {
        foreach (VolumeRecord volume in world.Truth.Volumes)
        {
            GroupRecord group = volume.Configuration.Group;
            ReplicaRecord[] dead = [.. volume.Replicas.Where(one => !world.Node(one.Node).IsUp)];
            bool canBe = group.Replicas.Count(id => dead.All(one => one.Id != id)) >= Needed(volume);
            if (volume is not { Attachment: { } attachment, Failover: not FailoverPolicy.Manual } || !canBe)
            {
                continue;
            }

            bool hasOther = world.Nodes.Any(node => node.IsUp &&
                world.Truth.Node(node.Id)!.TakesData &&
                (!attachment.IsDevice || node.HasDevices));
            Require(world.Node(attachment.Node).IsUp || !hasOther, $"{volume.Name} stays on a dead node");
        }
    }

    private static int Needed(VolumeRecord volume) =>
        volume.Configuration.Group is var group && volume.MayExclude
            ? group.Replicas.Count - group.WriteQuorum + 1 : Needed(group);

    private static int Needed(GroupRecord group) =>
        Math.Max(group.WriteQuorum, group.Replicas.Count - group.WriteQuorum + 1);

    // Within the time that information, and a decision based on it, may take to arrive.
    private bool IsRecent(long atMs) => world.NowMs - atMs <= 2 * world.Options.SilenceMs + 3000;

    private void Require(bool isSo, string problem)
    {
        if (!isSo)
        {
            throw new ControlHarmException($"after {world.NowMs / 1000.0:F1} s: {problem}");
        }
    }
}

/// <summary>What was true of a node in the last seconds.</summary>
internal readonly record struct NodeFacts(bool WasUp, bool WasActive, long AwayMs);

/// <summary>A controller has done harm, or has not done what it is for.</summary>
internal sealed class ControlHarmException(string message) : XunitException(message);
