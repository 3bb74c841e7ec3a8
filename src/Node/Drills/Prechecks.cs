using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Drills;

/// <summary>What the prechecks read.</summary>
/// <param name="Refusals">Why nodes cannot take part, a sentence for each.</param>
/// <param name="Clocks">How well each node's clock is known, by its name; null for not at all.</param>
internal sealed record PrecheckFacts(
    ClusterState State, ClusterView View, IReadOnlyList<string> Refusals,
    IReadOnlyDictionary<string, ClockOffset?> Clocks, DateTimeOffset Now);

/// <summary>Decides whether a drill may run, and which of the operator's volumes it reaches.</summary>
internal sealed class Prechecks(PeerDrillRequest request, PrecheckFacts facts)
{
    private const long MostUncertaintyNs = 50_000_000;

    private readonly Scenario _scenario = request.Scenario;
    private readonly DrillRoles _roles = request.Roles;

    public IReadOnlyList<AffectedVolume> Affected =>
        [.. Reached.Select(volume => new AffectedVolume(volume.Name, EffectOn(volume)))];

    public IReadOnlyList<Precheck> All => _scenario.Harm switch
    {
        Harm.MetadataRestore =>
        [
            Check("allowed", "this node allows drills", facts.Refusals),
            Check("voter", "this node keeps the metadata", Unless(Target.IsVoter,
                $"node {Target.Name} keeps no metadata; run the drill on a voter, see 'qublk node list'")),
        ],
        Harm.Site => [.. OfStandby()],
        _ => [.. OfNodes(), .. OfVolumes(), .. OfService()],
    };

    private NodeView Target => facts.View.Nodes.First(node => node.Id == _roles.Target);

    private Absence Loss => Absence.Sudden(facts.View.Nodes, Target.Name);

    private IEnumerable<VolumeRecord> Reached =>
        facts.State.Volumes.Where(volume => !DrillVolume.Is(volume) && !_scenario.IsRehearsal &&
        (volume.Name == request.Request.Volume || IsOfService(volume) || (_scenario.HitsNode &&
            (IsServedByTarget(volume) || volume.Replicas.Any(replica => replica.Node == _roles.Target)))));

    private static Precheck Check(string name, string condition, IEnumerable<string> problems) =>
        string.Join("; ", problems) is { Length: > 0 } text ? new Precheck(name, false, text)
            : new Precheck(name, true, condition);

    private static string[] Unless(bool holds, string problem) => holds ? [] : [problem];

    private IEnumerable<Precheck> OfStandby()
    {
        string name = request.Request.Volume!;
        StandbyRecord? standby = facts.State.StandbyOf(facts.State.Volume(name)?.Id);
        yield return Check("allowed", "this node allows drills", facts.Refusals);
        yield return Check("host", "this node can serve a volume", Unless(
            facts.State.Node(_roles.Target) is { TakesData: true },
            $"node {Target.Name} is a witness, or is not active; run the drill on another node"));
        yield return Check("point", $"standby {name} has a whole point in time", standby is null
            ? [$"volume {name} is no standby; see 'qublk standby list'"]
            : Unless(standby.WholePointIn(facts.State) is not null,
                $"standby {name} has no recovery point; see 'qublk volume explain {name}'"));
    }

    private IEnumerable<Precheck> OfService()
    {
        if (_scenario.Moves && facts.State.Volume(request.Request.Volume ?? "") is { } volume &&
            volume.Attachment?.Service is { } owner)
        {
            yield return Check("service", "the volume follows no service",
                [$"volume {volume.Name} follows service {owner}: qublk drill run move --service {owner}"]);
        }

        if (facts.View.Services?.FirstOrDefault(
            one => one.Name == request.Request.Service) is not { } service)
        {
            yield break;
        }

        string explain = $"see 'qublk service explain {service.Name}'";
        yield return Check("service", $"service {service.Name} runs, and another node can take it",
        [
            .. Unless(service.Address is not null,
                $"service {service.Name} has no address to watch; drill with --node and --probe instead"),
            .. Unless(service.State == ServiceState.Running && service.Node == Target.Name,
                $"service {service.Name} does not run on node {Target.Name}, {explain}"),
            .. Unless(service.Spares.Any(spare => spare.Problem is null) || _scenario.Harm == Harm.Restart,
                $"no other node can take service {service.Name}, {explain}"),
        ]);
    }

