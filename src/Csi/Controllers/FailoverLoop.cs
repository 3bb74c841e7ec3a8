using System.Net;
using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Controllers;

/// <summary>
/// Carries out the <see cref="FailoverPlan"/>. Every controller runs it, so none waits for an election.
/// </summary>
internal sealed class FailoverLoop(ControllerContext context)
{
    // A node's return changes no metadata, so it is looked for; soon, if something waits for it.
    private static readonly TimeSpan s_alertPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_restPause = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_gather = TimeSpan.FromMilliseconds(50);

    private readonly KubeClient _api = context.Api;
    private readonly SilenceWatch _silence = new(context.Time);

    /// <summary>
    /// Cancelled while another controller has the Lease. Only its holder changes pins and labels, because
    /// two with different knowledge would undo each other's work.
    /// </summary>
    public CancellationToken Leading { get; set; } = new(canceled: true);

    public async Task RunAsync(CancellationToken ending)
    {
        var failures = new FailureLog(context.Log, "the failover of pods");
        for (; ; await Task.Delay(s_gather, context.Time, ending))
        {
            try
            {
                ClusterView cluster = await context.Daemon.CallAsync(ClusterApi.Status, ending);

                // Without a leader, this node may be the one that is cut off.
                HashSet<string> dead = _silence.LongSilentOf(cluster.Leader is null ? [] : cluster.Nodes);
                var plan = new FailoverPlan(context.State, cluster, dead);
                await CarryOutAsync(plan, ending);
                await WaitAsync(
                    cluster, dead,
                    isAlert: !plan.IsEmpty || cluster.Leader is null || _silence.IsAnySilent ||
                        context.State.Nodes.Values.Any(node => node.HasTaint(FailoverPlan.Taint)),
                    ending);
                failures.Clear();
            }
            catch (KubeException raced) when (raced.Status == HttpStatusCode.Conflict)
            {
                // Another controller has done the same, or the node has changed.
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                failures.Tell(failure.Message);
                await Task.Delay(s_alertPause, context.Time, ending);
            }
        }
    }

    // The status asks every node, so a change in Kubernetes is first tried against the last one.
    private async Task WaitAsync(
        ClusterView cluster, HashSet<string> dead, bool isAlert, CancellationToken ending)
    {
        using var over = CancellationTokenSource.CreateLinkedTokenSource(ending);
        Task<Task> due = Task.WhenAny(
            RevisedAsync(cluster.Revision, over.Token),
            Task.Delay(isAlert ? s_alertPause : s_restPause, context.Time, over.Token));
        Task changed = context.Changed;
        while (!due.IsCompleted && (isAlert || new FailoverPlan(context.State, cluster, dead).IsEmpty))
        {
            _ = await Task.WhenAny(due, changed);
            await Task.WhenAny(due, Task.Delay(s_gather, context.Time, over.Token));
            changed = context.Changed;
        }

        if (due.IsCompleted)
        {
            Task first = await due;
            await first;
        }

        await over.CancelAsync();
    }

    private async Task RevisedAsync(ulong revision, CancellationToken ended)
    {
        while ((await context.Daemon.CallAsync(ClusterApi.Watch.Since(revision), ended)).Revision == revision)
        {
            // The daemon answers after some seconds even without a change.
        }
    }

    private async Task CarryOutAsync(FailoverPlan plan, CancellationToken ended)
    {
        foreach (KubeNode node in plan.ToTaint)
        {
            await SetTaintAsync(node, isSet: true, ended);
        }

        bool isLeader = !Leading.IsCancellationRequested;
        await Task.WhenAll(
        [
            .. plan.Evictions.Select(one => EvictAsync(one, ended)),
            .. plan.Detachments.Select(one => DetachAsync(one, ended)),
            .. plan.ToUntaint.Select(node => SetTaintAsync(node, isSet: false, ended)),
            .. plan.Pins.Where(_ => isLeader).Select(pin => PinAsync(pin, ended)),
            .. plan.Relabellings.Where(_ => isLeader).Select(one => RelabelAsync(one, ended)),
        ]);
    }

