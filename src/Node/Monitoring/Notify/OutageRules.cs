using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Monitoring.Notify;

/// <summary>The nodes that are away at one moment.</summary>
/// <param name="Silent">Those whose silence the leader has reported.</param>
/// <param name="IsOpen">Whether another does not answer, and may be reported soon.</param>
internal sealed record Outages(ClusterState State, IReadOnlyList<NodeRecord> Silent, bool IsOpen = false);

/// <summary>
/// Lets a receiver hear of a silent node once, and not again for each of its volumes. It errs towards
/// telling: what a restart forgets is told. No clock and no I/O.
/// </summary>
/// <param name="self">The name of this node.</param>
/// <param name="least">The receiver's severity. One that wants notes gets every event.</param>
internal sealed class OutageRules(string self, EventSeverity least)
{
    /// <summary>How long a volume may need to recover after its node's return before that is news.</summary>
    public static readonly TimeSpan Recovery = TimeSpan.FromMinutes(5);

    // A host that returns learns of all its lost volumes within this time.
    private static readonly TimeSpan s_lossTime = TimeSpan.FromMinutes(1);

    // What everybody expects of a node's silence.
    private static readonly EventKind[] s_expected =
    [
        EventKinds.Excluded, EventKinds.Failover, EventKinds.Rebuild, EventKinds.Released,
        EventKinds.ReplicaOutOfSync, EventKinds.TakenOver,
    ];

    // Further harm, of which the first volume's event tells.
    private static readonly EventKind[] s_further =
    [
        EventKinds.BackupMoved, EventKinds.BackupOverdue, EventKinds.FailoverWaits, EventKinds.HostSilent,
        EventKinds.QuorumLost, EventKinds.RebuildWaits, EventKinds.SnapshotMissed,
    ];

    private readonly HashSet<(EventKind Kind, uint Node)> _told = [];
    private readonly HashSet<string> _raised = new(StringComparer.Ordinal);
    private readonly List<Withheld> _withheld = [];
    private DateTimeOffset? _lossToldAt;

    /// <summary>Whether <see cref="Outlasting"/> must be asked now and then.</summary>
    public bool IsWatching => _told.Count > 0 || _withheld.Exists(one => one.MayOutlast);

    /// <summary>Whether the decision about a kind of event depends on the silent nodes.</summary>
    public bool NeedsOutages(EventKind kind) =>
        least > EventSeverity.Note && (kind == EventKinds.NodeSilent ||
            (kind.Reaches(least) && (s_expected.Contains(kind) || s_further.Contains(kind))));

    /// <summary>What the receiver gets of an event; null for nothing. Call for each, in order.</summary>
    /// <param name="outages">Null unless the kind <see cref="NeedsOutages"/>.</param>
    public Notice? Judge(Notice notice, Outages? outages, DateTimeOffset now)
    {
        EventKind kind = EventKinds.Named(notice.Kind);
        if (kind == EventKinds.NodeHeard && _raised.Remove(notice.Subject))
        {
            return notice;
        }

        if (kind == EventKinds.Lost && least > EventSeverity.Note && kind.Reaches(least))
        {
            return FirstLoss(notice);
        }

        if (kind == EventKinds.NodeSilent && outages is not null && Raise(notice, outages) is { } raised)
        {
            return raised;
        }

        if (_withheld.FindIndex(one => one.Is(kind.Ends, notice.Subject)) is >= 0 and int begun)
        {
            _withheld.RemoveAt(begun);
            return null;
        }

        NodeRecord? cause = outages is null ? null : CauseOf(kind, notice.Subject, outages);
        if (cause is not null && (s_expected.Contains(kind) || !_told.Add((kind, cause.Id))))
        {
            _ = _withheld.RemoveAll(one => one.Is(kind, notice.Subject) && one.Node == cause.Id);
            if (EventKinds.EndOf(kind) is not null)
            {
                _withheld.Add(new Withheld(notice, kind, cause.Id) { SilentAt = now });
            }

            return null;
        }

        // Who hears of a trouble also hears of its end.
        _ = _withheld.RemoveAll(one => one.Is(kind, notice.Subject));
        if (!kind.Reaches(least))
        {
            return null;
        }

        return cause is null ? notice : notice.With(
            kind.Severity, $"; the same is not told of other volumes that need node {cause.Name}");
    }

