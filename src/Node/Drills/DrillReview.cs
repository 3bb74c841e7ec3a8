using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Node.Drills.Faults;
using Ublk.Node.Drills.History;
using Ublk.Node.Drills.Reports;

namespace Ublk.Node.Drills;

/// <summary>What was collected from one node.</summary>
/// <param name="Last">Its last news; null if it never answered.</param>
internal sealed record NodeEvidence(
    DrillNode Node, ClockOffset Clock, IReadOnlyList<HistoryEvent> Events, NodeObservation? Last)
{
    /// <summary>Its audit records since the drill began.</summary>
    public IReadOnlyList<AuditRecord> Records { get; init; } = [];

    public AuditHead? Head { get; init; }

    public bool HasRebooted { get; init; }

    public NodeHistory History => new(Node.Name, Events, Clock.MiddleNs, Clock.UncertaintyNs);
}

/// <summary>What a drill has left to be judged. Times are on the coordinator's clock.</summary>
internal sealed record DrillEvidence(OpenDrill Drill, DrillMachine Machine, Observations Seen)
{
    public required IReadOnlyList<NodeEvidence> Nodes { get; init; }

    public required long BeganNs { get; init; }

    /// <summary>When the load was told to stop.</summary>
    public required long StoppedNs { get; init; }

    public required bool IsHistoryComplete { get; init; }

    public required bool? AreImagesEqual { get; init; }

    /// <summary>The fault, on its holder's clock; null if it was never armed.</summary>
    public required FaultState? Fault { get; init; }

    public ServiceWatch? Service { get; init; }
}

/// <summary>Turns a drill's evidence into its report.</summary>
internal sealed class DrillReview
{
    private readonly DrillEvidence _evidence;
    private readonly PeerDrillRequest _request;
    private readonly LoadSummary _load;
    private readonly NodeEvidence _target;
    private readonly long _holderNs;

    public DrillReview(DrillEvidence evidence)
    {
        (_evidence, _request) = (evidence, evidence.Drill.Order);
        History = new MergedHistory([.. evidence.Nodes.Select(node => node.History)]);
        _load = new LoadSummary(History.Requests);
        _target = evidence.Nodes.First(node => node.Node.Id == _request.Roles.Target);
        _holderNs = evidence.Nodes.First(node => node.Node.Id == _request.Roles.Holder).Clock.MiddleNs;
    }

    public MergedHistory History { get; }

    public DrillReport Report()
    {
        (DrillMachine machine, List<string> hosts) = (_evidence.Machine, _evidence.Seen.Hosts);
        string? fenced = hosts.Count > 1 && hosts.LastIndexOf(hosts[0]) == 0 ? hosts[0] : null;
        Judgement judgement =
            LinearizabilityChecker.Judge(History.Requests, _evidence.IsHistoryComplete, fenced);

        // The load flushes few of its writes, and the others may be lost if a quorum loses power.
        if (_evidence.Nodes.Count(node => node.HasRebooted) >=
            (_request.Roles.Degrades ? 1 : _request.Roles.WriteQuorum))
        {
            Violation[] left = [.. judgement.Violations.Where(one => !one.IsOldValue)];
            judgement = judgement with { Violations = left };
        }

        var facts = new VerdictFacts(_request.Request, judgement)
        {
            Abort = machine.Abort, AreImagesEqual = _evidence.AreImagesEqual,
            IsHistoryComplete = _evidence.IsHistoryComplete, HasRecovered = machine.HasRecovered,
            Stuck = machine.IsStuck ? UndoOf(_evidence.Drill, _evidence.Fault) : null,
            FailedNvmeRequests = _evidence.Nodes.Where(node => node.Node.Id == _request.Roles.NvmeClient)
                .Sum(node => node.Events.Count(one => one.Error is not null)),
            MissingProof = ["it began"],
            FailedUsers = [.. _evidence.Seen.FailedUsers
                .Append(machine.HasRecovered ? null : _evidence.Seen.DoubtOfService).OfType<string>()],
            MovesService = _request.Scenario.Silences || _request.Scenario.Harm == Harm.Move,
            LacksFailover = _request.Scenario.Silences && !_request.Roles.HitsWitness && hosts.Count < 2,
        };
        DrillReport report = Outline();
        if (_evidence.Fault is { BeganNs: not null } fault)
        {
            (report, facts) = WithFault(report, facts, fault);
        }

        (Verdict verdict, IReadOnlyList<string> reasons) = VerdictRules.Decide(facts);
        return report with
        {
            Verdict = verdict, Reasons = reasons, Shown = verdict == Verdict.Pass ? ShownBy(facts) : [],
        };
    }

