using Ublk.Csi.Kubernetes;
using Ublk.Csi.Membership;

namespace Ublk.ControlSim;

/// <summary>
/// Stands for the Nodes and guards of Kubernetes, and for <see cref="MemberController"/>, which gives the
/// real <see cref="DrainPlan"/> the answers of the real API.
/// </summary>
internal sealed class ModelKubernetes(Cluster cluster)
{
    private const int PeriodMs = 2000;

    private readonly Dictionary<Host, ModelNode> _nodes = [];
    private bool _isRunning;

    /// <summary>The hosts whose drain has passed, so that they may be switched off at any moment.</summary>
    public IEnumerable<Host> Drained =>
        _nodes.Where(one => one.Value is { IsCordoned: true, Guard: not GuardState.Holding })
            .Select(one => one.Key);

    private World World => cluster.World;

    /// <summary>Cordons a host's Node.</summary>
    /// <param name="leaves">Whether an autoscaler is about to delete it.</param>
    public void Cordon(Host host, bool leaves)
    {
        if (NodeOf(host).IsCordoned)
        {
            throw new CommandException(ExitCode.Busy, $"{host.Name} is being drained already");
        }

        (NodeOf(host).IsCordoned, NodeOf(host).IsLeaving) = (true, leaves);
        if (!_isRunning)
        {
            World.Watch(RunAsync());
        }
    }

    /// <summary>Evicts a Node's guard, unless its budget forbids that.</summary>
    public bool TryEvict(Host host)
    {
        ModelNode node = NodeOf(host);
        node.Guard = node.Guard == GuardState.Holding ? GuardState.Holding : GuardState.None;
        return node.Guard == GuardState.None;
    }

    public void Uncordon(Host host)
    {
        ModelNode node = NodeOf(host);
        (node.IsCordoned, node.IsLeaving, node.Guard) = (false, false, GuardState.Holding);
    }

    private static Task ActAsync(Step step, MemberStep next) => next.Action switch
    {
        MemberAction.None => Task.CompletedTask,
        MemberAction.Cordon => step.CallAsync(NodeApi.CordonNode.For(next.Member.Name)),
        MemberAction.Uncordon => step.CallAsync(NodeApi.UncordonNode.For(next.Member.Name)),
        MemberAction.Drain => step.CallAsync(NodeApi.DrainNode.For(next.Member.Name), new()),
        MemberAction.Remove => step.CallAsync(NodeApi.RemoveNode.For(next.Member.Name)),
        MemberAction.MoveReplica =>
            step.CallAsync(VolumeApi.ReplaceReplica.For(next.Replica.Volume, next.Replica.Id), new()),
        _ => throw new NotSupportedException($"no Node of the model is deleted, so none needs {next.Action}"),
    };

    private ModelNode NodeOf(Host host)
    {
        _ = _nodes.TryAdd(host, new ModelNode());
        return _nodes[host];
    }

    private async Task RunAsync()
    {
        _isRunning = true;
        while (_nodes.Any(one => !one.Key.IsLost && (one.Value.IsCordoned || one.Value.HasOurCordon)))
        {
            _ = await new Step(cluster, World.Random.Next()).TryAsync(RoundAsync);
            await World.Time.DelayAsync(PeriodMs);
        }

        _isRunning = false;
    }

    private async Task RoundAsync(Step step)
    {
        var check = new DrainCheck(cluster);
        ClusterView view = await step.CallAsync(ClusterApi.Status);
        IReadOnlyList<SnapshotView> snapshots =
            view.Leader is not null && view.Volumes.Any(volume => volume.Snapshots is not null)
                ? (await step.CallAsync(SnapshotApi.Snapshots)).Snapshots : [];
        List<MemberStep> steps = new DrainPlan(
            view, [.. view.Nodes.Select(MemberOf)], new HashSet<string>(StringComparer.Ordinal), snapshots,
            World.Time.GetUtcNow()).Steps();
        foreach (MemberStep next in steps)
        {
            Guard(next, check);
        }

        foreach (MemberStep next in steps)
        {
            _ = await step.TryAsync(_ => ActAsync(step, next));
        }
    }

    private Member MemberOf(NodeView view)
    {
        ModelNode node = NodeOf(cluster.HostOf(view.Id));
        return new Member(view, new KubeNode(new(view.Name), new(null, node.IsCordoned), null))
        {
            Guard = node.Guard, IsLeaving = node.IsLeaving,
            HasOurCordon = node.HasOurCordon && view.Standing != NodeStanding.Active,
            SinceTurn = node.TurnAtMs is { } atMs ? TimeSpan.FromMilliseconds(World.NowMs - atMs)
                : TimeSpan.MaxValue,
        };
    }

    private void Guard(MemberStep step, DrainCheck check)
    {
        Host host = cluster.HostOf(step.Member.View.Id);
        ModelNode node = NodeOf(host);
        if (node.IsCordoned)
        {
            World.Trace?.Invoke($"  drain of {host.Name}: {step.Obstacle ?? "may go"}");
        }

        node.HasOurCordon = step.Member.HasOurCordon || step.Action == MemberAction.Cordon;
        bool passes = step.MayGo && node.Guard == GuardState.Holding;
        if (passes || step.Action == MemberAction.Remove)
        {
            check.RequireSafe(host, [host, .. Drained]);
        }

        if (passes)
        {
            (node.Guard, node.TurnAtMs) = (GuardState.Yielding, World.NowMs);
        }
        else if (!step.MayGo && node.Guard == GuardState.Yielding)
        {
            node.Guard = GuardState.Holding;
        }
    }

    private sealed class ModelNode
    {
        public bool IsCordoned { get; set; }

        public bool IsLeaving { get; set; }

        public bool HasOurCordon { get; set; }

        public GuardState Guard { get; set; } = GuardState.Holding;

        public long? TurnAtMs { get; set; }
    }
}