    // The label is set first and removed last, so an interrupted change never looks like an operator's.
    private async Task PinAsync(Pin pin, CancellationToken ended)
    {
        string name = pin.Volume;
        if (pin.IsSet)
        {
            _ = await context.Daemon.LabelAsync(name, DriverNames.PinnedLabel, "true", expected: null, ended);
        }

        var settings = new VolumeSettings
        {
            Failover = pin.IsSet ? FailoverPolicy.Manual : FailoverPolicy.Release,
        };
        _ = await context.Daemon.CallAsync(VolumeApi.SetVolume.For(name), settings, ended);
        if (!pin.IsSet)
        {
            _ = await context.Daemon.LabelAsync(name, DriverNames.PinnedLabel, "", expected: null, ended);
        }

        context.Log.Said(pin.IsSet ? $"volume {name} does not fail over, because its pod would not follow"
            : $"volume {name} may fail over again");
    }

    private async Task RelabelAsync(Relabelling change, CancellationToken ended)
    {
        bool isFit = change.Obstacle is null;
        _ = await _api.PatchAsync(
            KubeKind.Nodes, change.Host,
            KubeClient.At(["metadata", "labels", DriverNames.AttachableKey], isFit ? "true" : null), ended);
        (string reason, string text) = isFit ? ("NodeAttachable", "it gets pods with volumes again")
            : ("NodeNotAttachable", $"it gets no pods with volumes, because {change.Obstacle}");
        await context.Events.TellAsync(KubeKind.Nodes, change.Host, reason, text, ended, isWarning: false);
    }

    private async Task SetTaintAsync(KubeNode node, bool isSet, CancellationToken ended)
    {
        IEnumerable<Taint> others = (node.Spec?.Taints ?? []).Where(taint => taint.Key != FailoverPlan.Taint);
        var spec = new NodeSpec(
            [.. isSet ? others.Append(new Taint(FailoverPlan.Taint, "NoSchedule")) : others]);
        _ = await _api.PatchAsync(
            KubeKind.Nodes, node,
            new() { ["spec"] = JsonSerializer.SerializeToNode(spec, KubeJson.Default.NodeSpec) }, ended);
        (string reason, string text) = isSet ? ("NodeFenced", "is silent, so it gets no new pods")
            : ("NodeUnfenced", "answers again");
        await context.Events.TellAsync(KubeKind.Nodes, node, reason, $"its daemon {text}", ended, isSet);
    }

    private async Task EvictAsync(Eviction eviction, CancellationToken ended)
    {
        if (eviction.Obstacle is null)
        {
            await _api.DeleteAsync(KubeKind.Pods, eviction.Pod, ended, eviction.IsForced);
        }

        string text = eviction.Obstacle is null ? $"{eviction.Cause}; pod {eviction.Pod.Name} is replaced"
            : $"{eviction.Cause}; pod {eviction.Pod.Name} is not replaced, because {eviction.Obstacle}";
        await context.Events.TellAsync(
            KubeKind.Pods, eviction.Pod, "VolumeLost", text, ended, isShared: true);
        foreach (Claim claim in eviction.Pod.Claims()
            .Select(one => context.State.Claims.GetValueOrDefault(one.Key)).OfType<Claim>())
        {
            await context.Events.TellAsync(KubeKind.Claims, claim, "VolumeLost", text, ended, isShared: true);
        }
    }

    private async Task DetachAsync(Detachment detachment, CancellationToken ended)
    {
        // The copy of Kubernetes may be old: this also fails while the API server does not answer.
        KubeNode? host =
            (await _api.ListAsync(KubeKind.Nodes, null, ended, $"{DriverNames.NodeKey}={detachment.Node}"))
            .Items.FirstOrDefault();
        if (host?.Metadata.ResourceVersion != detachment.Host?.Metadata.ResourceVersion)
        {
            return;
        }

        try
        {
            _ = await (detachment.IsShared
                ? context.Daemon.CallAsync(
                    VolumeApi.UnshareVolume.For(detachment.Volume),
                    new(detachment.Node, IsForced: true), ended)
                : context.Daemon.CallAsync(
                    VolumeApi.DetachVolume.For(detachment.Volume),
                    new(detachment.IsForced) { Holder = detachment.Node }, ended));
            context.Log.Said(
                $"volume {detachment.Volume} is detached from node {detachment.Node}, where no pod uses it");
        }
        catch (CommandException busy) when (busy.Code == ExitCode.Busy)
        {
            // The kubelet is still unmounting it, or it has moved on.
        }
    }
}
