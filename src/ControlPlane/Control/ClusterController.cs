using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// Keeps volumes available without an operator: fails over or releases a volume whose host is silent
/// (<see cref="FailoverPolicy"/>).
/// Runs on every node, so that a new metadata leader already has the heartbeat history, but decides only on
/// the leader. Safety does not depend on its state: two leaders, or a stale one, do no harm, because each
/// change names the version it is based on, and the replicas decide which node writes. No threads, clocks or
/// I/O; one call at a time.
/// </summary>
internal sealed class ClusterController(uint self, ControlOptions options)
{
    private const string ServicePrefix = "service ";

    private readonly NodeWatch _watch = new(self, options);
    private readonly Dictionary<(string Volume, Type Kind), Work> _work = [];
    private readonly SortedDictionary<string, ControlNote> _told = new(StringComparer.Ordinal);

    // The nodes of whose silence this one has told. It tells of their return too, even if it leads no more.
    private readonly HashSet<uint> _missed = [];

    // By volume: the writer that its NVMe host does not reach, and since when.
    private readonly Dictionary<string, (uint Node, long SinceMs)> _pathless = new(StringComparer.Ordinal);

    // Since when each service that has a departure has had it.
    private Dictionary<(string Service, ulong Version), long> _departingSinceMs = [];

    private LinkWatch Links => field ??= new LinkWatch(_watch, options);

    private ProgressWatch Progress => field ??= new ProgressWatch(self, _watch, Links, options);

    private HostChoice Hosts => field ??= new HostChoice(_watch);

    private StuckHosts Stuck => field ??= new StuckHosts(_watch, options);

    private LeadHandover Handover => field ??= new LeadHandover(self, _watch, Links, options);

    /// <inheritdoc cref="LinkWatch.Broken"/>
    public IReadOnlyList<NodeLink> BrokenLinks => Links.Broken;

    /// <summary>The nodes that do not keep up with the metadata.</summary>
    public IReadOnlyList<Laggard> Laggards => Progress.Laggards;

    /// <summary>The reported notes that still apply.</summary>
    public IReadOnlyList<ControlNote> Notes => [.. _told.Values];

    /// <summary>Records a heartbeat, including this node's own.</summary>
    public void Hear(Heartbeat beat, long nowMs)
    {
        _watch.Hear(beat, nowMs);
        Links.Hear(beat, nowMs);
        Stuck.Hear(beat);
    }

    /// <summary>The nodes recently heard by this node, to include in its heartbeats.</summary>
    public IReadOnlyList<HeardNode> HeardAt(long nowMs) => _watch.HeardAt(nowMs);

    /// <inheritdoc cref="NodeWatch.LiveAt"/>
    public IReadOnlyList<LiveNode> LiveAt(long nowMs) => _watch.LiveAt(nowMs);

    /// <inheritdoc cref="NodeWatch.SilenceOf"/>
    public NodeSilence SilenceOf(uint node, long nowMs) => _watch.SilenceOf(node, nowMs);

    /// <inheritdoc cref="NodeWatch.IsLost"/>
    public bool IsLost(uint node, long nowMs) => _watch.IsSteady && _watch.IsLost(node, nowMs);

    /// <inheritdoc cref="NodeWatch.BeatOf"/>
    public Heartbeat? BeatOf(uint node) => _watch.BeatOf(node);

    /// <inheritdoc cref="SynchronizedController.LogFaultOf"/>
    public LogFault? LogFaultOf(uint node, long nowMs)
    {
        if (Laggards.Any(one => one.Node == node && one.LacksLog))
        {
            return new LogFault(Laggard.LogProblem, IsLost: false);
        }

        return _watch.IsThere(node, nowMs) ? _watch.BeatOf(node)?.LogFault : null;
    }

    /// <summary>Whether a decision may become due before the next heartbeat.</summary>
    public bool IsAlert(long nowMs) => _watch.IsAnyLate(nowMs);

    /// <summary>Records the end of an action. A failed action is retried after a delay.</summary>
    /// <param name="problem">Why it failed; null on success.</param>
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

