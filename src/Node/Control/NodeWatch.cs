using Ublk.Node.Contracts;

namespace Ublk.Node.Control;

/// <summary>
/// Who has been heard, and when: by heartbeats of its own, and by those of others that have heard it. Time
/// counts against a node only while this one was awake and heard a majority of those that keep the metadata:
/// otherwise it is this one that was away. Without clocks: time comes in, in milliseconds that only rise.
/// </summary>
/// <param name="self">This node.</param>
/// <param name="options">How long is waited for what.</param>
internal sealed class NodeWatch(uint self, ControlOptions options)
{
    private readonly SortedDictionary<uint, Seen> _nodes = [];
    private long _beganMs = -1;
    private long _lastMs;
    private long? _steadyMs;

    /// <summary>Whether it can tell who is silent: awake for long enough, and not cut off.</summary>
    public bool IsSteady => _steadyMs is not null;

    /// <summary>Time goes on.</summary>
    /// <param name="nowMs">Now.</param>
    /// <param name="voters">Who keeps the metadata.</param>
    public void Pass(long nowMs, IReadOnlyList<uint> voters)
    {
        _beganMs = _beganMs < 0 ? nowMs : _beganMs;
        bool stoodStill = nowMs - _lastMs > options.SilenceMs / 2;
        _lastMs = nowMs;
        int heard = 0;
        for (int i = 0; i < voters.Count; i++)
        {
            bool isThere = voters[i] == self ||
                (_nodes.TryGetValue(voters[i], out Seen? seen) && nowMs - seen.DirectMs < options.SilenceMs);
            heard += isThere ? 1 : 0;
        }

        bool hearsMajority = heard > voters.Count / 2;
        _steadyMs = !hearsMajority ? null : stoodStill ? nowMs : _steadyMs ?? nowMs;
    }

    /// <summary>A heartbeat has come.</summary>
    /// <param name="beat">What it says.</param>
    /// <param name="nowMs">Now.</param>
    public void Hear(Heartbeat beat, long nowMs)
    {
        Seen seen = Of(beat.Node);
        if (beat.IsPausing)
        {
            // Its time runs on: a daemon that never comes to serve says this again and again.
            seen.Beat = (seen.Beat ?? beat) with { IsPausing = true };
            return;
        }

        bool isBack = seen.Beat?.Nonce != beat.Nonce || nowMs - seen.DirectMs >= options.SilenceMs;
        seen.AliveSinceMs = isBack ? nowMs : seen.AliveSinceMs;
        seen.DirectMs = nowMs;
        seen.HeardMs = nowMs;
        seen.Beat = beat;
        foreach (HeardNode other in beat.Heard)
        {
            Seen heard = Of(other.Node);
            heard.HeardMs = Math.Max(heard.HeardMs, nowMs - Math.Max(0, other.AgeMs));
        }
    }

    /// <summary>Whom this node has heard itself lately, for its own heartbeats.</summary>
    /// <param name="nowMs">Now.</param>
    public IReadOnlyList<HeardNode> HeardAt(long nowMs) =>
    [
        .. _nodes.Where(pair => nowMs - pair.Value.DirectMs < options.UnheardMs)
            .Select(pair => new HeardNode(pair.Key, nowMs - pair.Value.DirectMs)),
    ];

    /// <summary>What a node said last; null where it was not heard here.</summary>
    /// <param name="node">Its number.</param>
    public Heartbeat? BeatOf(uint node) => _nodes.GetValueOrDefault(node)?.Beat;

    /// <summary>How long it has been there without a pause; 0 where it was not heard here.</summary>
    /// <param name="node">Its number.</param>
    /// <param name="nowMs">Now.</param>
    public long AliveMs(uint node, long nowMs) =>
        node == self ? nowMs - _beganMs
        : _nodes.GetValueOrDefault(node) is { Beat: not null } seen ? nowMs - seen.AliveSinceMs : 0;

    /// <summary>Whether it speaks with this node, and takes orders.</summary>
    /// <param name="node">Its number.</param>
    /// <param name="nowMs">Now.</param>
    public bool IsThere(uint node, long nowMs) => node == self ||
        (_nodes.GetValueOrDefault(node) is { Beat: { IsPausing: false } } seen &&
        nowMs - seen.DirectMs < options.SilenceMs);

    /// <summary>
    /// Whether nobody has heard it for as long as its volumes may wait for it. False where that cannot be
    /// told from this node being away.
    /// </summary>
    /// <param name="node">Its number.</param>
    /// <param name="nowMs">Now.</param>
    public bool IsSilent(uint node, long nowMs)
    {
        if (node == self || _steadyMs is not { } steadyMs)
        {
            return false;
        }

        Seen? seen = _nodes.GetValueOrDefault(node);
        long limitMs = seen is null ? options.UnheardMs
            : seen.Beat is { IsPausing: true } ? options.PausingMs : options.SilenceMs;
        return nowMs - Math.Max(seen?.HeardMs ?? _beganMs, steadyMs) >= limitMs;
    }

    /// <summary>Whether it is gone for so long that its replicas are given up.</summary>
    /// <param name="node">Its number.</param>
    /// <param name="nowMs">Now.</param>
    public bool IsLost(uint node, long nowMs)
    {
        long limitMs = options.RebuildMs;
        long heardMs = _nodes.GetValueOrDefault(node)?.HeardMs ?? _beganMs;

        // Who was cut off itself has to hear for a while who is there after all.
        return options.RebuildMs > 0 && IsSilent(node, nowMs) && nowMs - heardMs >= limitMs &&
            nowMs - _steadyMs >= Math.Min(limitMs, options.UnheardMs);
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
        public long DirectMs { get; set; } = long.MinValue / 2;

        /// <summary>When it was heard by anybody, as far as is known.</summary>
        public long HeardMs { get; set; } = long.MinValue / 2;

        public long AliveSinceMs { get; set; }
    }
}
