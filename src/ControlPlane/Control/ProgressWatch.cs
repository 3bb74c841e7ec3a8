using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// Finds the nodes that send heartbeats, but do not keep up with the metadata. It compares their progress
/// with this node's, so the cause does not matter, and they need not know of it. Has no clock.
/// </summary>
internal sealed class ProgressWatch(uint self, NodeWatch nodes, LinkWatch links, ControlOptions options)
{
    // This node's revisions that the others need not have yet.
    private readonly Queue<(ulong Revision, long AtMs)> _recent = [];
    private readonly Dictionary<uint, long> _leaderlessSinceMs = [];
    private readonly Dictionary<uint, long> _excusedAtMs = [];
    private readonly HashSet<uint> _told = [];
    private ulong _newestRevision;
    private ulong _dueRevision;

    // Since when no follower can call the leader; null if one can.
    private long? _uncalledSinceMs;

    public IReadOnlyList<Laggard> Laggards { get; private set; } = [];

    /// <summary>Advances time, after the watches of nodes and links.</summary>
    public void Pass(ControlMoment moment)
    {
        if (moment.State.Revision != _newestRevision)
        {
            _newestRevision = moment.State.Revision;
            _recent.Enqueue((_newestRevision, moment.NowMs));
        }

        while (_recent.TryPeek(out var oldest) && moment.NowMs - oldest.AtMs >= options.LagMs)
        {
            _dueRevision = _recent.Dequeue().Revision;
        }

        bool isUncalled = moment.Leader is not null && moment.Voters.Count > 1 && moment.Voters.All(
            voter => voter == moment.Leader || nodes.BeatOf(voter)?.Log?.CannotCallLeader == true);
        _uncalledSinceMs = isUncalled ? _uncalledSinceMs ?? moment.NowMs : null;
        Laggards = [.. moment.State.Nodes.Select(node => LagOf(node, moment)).OfType<Laggard>()];
    }

    /// <summary>The events that are due. Who has told of a laggard also tells of its recovery.</summary>
    public List<ControlNote> TakeNotes(ControlMoment moment)
    {
        List<ControlNote> notes = [];
        foreach (NodeRecord node in moment.State.Nodes)
        {
            if (moment.LagOf(node.Id) is { } laggard)
            {
                // The leader does not judge itself, so its first follower tells of it.
                bool tells = moment.Leads ||
                    (node.Id == moment.Leader && moment.Voters.All(one => one == node.Id || one >= self));
                if (tells && _told.Add(node.Id))
                {
                    notes.Add(new(EventKinds.NodeLags, node.Name, $"node {node.Name} {laggard.Describe()}"));
                }
            }
            else if (IsJudged(node, moment) && _told.Remove(node.Id))
            {
                notes.Add(new(EventKinds.NodeCaughtUp, node.Name, $"node {node.Name} keeps up again"));
            }
        }

        return notes;
    }

    // A node that has just returned gets its time, and so do the heartbeats that a stall here has held up.
    private bool IsJudged(NodeRecord node, ControlMoment moment) =>
        node.IsMember && node.Id != self && nodes.IsThere(node.Id, moment.NowMs) &&
        Math.Min(nodes.AliveMs(node.Id, moment.NowMs), nodes.SteadyMs(moment.NowMs)) >= options.LagMs;

    private Laggard? LagOf(NodeRecord node, ControlMoment moment)
    {
        Heartbeat? beat = nodes.BeatOf(node.Id);
        LogProgress? log = moment.Voters.Contains(node.Id) ? beat?.Log : null;
        bool hasLostLeader = HasLostLeader(node.Id, log, moment);
        bool isExcused = IsExcused(node.Id, log, moment);
        if (beat is null || !IsJudged(node, moment))
        {
            return null;
        }

        if (log?.SyncingMs >= options.LagMs)
        {
            return new Laggard(node.Id, LacksState: true, LacksLog: true);
        }

        bool lacksState = beat.Revision < _dueRevision;
        bool lacksLog = hasLostLeader || (log?.Revision < _dueRevision && !isExcused);
        lacksLog |= node.Id == moment.Leader && moment.NowMs - _uncalledSinceMs >= options.LagMs;
        return lacksState || lacksLog ? new Laggard(node.Id, lacksState, lacksLog) : null;
    }

    // A log gets its time to catch up after it has begun to run, or its link has healed.
    private bool IsExcused(uint node, LogProgress? log, ControlMoment moment)
    {
        if (log is null || !ReachesLeader(node, moment))
        {
            _excusedAtMs[node] = moment.NowMs;
        }

        return _excusedAtMs.TryGetValue(node, out long atMs) && moment.NowMs - atMs < options.LagMs;
    }

    // The leader's own heartbeats are all the progress that an idle log makes.
    private bool HasLostLeader(uint node, LogProgress? log, ControlMoment moment)
    {
        if (log is not { HasLeader: false } || moment.Leader is null || !ReachesLeader(node, moment))
        {
            _ = _leaderlessSinceMs.Remove(node);
            return false;
        }

        _ = _leaderlessSinceMs.TryAdd(node, moment.NowMs);
        return moment.NowMs - _leaderlessSinceMs[node] >= options.LagMs;
    }

    // Behind a broken link, a voter still votes for the third one. The plans know that from the link.
    private bool ReachesLeader(uint node, ControlMoment moment) =>
        moment.Leader is not { } leader || !links.Broken.Contains(NodeLink.Of(node, leader));
}