    /// <summary>Plans the next actions. Call at every heartbeat, and more often while alert.</summary>
    public ControlPlan Decide(ControlMoment moment)
    {
        _watch.Pass(moment.NowMs, moment.Voters);
        Links.Pass(moment);
        List<ControlNote> ofProgress = [];
        if (moment.Laggards is null)
        {
            Progress.Pass(moment);
            moment = moment with { Laggards = Laggards };
            ofProgress = Progress.TakeNotes(moment);
        }

        for (int i = 0; i < moment.State.Nodes.Count; i++)
        {
            NodeRecord node = moment.State.Nodes[i];
            _watch.Expect(node.Id, moment.NowMs);
            if (node.Maintenance is not null)
            {
                _watch.Excuse(node.Id, moment.NowMs);
            }
        }

        if (moment.Leader is { } leader)
        {
            _watch.Meet(leader, moment.NowMs);
        }

        List<ControlNote> notes = [.. ReturnsIn(moment), .. Links.TakeNotes(moment), .. ofProgress];
        if (Handover.Decide(moment) is { } why)
        {
            string own = moment.State.Node(self)?.Name ?? $"{self}";
            notes.Add(new ControlNote(EventKinds.MetadataResigned, own, why));
            return new([], notes) { Resigns = true };
        }

        if (!moment.Leads || !_watch.IsSteady)
        {
            _told.Clear();
            _pathless.Clear();
            Stuck.Clear();
            return notes.Count == 0 ? ControlPlan.Empty : new ControlPlan([], notes);
        }

        var actions = new List<ControlAction>();
        foreach (NodeRecord node in moment.State.Nodes)
        {
            if (node.Standing != NodeStanding.Removed)
            {
                NoteSilence(node, moment.NowMs, notes);
            }
        }

        foreach (VolumeRecord volume in moment.Only ?? moment.State.Volumes)
        {
            ForgetOutdated(volume, moment.NowMs);
            ControlAction? next = NextAction(moment, volume, notes);
            if (next is not null)
            {
                _work[(next.Volume, next.GetType())] = new Work(IsRunning: true, 0);
                actions.Add(next);
            }
        }

        return new(actions, notes)
        {
            Raise = RaiseOf(moment),
            ServiceActions = moment.State.Services.Count == 0 ? [] : DecideServices(moment, notes),
        };
    }

    private List<ServiceAction> DecideServices(ControlMoment moment, List<ControlNote> notes)
    {
        _departingSinceMs = moment.State.Services.Where(one => one.Departure is not null)
            .Select(one => (one.Name, one.Version))
            .ToDictionary(key => key, key => _departingSinceMs.GetValueOrDefault(key, moment.NowMs));
        List<ServiceAction> actions = [];
        foreach (ServiceRecord service in moment.State.Services.Where(
            one => moment.Only?.Any(volume => volume.Name == one.FirstVolume) != false))
        {
            // Without a short cut, because each volume's time runs from when it is first asked about.
            VolumeRecord[] volumes = service.VolumesIn(moment.State);
            bool isStuck = Array.FindAll(volumes, one => Stuck.HasFailed(one, moment)).Length > 0;
            if (!IsFree<ServiceAction>(volumes[0], moment.NowMs))
            {
                continue;
            }

            bool isNewDeparture =
                _departingSinceMs.TryGetValue((service.Name, service.Version), out long sinceMs) &&
                moment.NowMs - sinceMs < options.SilenceMs;
            (ControlNote? note, ClusterCommand? command) = new ServicePlacement(
                _watch, Hosts, moment with { BrokenLinks = moment.BrokenLinks ?? BrokenLinks }, service)
                .Decide(isStuck, isNewDeparture);
            if (note is null)
            {
                _ = _told.Remove(ServicePrefix + service.Name);
                continue;
            }

            Tell(ServicePrefix + service.Name, note, notes);
            if (command is not null)
            {
                _work[(note.Subject, typeof(ServiceAction))] = new Work(IsRunning: true, 0);
                actions.Add(new ServiceAction(note.Subject, note.Text, command)
                {
                    HeardMs = _watch.HeardMs(volumes[0].Attachment!.Node),
                });
            }
        }

        return actions;
    }

    private ClusterCommand? RaiseOf(ControlMoment moment)
    {
        if (moment.State.Level < ClusterRules.Level && AreAllUpgraded(moment))
        {
            return new RaiseLevel();
        }

        // At once, so that a node of an earlier release stops by itself if it returns.
        return moment.State.Level < ClusterRules.PreviousLevel ? LevelGate.RaiseToPrevious : null;
    }

    // A node that is away may be returning to the previous release, and must not be shut out.
    private bool AreAllUpgraded(ControlMoment moment) => moment.State.Nodes.Where(node => node.IsMember).All(
        node => _watch.IsThere(node.Id, moment.NowMs) && _watch.BeatOf(node.Id)?.Level >= ClusterRules.Level);

    private ControlAction? NextAction(ControlMoment moment, VolumeRecord volume, List<ControlNote> notes)
    {
        if (volume.Attachment?.Service is not null)
        {
            _ = _told.Remove(volume.Name);
            return null;
        }

        bool lacksPath = LacksPath(moment, volume);
        bool isStuck = Stuck.HasFailed(volume, moment);
        if (volume is not { Standing: VolumeStanding.Ready, Attachment: { } attachment })
        {
            return null;
        }

        if (lacksPath || _watch.IsSilent(attachment.Node, moment.NowMs))
        {
            string trouble = lacksPath ? "out of the NVMe host's reach" : FailoverRules.Silent;
            return FailOver(moment, volume, trouble, notes);
        }

        if (isStuck)
        {
            return FailOver(moment, volume, "unable to serve it", notes);
        }

        if (_told.ContainsKey(volume.Name) &&
            _watch.BeatOf(attachment.Node)?.Of(volume) is { IsServed: true })
        {
            _ = _told.Remove(volume.Name);
        }

        return null;
    }

    private bool LacksPath(ControlMoment moment, VolumeRecord volume)
    {
        if (!Hosts.IsPathElsewhere(moment, volume))
        {
            _ = _pathless.Remove(volume.Name);
            return false;
        }

        if (_pathless.GetValueOrDefault(volume.Name).Node != volume.Attachment!.Node)
        {
            _pathless[volume.Name] = (volume.Attachment.Node, moment.NowMs);
        }

        return moment.NowMs - _pathless[volume.Name].SinceMs >= options.PathlessMs;
    }

