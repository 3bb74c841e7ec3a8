namespace Ublk.ControlPlane.Metadata;

/// <summary>How long no voter has heard a node.</summary>
/// <param name="Ms">Milliseconds; 0 if it is not silent, or if the observer may itself be isolated.</param>
/// <param name="IsAnnounced">Whether its daemon said that it stops or starts.</param>
internal readonly record struct NodeSilence(long Ms, bool IsAnnounced = false);

/// <summary>
/// Decides which nodes have been silent or without a log for too long to stay voters, and which are not
/// trusted with a vote again yet. Nodes are named by address. Has no clock: the caller passes monotonic
/// milliseconds.
/// </summary>
internal sealed class VoterWatch
{
    /// <summary>The limit where volumes need a majority to survive a failure.</summary>
    public const long ShortMs = 10_000;

    /// <summary>The least limit for a planned absence, and how long a node must answer after one.</summary>
    public const long PlannedMs = 60_000;

    /// <summary>
    /// The limit in all other clusters, and the pause after a node could not be added. During each change
    /// the log depends on both of two voters, so changes that nothing urges are kept rare.
    /// </summary>
    public const long LongMs = 600_000;

    /// <summary>How long a lost log is reported first, so that no old heartbeat causes a repair.</summary>
    public const long LostLogMs = 3_000;

    private readonly Dictionary<string, (LogFault Fault, long SinceMs)> _faults = new(StringComparer.Ordinal);
    private readonly Dictionary<string, (long SinceMs, long LastMs)> _failing = new(StringComparer.Ordinal);
    private readonly HashSet<string> _absent = new(StringComparer.Ordinal);
    private readonly Dictionary<string, long> _doubtedUntilMs = new(StringComparer.Ordinal);
    private long _nowMs;

    /// <summary>Whether a node is silent, and will soon be absent if that lasts.</summary>
    public bool IsAlert { get; private set; }

    /// <summary>Whether a node has been silent for longer than its limit.</summary>
    public bool IsAbsent(string address) => _absent.Contains(address);

    /// <summary>Whether a node was absent a short time ago, or could not be added as a voter.</summary>
    public bool IsDoubted(string address) => _doubtedUntilMs.GetValueOrDefault(address) > _nowMs;

    /// <summary>Advances time.</summary>
    /// <param name="nowMs">The current time, 0 or more.</param>
    public void See(ClusterState state, Func<uint, NodeSilence> silenceOf, long nowMs)
    {
        bool isUrgent = state.Nodes.Any(node => node is { IsMember: true, IsWitness: true }) ||
            state.Volumes.Any(volume => volume.Degrade == DegradePolicy.Auto);
        (_nowMs, IsAlert) = (nowMs, false);
        _absent.Clear();
        foreach (NodeRecord node in state.Nodes.Where(node => node.IsMember))
        {
            NodeSilence silence = silenceOf(node.Id);
            long limitMs = LongMs;
            if (isUrgent)
            {
                limitMs = silence.IsAnnounced || node.Maintenance is not null ? PlannedMs : ShortMs;
            }

            if (silence.Ms >= limitMs)
            {
                string address = VoterPlan.AddressOf(node);
                _ = _absent.Add(address);
                Doubt(address, PlannedMs);
            }
            else
            {
                IsAlert |= silence.Ms > 0 && limitMs - silence.Ms <= ShortMs;
            }
        }
    }

    /// <summary>Records what a node says of its log, at the time of the last <see cref="See"/>.</summary>
    /// <param name="fault">Null if its log runs, it has none, or it does not answer.</param>
    public void SeeLog(string address, LogFault? fault)
    {
        if (fault is null)
        {
            _ = _faults.Remove(address);
            return;
        }

        _faults[address] = (fault, _faults.TryGetValue(address, out var known) ? known.SinceMs : _nowMs);
        IsAlert = true;
        if (!fault.IsLost)
        {
            // A log that opens but takes no entry seems to run for a moment after each attempt.
            bool goesOn = _failing.TryGetValue(address, out var last) && _nowMs - last.LastMs <= PlannedMs;
            _failing[address] = (goesOn ? last.SinceMs : _nowMs, _nowMs);
            Doubt(address, PlannedMs);
        }
    }

    /// <summary>Whether a voter's log does not run.</summary>
    public bool HasFault(string address) => _faults.ContainsKey(address);

    /// <summary>Whether a voter's log is damaged or missing.</summary>
    public bool HasLostLog(string address) => _faults.TryGetValue(address, out var known) &&
        known.Fault.IsLost && _nowMs - known.SinceMs >= LostLogMs;

    /// <summary>Whether a voter's log has not run for so long that another node should vote.</summary>
    public bool IsFailing(string address) => HasFault(address) &&
        _failing.TryGetValue(address, out var known) && known.LastMs - known.SinceMs >= PlannedMs &&
        known.LastMs == _nowMs;

    /// <summary>Records that a node answered, but could not be added as a voter.</summary>
    /// <param name="hasLeftTwo">Whether the attempt has left the log with two voters.</param>
    public void Fail(string address, bool hasLeftTwo) => Doubt(address, hasLeftTwo ? LongMs : PlannedMs);

    private void Doubt(string address, long forMs) =>
        _doubtedUntilMs[address] = Math.Max(_doubtedUntilMs.GetValueOrDefault(address), _nowMs + forMs);
}