    private IEnumerable<Precheck> OfNodes()
    {
        IReadOnlyList<NodeView> nodes = facts.View.Nodes;
        yield return Check("reachable", "all nodes answer", nodes.Where(node => !node.IsReachable)
            .Select(node => $"node {node.Name} does not answer, see 'qublk node show {node.Name}'"));
        yield return Check("version", "all nodes run the same version",
            nodes.Where(node => node.IsReachable && node.Version != facts.View.Version).Select(
                node =>
                    $"node {node.Name} runs {node.Version}, not {facts.View.Version}: finish the upgrade"));
        yield return Check("allowed", "every node allows the drill, and can do its part", facts.Refusals);
        yield return Check("nodes", "enough nodes are active",
        [
            .. Unless(_roles.Others.Any(node => node != _roles.Host) || _scenario.HitsNode ||
                _scenario.Harm == Harm.DiskSlow, "this drill needs a second active node"),
            .. nodes.Where(node => node.Standing != NodeStanding.Active &&
                (node.Id == _roles.Target || node.Id == _roles.Host || _roles.Replicas.Contains(node.Id)))
                .Select(node => $"node {node.Name} takes no volumes: qublk node uncordon {node.Name}"),
        ]);
        yield return Check("space", "10 % of each disk is free",
            nodes.SelectMany(node => node.AllDisks()).Where(disk => disk.FreeBytes < disk.TotalBytes / 10)
                .Select(disk => $"less than 10 % of {disk.Title()} is free: free some space"));
        yield return Check("clocks", "each node's clock is known within 50 ms",
            facts.Clocks.Where(clock => clock.Value is not { UncertaintyNs: <= MostUncertaintyNs } &&
                    (clock.Value is null || !IsWitness(clock.Key)))
                .Select(clock => $"node {clock.Key} answers too slowly to compare clocks within 50 ms"));
        if (IsWitness(facts.View.Node))
        {
            yield return Check("data-node", "a data node coordinates",
                [$"node {facts.View.Node} is a witness: give this command on a data node"]);
        }

        if (_scenario.HitsNode)
        {
            yield return Check("coordinator", "the fault spares the coordinator",
                Unless(Target.Name != facts.View.Node,
                    $"node {Target.Name} cannot watch its own fault: give this command on another node"));
            yield return Check("voters", "the metadata keeps its majority",
                Unless(Loss.OfMetadata() is null,
                    $"the metadata would stop without node {Target.Name}: it needs three voters that work " +
                    "and reach each other"));
        }
    }

    private IEnumerable<Precheck> OfVolumes()
    {
        VolumeRecord? left = facts.State.Volume(DrillVolume.Name);
        yield return Check("alone", "no other drill and no job runs",
        [
            .. Unless(left is null || left.Id == request.VolumeId, DrillVolume.Is(left)
                ? "another drill runs, or has left its volume: see 'qublk drill status', then " +
                "'qublk drill clean'"
                : $"drills need the name {DrillVolume.Name}, which a volume of yours has"),
            .. facts.View.Jobs.Where(job => job.IsInTheWay())
                .Select(job => $"wait for job {job.Id} ({job.Title})"),
        ]);
        yield return Check("healthy", "no volume is degraded, resyncing or changing",
        [
            .. facts.View.Volumes.Where(volume => volume.IsChanging ||
                volume.Health is not (VolumeHealth.Healthy or VolumeHealth.Detached) ||
                volume.Replicas.Any(replica => replica.Problem is not null || !replica.Decides))
                .Select(one => $"volume {one.Name} is not healthy, see 'qublk volume explain {one.Name}'"),
            .. Reached.Where(volume => !_scenario.HitsNode && volume.Attachment is null).Select(
                volume => $"volume {volume.Name} is not attached: qublk volume attach {volume.Name}"),
        ]);
        if (_scenario.LosesReplica)
        {
            yield return Check("quorum", $"each volume keeps its write quorum without node {Target.Name}",
            [
                .. Unless(_roles.Replicas.Count > _roles.WriteQuorum || _roles.Degrades || _roles.HitsWitness,
                    "this drill needs three active nodes, or two and a witness"),
                .. Reached.Where(LosesQuorum)
                    .Select(volume => $"volume {volume.Name} would lose its quorum: {MendOf(volume).Line}"),
            ]);
        }

        // Each failover lengthens the pause before the volume's next one.
        yield return Check("failovers", "no affected volume has failed over in the last hour",
            Reached.Where(volume => FailsOver(volume) &&
                facts.Now.ToUnixTimeMilliseconds() - volume.Failovers?.LastMs < FailoverRules.QuietMs)
                .Select(volume =>
                    $"volume {volume.Name} failed over less than an hour ago: wait"));
        yield return Check("io-errors", "no user gets I/O errors that the operator has not accepted",
            Reached.Where(GetsErrors).Select(volume => volume.Name)
                .Except(request.Request.AcceptIoErrors, StringComparer.Ordinal).Select(name =>
                $"users of volume {name} would get I/O errors: agree with --accept-io-errors {name}"));
    }

