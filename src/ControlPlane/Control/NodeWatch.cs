using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.State;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// Tracks when each node was last heard, directly or as reported in other nodes' heartbeats. Silence counts
/// against a node only while this node was running and heard a majority of the metadata voters; otherwise
/// this node may be the isolated one. Has no clock: the caller passes monotonic milliseconds.
/// </summary>
internal sealed class NodeWatch(uint self, ControlOptions options)
{
    private const long Never = long.MinValue / 2;

    private readonly SortedDictionary<uint, Seen> _nodes = [];
    private readonly Dictionary<uint, long> _listedMs = [];
    private readonly Dictionary<uint, long> _excusedMs = [];
    private IReadOnlyList<uint> _voters = [];
    private long _beganMs = -1;
    private long _lastMs;
    private long? _steadyMs;

    /// <summary>Whether this node can judge silence: it is running and hears a majority.</summary>
    public bool IsSteady => _steadyMs is not null;

    /// <summary>For how long it has been steady.</summary>
    public long SteadyMs(long nowMs) => nowMs - (_steadyMs ?? nowMs);

    /// <summary>Advances time.</summary>
    /// <param name="voters">The metadata voters.</param>
    public void Pass(long nowMs, IReadOnlyList<uint> voters)
    {
        _beganMs = _beganMs < 0 ? nowMs : _beganMs;
        bool stoodStill = nowMs - _lastMs > options.SilenceMs / 2;
        _lastMs = nowMs;
        _voters = voters;
        if (!HasHeardMajority(afterMs: nowMs - options.SilenceMs, forMs: 0))
        {
            _steadyMs = null;
        }
        else if (stoodStill || _steadyMs is null)
        {
            _steadyMs = nowMs;
        }
    }

    /// <summary>
    /// Records that the metadata lists a node. One that joins is listed before it sends heartbeats, and its
    /// silence begins only then.
    /// </summary>
    public void Expect(uint node, long nowMs) => _listedMs.TryAdd(node, nowMs);

    /// <summary>Records that a node is in maintenance: its time to return begins only after that.</summary>
    public void Excuse(uint node, long nowMs) => _excusedMs[node] = nowMs;

    /// <summary>Records a heartbeat.</summary>
    public void Hear(Heartbeat beat, long nowMs)
    {
        Seen seen = Of(beat.Node);
        if (beat.IsPausing)
        {
            // Do not reset the timeout: a daemon that never starts serving repeats this heartbeat.
            seen.Beat = (seen.Beat ?? beat) with
            {
                IsPausing = true, IsRestartSlow = beat.IsRestartSlow ?? seen.Beat?.IsRestartSlow,
            };
            return;
        }

        bool isBack = seen.Beat?.Nonce != beat.Nonce || nowMs - seen.DirectMs >= options.SilenceMs;
        seen.AliveSinceMs = isBack ? nowMs : seen.AliveSinceMs;
        seen.DirectMs = nowMs;
        seen.ReturnedMs = seen.Beat?.Nonce != beat.Nonce ? nowMs : seen.ReturnedMs;
        seen.Beat = beat;
        NoteHeard(seen, nowMs);
        foreach (HeardNode other in beat.Heard)
        {
            NoteHeard(Of(other.Node), nowMs - Math.Max(0, other.AgeMs));
        }
    }

    /// <summary>
    /// Records that a node is up without a heartbeat. A leader may die before its first heartbeat to a new
    /// voter, which must not then wait for it as for a host that is booting.
    /// </summary>
    public void Meet(uint node, long nowMs)
    {
        if (!_nodes.ContainsKey(node))
        {
            Of(node).HeardMs = nowMs;
        }
    }

    /// <summary>The nodes recently heard directly, to include in this node's heartbeats.</summary>
    public IReadOnlyList<HeardNode> HeardAt(long nowMs) =>
    [
        .. _nodes.Where(pair => nowMs - pair.Value.DirectMs < options.UnheardMs)
            .Select(pair => new HeardNode(pair.Key, nowMs - pair.Value.DirectMs)),
    ];

