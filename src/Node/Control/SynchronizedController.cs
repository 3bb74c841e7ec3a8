using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Control;

/// <summary>The controller of a node, for any thread, with the time.</summary>
/// <param name="self">This node.</param>
/// <param name="options">How long is waited for what.</param>
/// <param name="time">Clock.</param>
internal sealed class SynchronizedController(uint self, ControlOptions options, TimeProvider time)
{
    private readonly Lock _lock = new();
    private readonly ClusterController _controller = new(self, options);
    private readonly long _begin = time.GetTimestamp();

    /// <summary>What is so of volumes, as far as this node decides about them.</summary>
    public IReadOnlyList<ControlNote> Notes
    {
        get
        {
            lock (_lock)
            {
                return _controller.Notes;
            }
        }
    }

    private long NowMs => (long)time.GetElapsedTime(_begin).TotalMilliseconds;

    /// <summary>A heartbeat has come.</summary>
    /// <param name="beat">What it says.</param>
    public void Hear(Heartbeat beat)
    {
        lock (_lock)
        {
            _controller.Hear(beat, NowMs);
        }
    }

    /// <summary>Whom this node has heard lately.</summary>
    public IReadOnlyList<HeardNode> Heard()
    {
        lock (_lock)
        {
            return _controller.HeardAt(NowMs);
        }
    }

    /// <summary>What is to be done now.</summary>
    /// <param name="state">What the cluster knows.</param>
    /// <param name="voters">Who keeps that.</param>
    /// <param name="leads">Whether this node leads them.</param>
    public ControlPlan Decide(ClusterState state, IReadOnlyList<uint> voters, bool leads)
    {
        long unixMs = time.GetUtcNow().ToUnixTimeMilliseconds();
        lock (_lock)
        {
            return _controller.Decide(new ControlMoment(state, voters, leads, NowMs, unixMs));
        }
    }

    /// <summary>An action has ended.</summary>
    /// <param name="action">The action.</param>
    /// <param name="problem">Why it has failed; null where it has not.</param>
    public void End(ControlAction action, string? problem)
    {
        lock (_lock)
        {
            _controller.End(action, problem, NowMs);
        }
    }
}
