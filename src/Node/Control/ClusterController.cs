using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Control;

/// <summary>
/// Keeps volumes where they can be used, without an operator: one whose host is silent is attached elsewhere
/// (<see cref="FailoverPolicy.Auto"/>), replicas of nodes that are gone are made anew, and what others have
/// begun and left is brought to its end. It runs on every node, so that whoever comes to lead the metadata
/// knows who was heard; and decides where that leads. It keeps nothing that counts: two who lead, or one who
/// knows old things, do no harm, because each change names what it was decided by, and replicas decide who
/// writes. No threads, clocks or I/O; one call at a time.
/// </summary>
/// <param name="self">This node.</param>
/// <param name="options">How long it waits for what.</param>
internal sealed class ClusterController(uint self, ControlOptions options)
{
    private readonly NodeWatch _watch = new(self, options);
    private readonly Dictionary<(string Volume, Type Kind), Work> _work = [];
    private readonly SortedDictionary<string, ControlNote> _told = new(StringComparer.Ordinal);
    private readonly Dictionary<string, (ulong Version, long SinceMs)> _changes =
        new(StringComparer.Ordinal);

    /// <summary>What is so now of volumes, as it was told.</summary>
    public IReadOnlyList<ControlNote> Notes => [.. _told.Values];

    /// <summary>A heartbeat has come; also those of this node itself.</summary>
    /// <param name="beat">What it says.</param>
    /// <param name="nowMs">Now.</param>
    public void Hear(Heartbeat beat, long nowMs) => _watch.Hear(beat, nowMs);

    /// <summary>Whom this node has heard lately, for its own heartbeats.</summary>
    /// <param name="nowMs">Now.</param>
    public IReadOnlyList<HeardNode> HeardAt(long nowMs) => _watch.HeardAt(nowMs);

    /// <summary>An action has ended; what has failed is tried again after a while.</summary>
    /// <param name="action">The action.</param>
    /// <param name="problem">Why it has failed; null where it has not.</param>
    /// <param name="nowMs">Now.</param>
    public void End(ControlAction action, string? problem, long nowMs)
    {
        (string Volume, Type Kind) key = (action.Volume, action.GetType());
        if (problem is null)
        {
            _ = _work.Remove(key);
        }
        else
        {
            _work[key] = new Work(IsRunning: false, nowMs + options.RetryMs);
        }
    }

    /// <summary>Time goes on. To be called a few times a second at least, on every node.</summary>
    /// <param name="moment">What is known now.</param>
    public ControlPlan Decide(ControlMoment moment)
    {
        _watch.Pass(moment.NowMs, moment.Voters);
        if (!moment.Leads || !_watch.IsSteady)
        {
            _told.Clear();
            _changes.Clear();
            return ControlPlan.Empty;
        }

        var actions = new List<ControlAction>();
        var notes = new List<ControlNote>();
        foreach (NodeRecord node in moment.State.Nodes)
        {
            if (node.Standing != NodeStanding.Removed)
            {
                NoteSilence(node, moment.NowMs, notes);
            }
        }

        foreach (VolumeRecord volume in moment.State.Volumes)
        {
            ControlAction? next = volume.Standing == VolumeStanding.Deleting ? Delete(moment, volume)
                : volume is not { Standing: VolumeStanding.Ready, Attachment: { } attachment } ? null
                : _watch.IsSilent(attachment.Node, moment.NowMs)
                ? TakeOver(moment, volume, notes) : Repair(moment, volume, notes);
            if (next is not null)
            {
                _work[(next.Volume, next.GetType())] = new Work(IsRunning: true, 0);
                actions.Add(next);
            }
        }

        return new ControlPlan(actions, notes);
    }

    // Some of its replicas could not be removed when that was asked for.
    private DeleteAction? Delete(ControlMoment moment, VolumeRecord volume)
    {
        bool canBe = volume.Replicas.All(replica => _watch.IsThere(replica.Node, moment.NowMs) ||
            moment.State.Node(replica.Node) is null); // Removed, and its replica with it.
        return IsLeft(volume, moment.NowMs) && canBe && IsFree<DeleteAction>(volume, moment.NowMs)
            ? new DeleteAction(volume.Name, $"nobody goes on with the deletion of volume {volume.Name}")
            : null;
    }

    private void NoteSilence(NodeRecord node, long nowMs, List<ControlNote> notes)
    {
        string subject = $"node {node.Name}";
        if (_watch.IsSilent(node.Id, nowMs))
        {
            Tell(subject, new ControlNote("node-silent", node.Name,
                $"nobody who keeps the metadata hears node {node.Name} any more"), notes);
        }
        else if (_watch.IsThere(node.Id, nowMs) && _told.Remove(subject))
        {
            notes.Add(new ControlNote("node-heard", node.Name, $"node {node.Name} is heard again"));
        }
    }

    private bool IsFree<T>(VolumeRecord volume, long nowMs) where T : ControlAction =>
        !_work.TryGetValue((volume.Name, typeof(T)), out Work? work) ||
        (!work.IsRunning && nowMs >= work.UntilMs);