    /// <summary>Tells the operator how to end a fault.</summary>
    public static string UndoOf(OpenDrill drill, FaultState? fault) =>
        $"to end it, on node {drill.Nodes.First(node => node.Id == drill.Order.Roles.Holder).Name}: " +
        (fault?.UndoByHand ?? "qublk drill stop");

    public static double Seconds(long ns) => Math.Round((double)Math.Max(ns, 0) / DrillRules.Second, 3);

    private DrillReport Outline() => _evidence.Drill.Report with
    {
        Abort = _evidence.Machine.Abort,
        Observations = [.. _evidence.Seen.Lines],
        NotShown =
        [
            _request.Scenario.NotShown, .. Scenarios.NeverShown,
            .. _request.Scenario is { HitsLink: true, LosesReplica: true } && _evidence.Seen.Lagged.Count == 0
                ? (string[])["a resync: the writer's window kept what the replica missed; raise --for"] : [],
            .. _request.Roles is not { IsMounted: false, NvmeClient: null } ? []
                : (string[])["the ublk frontend: the load used NBD"],
            "a read that is stale by less than " +
            $"{2 * _evidence.Nodes.Max(UncertaintyMs):F1} ms, because clocks are compared no better",
        ],
        Latency = _load.Slices(_evidence.BeganNs, _evidence.StoppedNs),
        Nodes =
        [
            .. _evidence.Nodes.Select(
                node => new ReportNode(node.Node.Name, node.Node.Version, UncertaintyMs(node), node.Head)),
        ],
        Timeline =
        [
            .. _evidence.Nodes.SelectMany(node => node.Records.Select(record => new TimelineEntry(
                record.BootId == node.Last?.BootId ? SecondOf(record.BoottimeNs + node.Clock.MiddleNs)
                    : (record.At - _evidence.Drill.Report.BeganAt).TotalSeconds,
                node.Node.Name, record.Kind, record.Subject, record.Text, UncertaintyMs(node))))
                .OrderBy(entry => entry.Second),
        ],
    };

    private (DrillReport, VerdictFacts) WithFault(DrillReport report, VerdictFacts facts, FaultState fault)
    {
        (long beganNs, long stoppedNs) = (fault.BeganNs!.Value + _holderNs, _evidence.StoppedNs);
        long endedNs = Math.Min((fault.EndedNs ?? fault.DeadlineNs) + _holderNs, stoppedNs);
        var steady = new SteadyState(
            _load.Between(History.Requests is [{ } first, ..] ? first.StartNs : beganNs, beganNs),
            _load.Between(beganNs, endedNs), _load.Between(endedNs, stoppedNs));
        (string Text, bool IsSeen)[] signs =
            [(fault.Proof ?? "it took effect", fault.Proof is not null), .. SignsOf(fault, endedNs)];

        // Without a quorum writes must wait, so their pause counts from the fault's end.
        double recovery = _load.LongestStallSeconds(
            _request.Scenario.Harm == Harm.QuorumLost ? endedNs : beganNs, stoppedNs);
        facts = facts with
        {
            MissingProof = [.. signs.Where(sign => !sign.IsSeen).Select(sign => sign.Text)],
            WritesBefore = steady.Before.AcknowledgedWrites, WritesAfter = steady.After.AcknowledgedWrites,
            SelfTest = _evidence.IsHistoryComplete ? SelfTest.Run(History.Requests, beganNs) : [],
            RecoverySeconds = recovery,
            Service = _evidence.Service?.ReportOn(_evidence.Nodes, beganNs, stoppedNs),
            ResyncSeconds = _evidence.Machine.InSyncNs is { } inSync ? Seconds(inSync - endedNs) : null,
        };
        return (report with
        {
            Fault = new FaultReport(
                _target.Node.Name, _request.Scenario.Means, SecondOf(beganNs),
                SecondOf(fault.DeadlineNs + _holderNs), fault.EndedNs is null ? null : SecondOf(endedNs),
                [.. signs.Where(sign => sign.IsSeen).Select(sign => sign.Text)], fault.Undone),
            SteadyState = steady, SelfTest = facts.SelfTest, ResyncSeconds = facts.ResyncSeconds,
            ResyncBytes = _evidence.Seen.MostMissingBytes, Service = facts.Service,
            RecoverySeconds = _evidence.IsHistoryComplete ? recovery : null,
            LongestStallSeconds =
                _evidence.IsHistoryComplete ? _load.LongestStallSeconds(beganNs, stoppedNs) : null,
        }, facts);
    }