    /// <summary>Takes out the withheld troubles that have not ended with their node's silence.</summary>
    public List<Notice> Outlasting(Outages outages, DateTimeOffset now)
    {
        bool IsSilent(uint node) => outages.Silent.Any(one => one.Id == node);
        _ = _told.RemoveWhere(one => !IsSilent(one.Node));

        // Only a volume's host tells of the end.
        _ = _withheld.RemoveAll(one => outages.State.Volume(one.Notice.Subject) is not { } volume ||
            (one.MayOutlast && outages.State.Node(volume.Attachment?.Node ?? 0)?.Name != self));
        _withheld.FindAll(one => IsSilent(one.Node)).ForEach(one => one.SilentAt = now);
        List<Withheld> due = _withheld.FindAll(one => one.MayOutlast && now - one.SilentAt >= Recovery);
        _ = _withheld.RemoveAll(due.Contains);
        return due.ConvertAll(one => one.Notice);
    }

    private static bool Needs(EventKind kind, VolumeRecord volume, NodeRecord node, ClusterState state)
    {
        bool isHost = volume.Attachment?.Node == node.Id;
        if (kind == EventKinds.BackupMoved || kind == EventKinds.BackupOverdue)
        {
            return isHost || kind == EventKinds.BackupMoved ||
                volume.ScheduledBackups(state).Any(one => one.Schedule.Node == node.Id);
        }

        if (kind == EventKinds.Failover || kind == EventKinds.TakenOver || kind == EventKinds.Released)
        {
            return isHost || volume.Released?.Node == node.Id ||
                volume.Attachment?.Reason == FailoverRules.ReasonOf(node.Name, FailoverRules.Silent);
        }

        return isHost || (kind != EventKinds.HostSilent && kind != EventKinds.FailoverWaits &&
            volume.Replicas.Any(replica => replica.Node == node.Id));
    }

    private Notice? FirstLoss(Notice notice)
    {
        if ((notice.At - _lossToldAt)?.Duration() < s_lossTime)
        {
            return null;
        }

        _lossToldAt = notice.At;
        return notice.With(
            EventKinds.Lost.Severity, $"; the same is not told of other volumes that node {self} loses now");
    }

    // A node explains one replica of a volume, so the next one that is out of sync has another cause.
    private NodeRecord? CauseOf(EventKind kind, string subject, Outages outages) =>
        kind.IsAboutNode || outages.State.Volume(subject) is not { } volume ? null
            : outages.Silent.FirstOrDefault(node => Needs(kind, volume, node, outages.State) &&
                (kind != EventKinds.ReplicaOutOfSync ||
                    !_withheld.Exists(one => one.Is(kind, subject) && one.Node == node.Id)));

    // The silence of a node whose volumes wait for an operator is as critical as their own events.
    private Notice? Raise(Notice notice, Outages outages)
    {
        if (outages.Silent.FirstOrDefault(one => one.Name == notice.Subject) is not { } node)
        {
            return null;
        }

        _ = _told.RemoveWhere(one => one.Node == node.Id);
        VolumeRecord[] stopped =
            [.. outages.State.Volumes.Where(one => FailoverRules.WaitsForOperator(one, node.Id))];
        if (stopped.Length == 0)
        {
            return null;
        }

        _ = _told.Add((EventKinds.HostSilent, node.Id));
        _ = _raised.Add(node.Name);
        Advice advice = stopped.Any(one => VolumeScheduler.Of(one) is null)
            ? OperatorCommand.TakeOverNode(node.Name) : OperatorCommand.Status;
        return notice.With(
            EventSeverity.Critical,
            $"; it has {Phrase.Count(stopped.Length, "volume")} with manual failover " +
            $"({Phrase.Some([.. stopped.Select(one => one.Name)], most: 5)}); run {advice}");
    }

    private sealed record Withheld(Notice Notice, EventKind Kind, uint Node)
    {
        /// <summary>When its node was last seen silent.</summary>
        public DateTimeOffset SilentAt { get; set; }

        public bool MayOutlast => Kind == EventKinds.ReplicaOutOfSync || Kind == EventKinds.QuorumLost;

        public bool Is(EventKind? kind, string subject) => Kind == kind && Notice.Subject == subject;
    }
}