    /// <summary>Whether a node has missed a heartbeat, and not so long ago that all is decided.</summary>
    public bool IsAnyLate(long nowMs)
    {
        foreach (Seen seen in _nodes.Values)
        {
            long ageMs = nowMs - seen.HeardMs;
            if (ageMs > options.SilenceMs / 2 && ageMs < options.UnheardMs)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>A node's last heartbeat; null if none was received here.</summary>
    public Heartbeat? BeatOf(uint node) => _nodes.GetValueOrDefault(node)?.Beat;

    /// <summary>When any node last heard a node; if none has, since when this one expects it.</summary>
    public long HeardMs(uint node) => _nodes.GetValueOrDefault(node) is { HeardMs: > Never } seen
        ? seen.HeardMs : _listedMs.GetValueOrDefault(node, _beganMs);

    /// <summary>When a node last returned from a restart, or from a time in which none heard it.</summary>
    public long ReturnedMs(uint node) => _nodes.GetValueOrDefault(node)?.ReturnedMs ?? 0;

    /// <summary>How long a node has been continuously reachable; 0 if it was never heard here.</summary>
    public long AliveMs(uint node, long nowMs)
    {
        if (node == self)
        {
            return nowMs - _beganMs;
        }

        return _nodes.GetValueOrDefault(node) is { Beat: not null } seen ? nowMs - seen.AliveSinceMs : 0;
    }

    /// <summary>The nodes that are heard directly.</summary>
    public IReadOnlyList<LiveNode> LiveAt(long nowMs) =>
    [
        .. _nodes.Where(pair => pair.Value.Beat is not null && IsThere(pair.Key, nowMs))
            .Select(pair => new LiveNode(pair.Value.Beat!, AliveMs(pair.Key, nowMs))),
    ];

    /// <summary>Whether a node is heard directly and accepts requests.</summary>
    public bool IsThere(uint node, long nowMs) => node == self ||
        (_nodes.GetValueOrDefault(node) is { Beat: { IsPausing: false } } seen &&
        nowMs - seen.DirectMs < options.SilenceMs);

    /// <summary>A node's silence timeout, by what it has said last.</summary>
    public int SilenceLimitMs(uint node) => _nodes.GetValueOrDefault(node) switch
    {
        null => options.UnheardMs,
        { Beat.IsRestartSlow: true } => options.UnheardMs,
        { Beat.IsPausing: true } => options.PausingMs,
        _ => options.SilenceMs,
    };

    /// <summary>
    /// Whether a node has not been heard by any node for its silence timeout. False if this node may itself
    /// be isolated.
    /// </summary>
    public bool IsSilent(uint node, long nowMs)
    {
        if (node == self || _steadyMs is not { } steadyMs)
        {
            return false;
        }

        // A voter confirms the silence only if it has listened for longer than one heartbeat takes.
        return nowMs - Math.Max(HeardMs(node), steadyMs) >= SilenceLimitMs(node) &&
            HasHeardMajority(afterMs: HeardMs(node), forMs: options.SilenceMs / 2);
    }

    /// <summary>How long a node has been silent (<see cref="IsSilent"/>).</summary>
    public NodeSilence SilenceOf(uint node, long nowMs) => !IsSilent(node, nowMs) ? default
        : new(nowMs - Math.Max(HeardMs(node), _steadyMs!.Value), BeatOf(node) is { IsPausing: true });

    /// <summary>Whether a node has been silent long enough to rebuild its replicas elsewhere.</summary>
    public bool IsLost(uint node, long nowMs)
    {
        long limitMs = options.RebuildMs;
        long sinceMs = Math.Max(HeardMs(node), _excusedMs.GetValueOrDefault(node, Never));

        // After being isolated, this node must listen for a while to learn which nodes are up.
        return options.RebuildMs > 0 && IsSilent(node, nowMs) && nowMs - sinceMs >= limitMs &&
            nowMs - _steadyMs >= Math.Min(limitMs, options.UnheardMs);
    }

    // Whether most voters were heard after a time, each for a while and without a restart.
    private bool HasHeardMajority(long afterMs, long forMs)
    {
        int heard = 0;
        for (int i = 0; i < _voters.Count; i++)
        {
            bool isHeard = _nodes.TryGetValue(_voters[i], out Seen? seen) &&
                seen.DirectMs - forMs > afterMs && seen.DirectMs - forMs >= seen.AliveSinceMs;
            if (isHeard || _voters[i] == self)
            {
                heard++;
            }
        }

        return heard >= QuorumRule.MajorityOf(_voters.Count);
    }

    private void NoteHeard(Seen seen, long atMs)
    {
        seen.ReturnedMs = atMs - seen.HeardMs >= options.SilenceMs ? atMs : seen.ReturnedMs;
        seen.HeardMs = Math.Max(seen.HeardMs, atMs);
    }

    private Seen Of(uint node)
    {
        if (!_nodes.TryGetValue(node, out Seen? seen))
        {
            seen = new Seen();
            _nodes.Add(node, seen);
        }

        return seen;
    }

    private sealed class Seen
    {
        public Heartbeat? Beat { get; set; }

        /// <summary>When it was heard here.</summary>
        public long DirectMs { get; set; } = Never;

        /// <summary>When any node last heard it, as far as is known.</summary>
        public long HeardMs { get; set; } = Never;

        public long AliveSinceMs { get; set; }

        public long ReturnedMs { get; set; }
    }
}