    // Its clock dates no request, and its link may be slow.
    private bool IsWitness(string? node) => facts.View.Nodes.Any(one => one.Name == node && one.IsWitness);

    private VolumeQuorum? QuorumOf(VolumeRecord volume) =>
        facts.View.Volumes.FirstOrDefault(one => one.Id == volume.Id) is { Attachment: not null } view
            ? VolumeQuorum.Of(view, facts.View) : null;

    // Faults of other replicas fail the check of health, whose advice fits them.
    private bool LosesQuorum(VolumeRecord volume) =>
        QuorumOf(volume) is { } quorum && Loss.Of(quorum) is { IsUnavoidable: true };

    private bool Excludes(VolumeRecord volume) => _scenario.LosesReplica &&
        QuorumOf(volume) is { } quorum && Loss.EffectOn(quorum) == AbsenceEffect.Exclusion;

    private Advice MendOf(VolumeRecord volume) => volume switch
    {
        { IsLatched: true } => OperatorCommand.Explain(volume.Name),
        { Replicas.Count: > 1, MayExclude: false } when _roles.Degrades =>
            OperatorCommand.Degrade(volume.Name),
        _ => OperatorCommand.AddReplica(volume.Name),
    };

    private bool IsOfService(VolumeRecord volume) =>
        request.Service?.Volumes.Any(one => one.Volume == volume.Name) == true;

    private bool IsServedByTarget(VolumeRecord volume) => volume.Attachment?.Node == _roles.Target;

    private bool FailsOver(VolumeRecord volume) =>
        _scenario.Silences && IsServedByTarget(volume) && volume.Failover == FailoverPolicy.Auto;

    private bool GetsErrors(VolumeRecord volume) => IsServedByTarget(volume) && !IsOfService(volume) &&
        (((_scenario.Harm == Harm.Fence || FailsOver(volume)) && volume.Attachment!.Nvme is null) ||
            (_scenario.Silences && OnQuorumLossOf(volume) == QuorumLossPolicy.Error) ||
            (_scenario.EndsDaemon && volume.Attachment!.NbdAddress is not null));

    private QuorumLossPolicy OnQuorumLossOf(VolumeRecord volume) =>
        facts.View.Volumes.FirstOrDefault(one => one.Id == volume.Id)?.Attachment?.OnQuorumLoss ??
        volume.OnQuorumLoss;

    private string EffectOn(VolumeRecord volume)
    {
        string effect = MainEffectOn(volume);
        if (Excludes(volume) && volume.Replicas.Count == DegradeRules.Pair)
        {
            effect += "; it may have only one replica until 10 s after the other is in sync again";
        }

        return GetsErrors(volume) ? $"{effect}; its users on node {Target.Name} get I/O errors" : effect;
    }

    private string MainEffectOn(VolumeRecord volume)
    {
        if (IsOfService(volume) && _scenario.Harm != Harm.Restart)
        {
            return $"goes to another node with service {request.Request.Service}, and stays there";
        }

        if (_scenario.Moves)
        {
            string next = facts.State.Node(_roles.Others is [uint first, ..] ? first : 0)?.Name ?? "none";
            return $"goes to node {next} and stays there; its clients must follow";
        }

        if (FailsOver(volume))
        {
            return "fails over to another node and stays there";
        }

        if (_scenario.HidesAgent && IsServedByTarget(volume))
        {
            return "pauses until the fault ends";
        }

        if (volume.Attachment is null)
        {
            return "is detached, and stays so";
        }

        return _scenario.Harm is Harm.DiskSlow or Harm.Lossy
            ? "goes on, and may be slower"
            : $"goes on without a replica on node {Target.Name}";
    }
}