    // How the rest of the cluster must have noticed the fault, beside the holder's own proof.
    private (string Text, bool IsSeen)[] SignsOf(FaultState fault, long endedNs)
    {
        (Observations seen, string target) = (_evidence.Seen, _target.Node.Name);
        (string, bool) Found(params string[] codes) => (
            $"the cluster reported {codes.FirstOrDefault(seen.Findings.Contains, codes[0])}",
            seen.Findings.Overlaps(codes));
        return _request.Scenario switch
        {
            { Moves: true } =>
            [
                ($"node {target} failed its client's requests",
                    _target.Events.Any(one => one.Error is not null)),
            ],
            // A silent replica stays in sync while the writer's window holds all that it misses.
            { HitsLink: true } when seen.Lagged.Contains(target) && _request.Scenario.LosesReplica =>
                [($"the replica on node {target} fell out of sync", true)],
            { Harm: Harm.QuorumLost } =>
            [
                Found(FindingCode.QuorumLostSuspended, FindingCode.LeaseLost),
                ("no write was acknowledged without a quorum", fault.ProvenNs is { } proven && _load.Between(
                    proven + _holderNs,
                    Math.Min(endedNs, fault.DeadlineNs + _holderNs) - (DrillRules.Second / 10))
                    .AcknowledgedWrites == 0),
            ],
            { Harm: Harm.DiskError } => [Found(FindingCode.ReplicaDiskFailed)],
            { Harm: Harm.DiskFull } => [Found(FindingCode.ReplicaNoSpace)],
            { Harm: Harm.Rot } =>
            [
                ("a client read the damaged block",
                    _target.Events.Any(one => one is { Block: DrillLoad.ColdBlock, Type: EventType.Ok })),
            ],
            { Silences: true } =>
            [
                ($"the cluster found node {target} silent", _evidence.Nodes.SelectMany(node => node.Records)
                    .Any(record => record.Kind == EventKinds.NodeSilent.Name && record.Subject == target)),
            ],
            { Harm: Harm.Restart } when _request.Roles.IsMounted =>
            [
                (_target.Last?.Mount ?? "the filesystem stayed mounted", _target.Last?.Mount is not null),
                ("no request on the filesystem failed", _target.Events.All(one => one.Error is null)),
            ],
            _ => [],
        };
    }

    private string[] ShownBy(VerdictFacts facts) =>
    [
        _request.Roles.HitsWitness ? "writes go on while the witness has that fault"
            : _request.Scenario.Proves,
        .. _evidence.Seen.Findings.Contains(FindingCode.ReplicaExcluded)
            ? (string[])["the volume excluded a replica, and took it back by itself"] : [],
        .. facts.Service is { } service
            ? (string[])[$"service {service.Name} answers at the end, and no two hosts had its address"] : [],
        $"none of {History.Requests.Count(one => one.IsAcknowledged)} acknowledged writes was lost, and " +
        "no read was stale or torn",
        $"all {_request.Roles.Replicas.Count} images were equal at the end",
        $"the judge found all {facts.SelfTest.Count} errors that were planted in copies of this history",
    ];

    private static double UncertaintyMs(NodeEvidence node) =>
        Math.Ceiling(node.Clock.UncertaintyNs / 1e4) / 100;

    private double SecondOf(long ns) => Seconds(ns - _evidence.BeganNs);
}
