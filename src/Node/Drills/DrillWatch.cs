using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Node.Drills.Faults;
using Ublk.Node.Drills.History;
using Ublk.Node.Operations;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills;

/// <summary>
/// Keeps asking each node for its history and its fault, and the cluster for its volumes. Each is asked
/// separately, so a silent node delays no other. Thread-safe.
/// </summary>
internal sealed class DrillWatch(DrillContext services, OpenDrill drill, long beganNs)
{
    // Bounds the coordinator's memory.
    private const int MostRequests = 300_000;

    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_judgePeriod = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();
    private readonly Followed[] _nodes = [.. drill.Nodes.Select(node => new Followed(node))];
    private readonly AbortRules _rules = new(drill, BootClock.NowNs);
    private FaultState? _fault;
    private bool _isArmed;
    private volatile bool _endsFault;

    /// <summary>To be read after the watch has ended.</summary>
    public Observations Seen { get; } = new(drill);

    /// <summary>Null if the drill names no service.</summary>
    public ServiceWatch? Service { get; } =
        drill.Order.Service is { } service ? new(drill.Order.Request.Service!, service, services.Time) : null;

    public DrillMoment Moment => Locked(() => new DrillMoment(BootClock.NowNs)
    {
        Writes = _nodes.Sum(node => node.Writes),
        Errors = _nodes.Where(node => node.Node.Name == Seen.Hosts.LastOrDefault()).Sum(node => node.Errors),
        Fault = _fault, InSyncNs = Seen.InSyncNs, Alarm = _rules.AlarmAt(BootClock.NowNs),
        IsServiceDown = Service is { IsDown: true } || Seen.DoubtOfService is not null,
    });

    /// <summary>What each node has delivered so far.</summary>
    public NodeEvidence[] Evidence => Locked(() => _nodes.Select(node => node.Clocks switch
    {
        [var before, .., var after] => node.With(before.With(after)),
        [var only] => node.With(only.Over(BootClock.NowNs - beganNs)),
        _ => node.With(default) with { Events = [], Last = null },
    }).ToArray());

    public void Abort(string reason) => Locked(() => _rules.Raise(reason));

    public void Arm() => Locked(() =>
    {
        _isArmed = true;
        _rules.Arm();
    });

    /// <summary>From now, every question to the fault's holder tells it to end the fault.</summary>
    public void EndFault() => _endsFault = true;

    public void Hear(ProbeResult result, DrillStage stage) => Locked(() =>
    {
        if (!result.IsHealthCheck)
        {
            Seen.HearProbe(stage, result.Problem is not null);
        }
        else if (result.Problem is null)
        {
            _rules.HearHealthCheck(BootClock.NowNs);
        }
    });

    /// <summary>Compares all clocks; to be called before the load and after it.</summary>
    public Task CompareClocksAsync() => Task.WhenAll(_nodes.Select(async node =>
    {
        // A new boot has another clock than the history that was fetched.
        if (await services.ClockOfAsync(node.Node.Id) is { } clock && !node.HasRebooted)
        {
            Locked(() => node.Clocks.Add(clock));
        }
    }));

    /// <summary>Watches until it is cancelled.</summary>
    public Task RunAsync(CancellationToken ending) => Task.WhenAll(
    [
        .. _nodes.Select(node => RepeatAsync(() => LookAsync(node), s_period, ending)),
        RepeatAsync(LookAtClusterAsync, s_period, ending),
        .. Service is null ? [] : (Task[])[RepeatAsync(Service.ProbeAsync, ServiceWatch.Pause, ending)],
        RepeatAsync(() => Task.Run(Judge, CancellationToken.None), s_judgePeriod, ending),
    ]);

    /// <summary>
    /// Fetches the rest of every history after the loads have stopped; false if a part is missing.
    /// </summary>
    public async Task<bool> DrainAsync() => (await Task.WhenAll(_nodes.Select(async node =>
    {
        int? count;
        do
        {
            count = await LookAsync(node);
        }
        while (count > node.Events.Count);
        return count == node.Events.Count && node.Clocks.Count > 0;
    }))).All(isWhole => isWhole);

