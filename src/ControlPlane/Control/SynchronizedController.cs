using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>Wraps a node's controller with a lock and a clock. Any thread.</summary>
internal sealed class SynchronizedController(uint self, ControlOptions options, TimeProvider time)
{
    private readonly Lock _lock = new();
    private readonly ClusterController _controller = new(self, options);
    private readonly long _begin = time.GetTimestamp();

    /// <summary>Its timeouts and limits.</summary>
    public ControlOptions Options => options;

    /// <summary>The notes that still apply; empty unless this node leads.</summary>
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

    /// <inheritdoc cref="LinkWatch.Broken"/>
    public IReadOnlyList<NodeLink> BrokenLinks
    {
        get
        {
            lock (_lock)
            {
                return _controller.BrokenLinks;
            }
        }
    }

    /// <inheritdoc cref="ClusterController.Laggards"/>
    public IReadOnlyList<Laggard> Laggards
    {
        get
        {
            lock (_lock)
            {
                return _controller.Laggards;
            }
        }
    }

    /// <summary>Whether a decision may become due before the next heartbeat.</summary>
    public bool IsAlert
    {
        get
        {
            lock (_lock)
            {
                return _controller.IsAlert(NowMs);
            }
        }
    }

    /// <summary>The failovers that this node has ordered.</summary>
    public FailoverTimes Failovers { get; } = new();

    /// <summary>The controller's clock.</summary>
    public long NowMs => (long)time.GetElapsedTime(_begin).TotalMilliseconds;

    /// <summary>Records a heartbeat.</summary>
    public void Hear(Heartbeat beat)
    {
        lock (_lock)
        {
            _controller.Hear(beat, NowMs);
        }
    }

    /// <summary>The nodes recently heard by this node.</summary>
    public IReadOnlyList<HeardNode> Heard()
    {
        lock (_lock)
        {
            return _controller.HeardAt(NowMs);
        }
    }

    /// <summary>How long a node has been silent.</summary>
    public NodeSilence SilenceOf(uint node)
    {
        lock (_lock)
        {
            return _controller.SilenceOf(node, NowMs);
        }
    }

    /// <summary>Whether a node has been silent for long enough to rebuild its replicas elsewhere.</summary>
    public bool IsLost(uint node)
    {
        lock (_lock)
        {
            return _controller.IsLost(node, NowMs);
        }
    }

    /// <summary>Why a voter's log does not run; null if it does, or if the node is not heard now.</summary>
    public LogFault? LogFaultOf(uint node)
    {
        lock (_lock)
        {
            return _controller.LogFaultOf(node, NowMs);
        }
    }

    /// <inheritdoc cref="NodeWatch.BeatOf"/>
    public Heartbeat? BeatOf(uint node)
    {
        lock (_lock)
        {
            return _controller.BeatOf(node);
        }
    }

    /// <summary>Plans the next actions.</summary>
    /// <param name="voters">The metadata voters.</param>
    /// <param name="leader">The node that leads them; null for none.</param>
    public ControlPlan Decide(ClusterState state, IReadOnlyList<uint> voters, uint? leader)
    {
        long unixMs = time.GetUtcNow().ToUnixTimeMilliseconds();
        lock (_lock)
        {
            return _controller.Decide(
                new ControlMoment(state, voters, leader == self, NowMs, unixMs) { Leader = leader });
        }
    }

    /// <summary>What would be decided if a node died now; this node must be the leader.</summary>
    /// <param name="voters">The metadata voters.</param>
    /// <param name="nextLeader">The voter that would lead then; null for none.</param>
    /// <param name="answers">Whether a node answers now: one that has just died is not silent yet.</param>
    public FailoverForecast Forecast(
        ClusterState state, IReadOnlyList<uint> voters, uint lost, uint? nextLeader,
        Func<uint, bool> answers)
    {
        IReadOnlyList<LiveNode> live;
        lock (_lock)
        {
            live = [.. _controller.LiveAt(NowMs).Where(node => answers(node.Beat.Node))];
        }

        long unixMs = time.GetUtcNow().ToUnixTimeMilliseconds();
        var moment = new ControlMoment(state, voters, Leads: true, NowMs, unixMs)
        {
            Leader = self, BrokenLinks = BrokenLinks, Laggards = Laggards,
        };
        return FailoverForecast.Of(moment, live, options, lost, nextLeader);
    }

    /// <summary>Records the end of an action.</summary>
    /// <param name="problem">Why it failed; null on success.</param>
    public void End(ControlAction action, string? problem)
    {
        lock (_lock)
        {
            _controller.End(action, problem, NowMs);
        }
    }
}
