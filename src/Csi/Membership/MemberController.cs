using System.Text.Json.Nodes;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Controllers;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Membership;

/// <summary>Ties the storage cluster's nodes to their Nodes, by the <see cref="DrainPlan"/>.</summary>
internal sealed class MemberController(ControllerContext context, string release)
{
    // Lists of nodes that must outlive their Nodes and this controller, in annotations of the guards'
    // template: those whose daemon the chart runs, and those that a controller has cordoned.
    private const string Hosted = $"{DriverNames.Driver}/hosted", Cordoned = $"{DriverNames.Driver}/cordoned";

    private const string Leaving = $"{DriverNames.Driver}/leaving";

    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_calmPeriod = TimeSpan.FromSeconds(10);

    private readonly KubeClient _api = context.Api;
    private readonly AutoscalerGuard _autoscalers = new(context);
    private readonly Dictionary<uint, long> _turnAt = [];
    private readonly SilenceWatch _silence = new(context.Time);
    private (object? Nodes, long At) _calm;

    public WorkItem Item => new("the guard of drains", RoundAsync) { Rest = s_period };

    private static string[] NamesIn(PodTemplate template, string key) =>
        (template.Annotation(key) ?? "").Split(' ', StringSplitOptions.RemoveEmptyEntries);

    private static string NameOf(KubeNode host) => host.StorageName ?? DriverNames.Allowed(host.Name);

    private static HashSet<string> VolumesOfDaemonSets(KubeState state) =>
    [
        .. from pod in state.Pods.Values
           where pod.Metadata.OwnerReferences?.Any(owner => owner.Kind == "DaemonSet") == true
           from claim in pod.Claims()
           select state.VolumeOf(claim.Key)?.Handle ?? "",
    ];

    private async Task RoundAsync(CancellationToken ended)
    {
        KubeState state = context.State;
        if (ReferenceEquals(_calm.Nodes, state.Nodes) && context.Time.GetElapsedTime(_calm.At) < s_calmPeriod)
        {
            return;
        }

        string key = KubeObject.KeyOf(_api.Namespace, $"{release}-drain-guard");
        NodeSelection? daemons = await NodeSelection.ReadAsync(_api, $"{release}-daemon", ended);
        if (await _api.GetAsync(KubeKind.PodTemplates, key, ended) is not { IsDeleted: false } template ||
            (daemons ?? await NodeSelection.ReadAsync(_api, $"{release}-node", ended)) is not { } selection)
        {
            return;
        }

        DrainGuards guards = await DrainGuards.ReadAsync(_api, template, ended);
        ClusterView cluster = await context.Daemon.CallAsync(ClusterApi.Status, ended);
        if (cluster.Cluster is null)
        {
            // The daemon is starting, and lists no nodes yet.
            return;
        }

        bool isEnabled = template.Annotation(DriverNames.GuardEnabled) != "false";
        Member[] members = MembersOf(cluster, state, template, guards, daemons);
        bool needsSnapshots = cluster.Leader is not null &&
            members.Any(one => one.IsGoing || DrainPlan.MayBeSpare(one, cluster)) &&
            cluster.Volumes.Any(volume => volume.Snapshots is not null);
        IReadOnlyList<SnapshotView> snapshots = needsSnapshots
            ? (await context.Daemon.CallAsync(SnapshotApi.Snapshots, ended)).Snapshots : [];
        List<MemberStep> steps =
            new DrainPlan(cluster, members, VolumesOfDaemonSets(state), snapshots, context.Time.GetUtcNow())
                .Steps()
                .FindAll(step => isEnabled || step.Member is { IsLeaving: true } or { IsCordoned: false });
        template = await RecordAsync(template, Hosted,
            members.Where(one => one.IsDeleted || (daemons is not null && one.Host is not null)), ended);
        template = await RecordAsync(template, Cordoned, members.Where(one => one.HasOurCordon)
            .Concat(from step in steps where step.Action == MemberAction.Cordon select step.Member), ended);

        // Those that are held come first.
        foreach (MemberStep step in steps.OrderBy(one => one.MayGo))
        {
            await CarryOutAsync(step, isEnabled ? guards : null, template, ended);
        }

        HashSet<string> needed =
            [.. from step in steps where isEnabled && step.IsNeeded select step.Member.Host?.Name ?? ""];

        // Without a leader, this daemon may not know of a new member, so no Node loses its annotations.
        await _autoscalers.GuardAsync(
            state.Nodes.Values.Where(host => cluster.Leader is not null || needed.Contains(host.Name)),
            needed, ended);
        if (cluster.Leader is not null)
        {
            await guards.KeepOnlyAsync(
                members.Where(one => isEnabled && one.NeedsGuard).Select(one => one.Host).OfType<KubeNode>(),
                ended);
            await DeselectAsync(state, cluster, selection, hasDaemons: daemons is not null, ended);
        }

        bool isCalm = members.All(one => one is { IsCordoned: false, IsDeleted: false, HasOurCordon: false });
        _calm = (isCalm ? state.Nodes : null, context.Time.GetTimestamp());
    }