    private async Task RepeatAsync(Func<Task> work, TimeSpan pause, CancellationToken ending)
    {
        try
        {
            while (!ending.IsCancellationRequested)
            {
                _ = await ExitCodes.ProblemOfAsync(work());
                await Task.Delay(pause, services.Time, ending)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
        catch (Exception failure)
        {
            Abort($"the coordinator cannot watch any more: {failure.Message}");
            throw;
        }
    }

    // Returns the length of the node's history.
    private async Task<int?> LookAsync(Followed node)
    {
        var look = new PeerObservationRequest(drill.Order, node.Events.Count, _endsFault);
        if (await services.TryAsync(node.Node.Id, DrillRpcs.Look, look) is not { } observation)
        {
            return null;
        }

        Locked(() =>
        {
            _rules.Hear(node.Node, observation, BootClock.NowNs);
            node.Take(observation);

            // A holder that was restarted knows how the fault ended, and not how it began.
            _fault = observation.Fault is { BeganNs: null } after && _fault is { BeganNs: not null }
                ? _fault with { Undone = after.Undone, Problem = after.Problem } : observation.Fault ??
                    _fault;
        });
        return observation.Count;
    }

    private async Task LookAtClusterAsync()
    {
        (long atNs, ClusterAccess cluster) = (BootClock.NowNs, services.Cluster);
        ObservedCluster observed = await cluster.ObserveAsync(
            cluster.Metadata.State, cluster.Metadata.Leader, _ =>
                true, QueryTimeout.Long, CancellationToken.None);
        var observation = new ClusterObservation(atNs, observed.Leader is not null,
        [
            .. observed.State.Volumes.Select(volume => (Record: volume, View: observed.ViewOf(volume)))
                .Select(one => new VolumeObservation(
                    one.View, VolumeExplainer.Explain(observed.FactsOf(one.Record, one.View)),
                    observed.AttachmentOf(one.Record)?.Scrub)),
        ]);
        Locked(() =>
        {
            _rules.See(observation);
            Seen.See(observation, _isArmed);
        });
    }

    private void Judge()
    {
        var history = new MergedHistory([.. Evidence.Select(node => node.History)]);
        if (LinearizabilityChecker.Judge(history.Requests, isComplete: false).Violations is [{ } first, ..])
        {
            Abort($"a read contradicts an acknowledged write in block {first.Block}");
        }
        else if (history.Requests.Count > MostRequests)
        {
            Abort($"the history has grown past {MostRequests} requests; lower --rate");
        }
    }

    private T Locked<T>(Func<T> read)
    {
        lock (_lock)
        {
            return read();
        }
    }

    private void Locked(Action change)
    {
        lock (_lock)
        {
            change();
        }
    }

    private sealed class Followed(DrillNode node)
    {
        private NodeObservation? _last;

        public DrillNode Node => node;

        public List<HistoryEvent> Events { get; } = [];

        public List<ClockOffset> Clocks { get; } = [];

        public int Writes { get; private set; }

        public int Errors { get; private set; }

        public bool HasRebooted { get; private set; }

        public void Take(NodeObservation observation)
        {
            Events.AddRange(observation.Events.Select(one => one with { Node = node.Name }));
            Writes += observation.Events.Count(one => one is { F: RequestKind.Write, Type: EventType.Ok });
            Errors += observation.Events.Count(one => one.Type is EventType.Fail or EventType.Info);
            HasRebooted |= observation.BootId != (_last ?? observation).BootId;
            _last = HasRebooted ? _last : observation;
        }

        public NodeEvidence With(ClockOffset clock) =>
            new(node, clock, [.. Events], _last) { HasRebooted = HasRebooted };
    }
}