    private TakeOverAction? TakeOver(ControlMoment moment, VolumeRecord volume, List<ControlNote> notes)
    {
        bool isManual = volume.Failover != FailoverPolicy.Auto;
        if (isManual || !IsFree<TakeOverAction>(volume, moment.NowMs))
        {
            return null;
        }

        AttachmentRecord attachment = volume.Attachment!;
        NodeRecord? from = moment.State.Node(attachment.Node);
        string host = from?.Name ?? $"{attachment.Node}";
        string silent = $"node {host}, which has volume {volume.Name}, is silent";
        NodeRecord? to = null;
        string? problem = FailoverRules.ProblemOf(volume, moment.UnixMs) ??
            new HostChoice(_watch).Choose(moment.State, volume, moment.NowMs, out to);
        if (problem is not null || to is null)
        {
            Tell(volume.Name, new ControlNote("failover-waits", volume.Name, $"{silent}; {problem}"), notes);
            return null;
        }

        string reason = $"{silent}; node {to.Name} gets it";
        Tell(volume.Name, new ControlNote("failover", volume.Name, reason), notes);
        return new TakeOverAction(volume.Name, reason, new AttachVolume(
            volume.Name, to.Id, _watch.BeatOf(to.Id)!.Nonce, After: volume.Epoch, Above: 0)
        {
            TakesOver = true,
            IsDevice = attachment.IsDevice,
            Nbd = HostChoice.NbdOn(attachment.Nbd, from, to),
            SecureNbd = attachment.SecureNbd is { } secure
                ? secure with { Address = HostChoice.NbdOn(secure.Address, from, to)! } : null,
            Reason = $"node {host} was silent",
            NowMs = moment.UnixMs,
        });
    }

    // Its host is there: what is wrong with its replicas can be mended.
    private ControlAction? Repair(ControlMoment moment, VolumeRecord volume, List<ControlNote> notes)
    {
        HeldVolume? held = _watch.BeatOf(volume.Attachment!.Node)?.Volumes
            .FirstOrDefault(one => one.Volume == volume.Name);
        if (held is not { IsServed: true })
        {
            return null;
        }

        ConfigurationRecord configuration = volume.Configuration;
        bool isSettled = volume.InForce == configuration.Number && configuration.Next is null;
        if (!isSettled)
        {
            return IsLeft(volume, moment.NowMs) && IsFree<RebuildAction>(volume, moment.NowMs) &&
                IsFree<FinishAction>(volume, moment.NowMs)
                ? new FinishAction(volume.Name, $"nobody goes on with the change of volume {volume.Name}")
                : null;
        }

        _ = _changes.Remove(volume.Name);
        ReplicaRecord[] lost = [.. volume.Replicas.Where(
            replica => _watch.IsLost(replica.Node, moment.NowMs))];
        return lost.Length == 0 ? Quiet(volume) : GiveUp(moment, volume, held, lost, notes);
    }

    private ControlAction? GiveUp(
        ControlMoment moment, VolumeRecord volume, HeldVolume held, ReplicaRecord[] lost,
        List<ControlNote> notes)
    {
        GroupRecord group = volume.Configuration.Group;
        string NameOf(uint node) => moment.State.Node(node)?.Name ?? $"{node}";
        if (lost.FirstOrDefault(one => !group.Replicas.Contains(one.Id)) is { } learner)
        {
            // Also one that is being made: who makes it hears of that, and begins anew elsewhere.
            return !IsFree<ForgetAction>(volume, moment.NowMs) ? null : new ForgetAction(volume.Name,
                $"replica {learner.Id} of volume {volume.Name} on node {NameOf(learner.Node)} does not " +
                "decide, and the node is gone", new DropReplica(volume.Name, volume.Version, learner.Id));
        }

        if (!IsFree<RebuildAction>(volume, moment.NowMs))
        {
            return null;
        }

        ReplicaRecord gone = lost[0];
        string what = $"node {NameOf(gone.Node)} is gone, and replica {gone.Id} of volume {volume.Name}";
        int inSync = volume.Replicas.Count(one => one.Id != gone.Id && group.Replicas.Contains(one.Id) &&
            held.InSync.Contains(one.Place));
        int needed = Math.Max(group.WriteQuorum, group.Replicas.Count - group.WriteQuorum + 1);
        bool hasRoom = moment.State.Nodes.Any(node => node.Standing == NodeStanding.Active &&
            _watch.IsThere(node.Id, moment.NowMs) && volume.Replicas.All(one => one.Node != node.Id));
        bool isBegun = volume.Replicas.Any(one => !group.Replicas.Contains(one.Id));
        string? problem = inSync < needed
            ? $"it is not made anew elsewhere before {needed} others are in sync"
            : !hasRoom && !isBegun ? "no other node is there that could have it"
            : _work.Count(pair => pair.Value.IsRunning && pair.Key.Kind == typeof(RebuildAction)) >=
                options.MaxRebuilds
            ? "others are made anew first" : null;
        Tell(volume.Name, new ControlNote(
            problem is null ? "rebuild" : "rebuild-waits", volume.Name,
            $"{what}; {problem ?? "it is made anew elsewhere"}"), notes);
        return problem is null ? new RebuildAction(volume.Name, what, gone.Id) : null;
    }

    // A change moves on with each step, and so does the record's version.
    private bool IsLeft(VolumeRecord volume, long nowMs)
    {
        if (!_changes.TryGetValue(volume.Name, out (ulong Version, long SinceMs) last) ||
            last.Version != volume.Version)
        {
            _changes[volume.Name] = (volume.Version, nowMs);
            return false;
        }

        return nowMs - last.SinceMs >= options.UnfinishedMs;
    }

    private ControlAction? Quiet(VolumeRecord volume)
    {
        _ = _told.Remove(volume.Name);
        return null;
    }

    private void Tell(string subject, ControlNote note, List<ControlNote> notes)
    {
        if (_told.GetValueOrDefault(subject) != note)
        {
            _told[subject] = note;
            notes.Add(note);
        }
    }

    /// <summary>What is done about a volume, or until when nothing is.</summary>
    private sealed record Work(bool IsRunning, long UntilMs);
}