    // A daemon that its host runs does not depend on its Node, so it never leaves by itself.
    private Member[] MembersOf(
        ClusterView cluster, KubeState state, PodTemplate template, DrainGuards guards,
        NodeSelection? daemons)
    {
        // A Node that is deleted by mistake keeps its place for as long as its daemon answers.
        HashSet<string> gone = _silence.LongSilentOf(cluster.Nodes);
        long now = context.Time.GetTimestamp();
        ILookup<string, KubeNode> hosts = state.Nodes.Values.ToLookup(NameOf, StringComparer.Ordinal);
        (string[] hosted, string[] cordoned) = (NamesIn(template, Hosted), NamesIn(template, Cordoned));
        return [.. cluster.Nodes.Select(node =>
        {
            KubeNode? host = hosts[node.Name].FirstOrDefault();
            bool isDeleted = daemons is not null && host is null && hosted.Contains(node.Name);
            bool isRetired = daemons is not null && host is { IsCordoned: true } && (host.IsBeingRemoved ||
                host.Annotation(Leaving) == "true" || !host.HasLabels(daemons.NodeSelector));
            bool isGone = daemons is not null && gone.Contains(node.Name);
            return new Member(node, host)
            {
                Guard = host is null ? GuardState.None : guards.StateOn(host),
                SinceTurn = _turnAt.TryGetValue(node.Id, out long at)
                    ? context.Time.GetElapsedTime(at, now) : TimeSpan.MaxValue,
                IsDeleted = isDeleted,
                IsLeaving = isRetired || (isDeleted && isGone),
                HasNewHost = isGone && host is { StorageName: null, IsCordoned: false },
                HasOurCordon = node.Standing != NodeStanding.Active && cordoned.Contains(node.Name),
            };
        })];
    }

    private Task<PodTemplate> RecordAsync(
        PodTemplate template, string key, IEnumerable<Member> members, CancellationToken ended) =>
        _api.AnnotateAsync(
            KubeKind.PodTemplates, template, key, string.Join(' ', members.Select(one => one.Name)), ended);

    // A failure on one node must not leave the others unguarded.
    private async Task CarryOutAsync(
        MemberStep step, DrainGuards? guards, PodTemplate template, CancellationToken ended)
    {
        Member member = step.Member;
        KubeKind kind = member.Host is null ? KubeKind.PodTemplates : KubeKind.Nodes;
        KubeObject subject = member.Host ?? (KubeObject)template;
        try
        {
            if (guards is not null && member is { NeedsGuard: true, Host: { } host })
            {
                await GuardAsync(step, host, guards, ended);
            }

            await ActAsync(step, context.Daemon, ended);
            if (member.Host is not null)
            {
                _ = await _api.AnnotateAsync(KubeKind.Nodes, member.Host, DriverNames.MayReplace,
                    step.Action == MemberAction.AllowReplacement ? "true" : null, ended);
            }

            string what = member switch
            {
                { IsLeaving: true } => "removal",
                { HasNewHost: true } => "replacement",
                _ => "drain",
            };
            if (step.Obstacle is not null && step.Action != MemberAction.Cordon)
            {
                await context.Events.TellAsync(
                    kind, subject, "DrainWaits", $"the {what} of node {member.Name} waits: {step.Obstacle}",
                    ended, isWarning: step.LacksNode);
            }
        }
        catch (Exception failure) when (!ended.IsCancellationRequested && ExitCodes.Of(failure) is not null)
        {
            await context.Events.TellAsync(
                kind, subject, "DrainGuardFailed", $"node {member.Name}: {failure.Message}", ended);
        }
    }

    private async Task GuardAsync(MemberStep step, KubeNode host, DrainGuards guards, CancellationToken ended)
    {
        if (!step.MayGo)
        {
            await guards.HoldAsync(host, ended);
            return;
        }

        await guards.YieldAsync(host, ended);
        if (step.Member.Guard == GuardState.Holding)
        {
            _turnAt[step.Member.View.Id] = context.Time.GetTimestamp();
            await context.Events.TellAsync(
                KubeKind.Nodes, host, "DrainAllowed", "all volumes and the metadata can do without this node",
                ended, isWarning: false);
        }
    }

    private static Task ActAsync(MemberStep step, AdminClient daemon, CancellationToken ended)
    {
        string node = step.Member.Name;
        return step.Action switch
        {
            MemberAction.Cordon => daemon.CallAsync(NodeApi.CordonNode.For(node), ended),
            MemberAction.Uncordon => daemon.CallAsync(NodeApi.UncordonNode.For(node), ended),
            MemberAction.Detach => daemon.CallAsync(
                VolumeApi.DetachVolume.For(step.Attached!), new(IsForced: true) { Holder = node }, ended),
            MemberAction.Drain => daemon.CallAsync(NodeApi.DrainNode.For(node), new(), ended),
            MemberAction.Remove => daemon.CallAsync(NodeApi.RemoveNode.For(node), ended),
            MemberAction.MoveReplica => daemon.CallAsync(
                VolumeApi.ReplaceReplica.For(step.Replica.Volume, step.Replica.Id), new(), ended),
            _ => Task.CompletedTask,
        };
    }

    // Without these labels, Kubernetes stops the Node's daemon and plugin.
    private async Task DeselectAsync(
        KubeState state, ClusterView cluster, NodeSelection selection, bool hasDaemons,
        CancellationToken ended)
    {
        foreach (KubeNode host in state.Nodes.Values.Where(one => !one.HasLabels(selection.NodeSelector) &&
            (one.StorageName ?? one.Label(NodeSelection.Label)) is not null))
        {
            if (cluster.Nodes.Any(node => node.Name == NameOf(host) && (hasDaemons || node.Attachments > 0)))
            {
                await context.Events.TellAsync(KubeKind.Nodes, host, "StorageStays",
                    "the chart no longer selects this node, but its pods stay until the node is drained",
                    ended);
                continue;
            }

            var labels = new JsonObject
            {
                [NodeSelection.Label] = null, [DriverNames.NodeKey] = null,
                [DriverNames.AttachableKey] = null,
            };
            JsonObject patch = KubeClient.At(["metadata", "labels"], labels);
            _ = await _api.PatchAsync(KubeKind.Nodes, host, patch, ended);
        }
    }
}