    // A note is about an attachment, and one about a waiting failover only while that waits.
    private void ForgetOutdated(VolumeRecord volume, long nowMs)
    {
        if (volume.Attachment is not { } attachment ||
            (_told.GetValueOrDefault(volume.Name)?.Kind == EventKinds.FailoverWaits &&
                _watch.IsThere(attachment.Node, nowMs) && !_pathless.ContainsKey(volume.Name) &&
                !Stuck.FailedFor(volume).Contains(attachment.Node)))
        {
            _ = _told.Remove(volume.Name);
        }
    }

    private void NoteSilence(NodeRecord node, long nowMs, List<ControlNote> notes)
    {
        string subject = $"node {node.Name}";
        if (node.Maintenance is null && _watch.IsSilent(node.Id, nowMs))
        {
            _told[subject] = new ControlNote(
                EventKinds.NodeSilent, node.Name,
                $"no metadata voter receives heartbeats from node {node.Name}");
            if (_missed.Add(node.Id))
            {
                notes.Add(_told[subject]);
            }
        }
        else if (node.Maintenance is not null || _watch.IsThere(node.Id, nowMs))
        {
            _ = _told.Remove(subject);
        }
    }

    private List<ControlNote> ReturnsIn(ControlMoment moment) => _missed.Count == 0 ? [] :
    [
        .. moment.State.Nodes.Where(node => _watch.IsThere(node.Id, moment.NowMs) && _missed.Remove(node.Id))
            .Select(node => new ControlNote(
                EventKinds.NodeHeard, node.Name, $"node {node.Name} is reachable again")),
    ];

    private bool IsFree<T>(VolumeRecord volume, long nowMs) where T : ControlAction =>
        !_work.TryGetValue((volume.Name, typeof(T)), out Work? work) ||
        (!work.IsRunning && nowMs >= work.UntilMs);

    private ControlAction? FailOver(
        ControlMoment moment, VolumeRecord volume, string trouble, List<ControlNote> notes)
    {
        AttachmentRecord? standby = volume.Sharing?.Standby is { } partner &&
            _watch.IsThere(partner.Node, moment.NowMs) ? partner : null;
        bool isManual = volume.Failover == FailoverPolicy.Manual &&
            (standby is null || !volume.Sharing!.IsTurnWanted);
        AttachmentRecord attachment = volume.Attachment!;

        // No scheduler moves a job or an NVMe host, and a standby has been chosen already.
        bool releases = volume.Failover == FailoverPolicy.Release && standby is null &&
            attachment is { IsTemporary: false, Nvme: null };
        if (isManual || !volume.IsComplete || !IsFree<TakeOverAction>(volume, moment.NowMs) ||
            !IsFree<ReleaseAction>(volume, moment.NowMs))
        {
            return null;
        }

        NodeRecord? from = moment.State.Node(attachment.Node);
        string host = from?.Name ?? $"{attachment.Node}";
        string cause = $"node {host}, which has volume {volume.Name}, is {trouble}";
        IReadOnlyCollection<uint> failed = Stuck.FailedFor(volume);
        string? problem = FailoverRules.ProblemOf(volume, standby?.Node ?? 0, moment.UnixMs);
        NodeRecord? to = null;

        // The message of a pause promises a failover, which may never come once hosts have failed.
        if (problem is null || failed.Count > 0)
        {
            IReadOnlyList<NodeLink> broken = moment.BrokenLinks ?? BrokenLinks;
            problem = Hosts.Rank(moment, volume, broken, failed, out IEnumerable<NodeRecord> fit) ?? problem;
            to = fit.FirstOrDefault();
        }

        if (problem is not null || to is null)
        {
            Tell(volume.Name, new(EventKinds.FailoverWaits, volume.Name, $"{cause}; {problem}"), notes);
            return null;
        }

        if (releases)
        {
            var note = new ControlNote(EventKinds.Released, volume.Name, $"{cause}; the volume is released");
            Tell(volume.Name, note, notes);
            return new ReleaseAction(
                volume.Name, note.Text, new ReleaseVolume(volume.Name, attachment.Epoch, moment.UnixMs));
        }

        string reason = $"{cause}; node {to.Name} takes over";
        Tell(volume.Name, new ControlNote(EventKinds.Failover, volume.Name, reason), notes);
        return new TakeOverAction(
            volume.Name, reason, Hosts.CommandFor(moment, volume, to, FailoverRules.ReasonOf(host, trouble)))
        {
            HeardMs = _watch.HeardMs(attachment.Node),
        };
    }

    private void Tell(string subject, ControlNote note, List<ControlNote> notes)
    {
        if (_told.GetValueOrDefault(subject) != note)
        {
            _told[subject] = note;
            notes.Add(note);
        }
    }

    /// <summary>A running action on a volume, or the earliest time to retry it.</summary>
    private sealed record Work(bool IsRunning, long UntilMs);
}
