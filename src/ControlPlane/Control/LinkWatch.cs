using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// Finds the broken links of the metadata voters: a voter does not hear, or cannot call, a node that a voter
/// goes on hearing. Heartbeats go only to voters, so nothing is known of a link between two other nodes. Has
/// no clock: the caller passes monotonic milliseconds.
/// </summary>
internal sealed class LinkWatch(NodeWatch nodes, ControlOptions options)
{
    private readonly Dictionary<uint, (Heartbeat Beat, long AtMs)> _beats = [];
    private readonly List<NodeLink> _told = [];
    private readonly HashSet<NodeLink> _unmended = [];
    private Dictionary<uint, long> _votesSinceMs = [];
    private Dictionary<NodeLink, Gap> _gaps = [];
    private long? _lastMs;

    /// <summary>The links that have been broken for longer than a busy host would explain.</summary>
    public IReadOnlyList<NodeLink> Broken { get; private set; } = [];

    /// <summary>Records a heartbeat, including this node's own.</summary>
    public void Hear(Heartbeat beat, long nowMs)
    {
        // A node hears itself from its second heartbeat on. Until then, its list says nothing.
        if (beat is { IsPausing: false, Heard.Count: > 0 } && beat.Heard.Any(one => one.Node == beat.Node))
        {
            _beats[beat.Node] = (beat, nowMs);
        }
        else
        {
            _ = _beats.Remove(beat.Node);
        }
    }

    /// <summary>Advances time, and compares what the voters hear.</summary>
    public void Pass(ControlMoment moment)
    {
        long nowMs = moment.NowMs;
        if (nowMs - _lastMs > options.SilenceMs)
        {
            // This node stood still, and may have missed the end of a gap.
            _gaps.Clear();
        }

        long newSinceMs = _lastMs is null ? nowMs - options.UnheardMs : nowMs;
        _votesSinceMs = moment.Voters.Distinct()
            .ToDictionary(voter => voter, voter => _votesSinceMs.GetValueOrDefault(voter, newSinceMs));
        _lastMs = nowMs;
        _gaps = GapsAt(moment);

        // A link is not mended by the restart of one of its nodes, so it is not doubted anew.
        NodeLink[] lasting = LastingAtLeast(options.SilenceMs);
        _unmended.UnionWith(lasting);
        _ = _unmended.RemoveWhere(link => Works(link, nowMs) || !moment.Voters.Any(link.Has));
        Broken =
        [
            .. _unmended.Where(link => IsHeard(link.Low, moment) && IsHeard(link.High, moment))
                .Union(lasting).OrderBy(link => (link.Low, link.High)),
        ];
    }

    /// <summary>A node's links that have been broken for so long that the cluster acts on it.</summary>
    public IEnumerable<NodeLink> LastingOf(uint node) =>
        LastingAtLeast(options.BrokenLinkMs).Where(link => link.Has(node));

    /// <summary>How many running nodes a voter does not hear; null if it tells nothing now.</summary>
    public int? MissedBy(uint voter, long nowMs) =>
        _beats.TryGetValue(voter, out var last) && nowMs - last.AtMs < options.SilenceMs
            ? _gaps.Keys.Count(link => link.Has(voter)) : null;

    /// <summary>The events that are due. Who has told of a link also tells of its return.</summary>
    public List<ControlNote> TakeNotes(ControlMoment moment)
    {
        ClusterState state = moment.State;
        List<ControlNote> notes = [];
        _ = _told.RemoveAll(link => !IsMember(state, link.Low) || !IsMember(state, link.High));
        foreach (NodeLink link in _told.FindAll(link => Works(link, moment.NowMs)))
        {
            _ = _told.Remove(link);
            string subject = state.Node(link.High)!.Name;
            notes.Add(new(EventKinds.LinkRestored, subject, $"{link.TitleIn(state)} works again"));
        }

        foreach (NodeLink link in LastingAtLeast(options.BrokenLinkMs)
            .Where(link => moment.Leads && !_told.Contains(link)))
        {
            _told.Add(link);
            string subject = state.Node(link.High)!.Name;
            notes.Add(new ControlNote(
                EventKinds.LinkBroken, subject, $"{link.TitleIn(state)} is broken; both nodes are running"));
        }

        return notes;
    }

    private static bool IsMember(ClusterState state, uint node) => state.Node(node) is { IsMember: true };

    private bool Works(NodeLink link, long nowMs) =>
        !_gaps.ContainsKey(link) && (Hears(link.Low, link.High, nowMs) || Hears(link.High, link.Low, nowMs));

    private bool IsHeard(uint node, ControlMoment moment) =>
        moment.Voters.Any(voter => Hears(voter, node, moment.NowMs));

    private bool Hears(uint voter, uint node, long nowMs) => _beats.TryGetValue(voter, out var last) &&
        Reached(last.Beat, ageMs: nowMs - last.AtMs).Contains(node);

    private IEnumerable<uint> Reached(Heartbeat beat, long ageMs) =>
        from one in beat.Heard
        where ageMs + one.AgeMs < options.SilenceMs && beat.Unanswered?.Contains(one.Node) != true
        select one.Node;

    private NodeLink[] LastingAtLeast(long limitMs) =>
    [
        .. _gaps.Where(gap => gap.Value.UntilMs - gap.Value.SinceMs >= limitMs).Select(gap => gap.Key)
            .OrderBy(link => (link.Low, link.High)),
    ];

    private Dictionary<NodeLink, Gap> GapsAt(ControlMoment moment)
    {
        // What a voter passes on is up to two heartbeats old.
        long oldestMs = moment.NowMs - (2 * options.SilenceMs);
        (Heartbeat Beat, long AtMs)[] reports =
        [
            .. moment.Voters.Where(_beats.ContainsKey).Select(voter => _beats[voter])
                .Where(report => report.AtMs > oldestMs),
        ];
        Dictionary<uint, long> heardMs = [];
        foreach ((Heartbeat beat, long atMs) in reports)
        {
            foreach (HeardNode heard in beat.Heard.Where(one => atMs - one.AgeMs > oldestMs))
            {
                heardMs[heard.Node] =
                    Math.Max(heardMs.GetValueOrDefault(heard.Node, oldestMs), atMs - heard.AgeMs);
            }
        }

        Dictionary<NodeLink, Gap> gaps = [];
        foreach ((Heartbeat beat, long atMs) in reports)
        {
            // The other nodes may learn only a minute later that a new voter wants their heartbeats.
            bool isNew = moment.NowMs - _votesSinceMs[beat.Node] < options.UnheardMs;
            IEnumerable<uint> expected =
                isNew ? beat.Heard.Select(one => one.Node).Where(heardMs.ContainsKey) : heardMs.Keys;
            foreach (uint node in expected.Except(Reached(beat, ageMs: 0))
                .Where(node => node != beat.Node && IsMember(moment.State, node) &&
                    IsMember(moment.State, beat.Node)))
            {
                var link = NodeLink.Of(beat.Node, node);
                long sinceMs = _gaps.TryGetValue(link, out Gap before) ? before.SinceMs : heardMs[node];

                // The time in which one of its ends was away says nothing about a link.
                long returnedMs = Math.Max(nodes.ReturnedMs(link.Low), nodes.ReturnedMs(link.High));
                gaps[link] = new Gap(Math.Max(sinceMs, returnedMs), Math.Min(heardMs[node], atMs));
            }
        }

        return gaps;
    }

    /// <summary>
    /// The time in which others have heard a node, and a voter has not. That of a dead node does not grow.
    /// </summary>
    private readonly record struct Gap(long SinceMs, long UntilMs);
}
