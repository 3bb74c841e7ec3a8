using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Controllers;

/// <summary>
/// Replaces the pods of the daemons after an upgrade of the chart, one at a time, when that is safe.
/// </summary>
/// <param name="release">The name of the Helm release.</param>
internal sealed class UpgradeController(ControllerContext context, string release)
{
    // The chart puts a digest of the daemons' pod on their DaemonSet, and on the pods of daemons and node
    // plugins.
    private const string Revision = $"{DriverNames.Driver}/daemon-revision";

    private const string Component = "app.kubernetes.io/component";

    public WorkItem Item => new("the upgrade of the daemons", StepAsync) { Rest = TimeSpan.FromSeconds(5) };

    private static bool Is(Pod pod, string component) => pod.Label(Component) == component;

    private async Task StepAsync(CancellationToken ended)
    {
        KubeClient api = context.Api;
        string key = KubeObject.KeyOf(api.Namespace, $"{release}-daemon");
        if (await api.GetAsync(KubeKind.DaemonSets, key, ended) is not { } set)
        {
            return;
        }

        (List<Pod> pods, _) =
            await api.ListAsync(KubeKind.Pods, api.Namespace, ended, $"app.kubernetes.io/instance={release}");
        bool IsNew(Pod pod) => pod.Annotation(Revision) == set.Annotation(Revision);
        List<Pod> daemons = pods.FindAll(pod => Is(pod, "daemon"));
        if (daemons.TrueForAll(IsNew) || daemons.Exists(pod => pod.IsDeleted))
        {
            return;
        }

        // The node plugin has the same image, so a node on which the new one runs has pulled it.
        List<RestartView> restarts =
            [.. (await context.Daemon.CallAsync(NodeApi.PlanUpgrade, ended)).Restarts];
        (Pod Pod, RestartView? Restart)[] due =
        [
            .. from pod in daemons
               from plugin in pods.Where(one => one.Spec.NodeName == pod.Spec.NodeName)
               where !IsNew(pod) && Is(plugin, "node") && IsNew(plugin) && plugin.Status?.IsReady == true
               let place = restarts.FindIndex(one => one.Node == DriverNames.Allowed(pod.Spec.NodeName!))
               orderby place
               select (pod, restarts.ElementAtOrDefault(place)),
        ];

        // A daemon that does not run can lose nothing, and the new revision may mend it.
        Pod? next =
            Array.Find(due, one => one.Restart?.Version is null && one.Pod.Status?.IsReady != true).Pod ??
            Array.Find(due, one => one.Restart?.IsSafe == true).Pod;
        string text;
        if (next is not null)
        {
            await api.DeleteAsync(KubeKind.Pods, next, ended);
            text = $"the daemon on node {next.Spec.NodeName} is restarted";
        }
        else if (due is [{ Restart.Obstacles: [var first, ..] }, ..])
        {
            text = $"{first.Text}; see '{first.Command}'";
        }
        else
        {
            text = "a daemon is restarted when the new node plugin runs beside it, " +
                "and so has pulled the image";
        }

        string reason = next is null ? "UpgradeWaits" : "Upgrading";
        await context.Events.TellAsync(KubeKind.DaemonSets, set, reason, text, ended, isWarning: false);
    }
}
