using System.Text.Json.Nodes;
using Ublk.Csi.Kubernetes;
using static Ublk.Csi.Kubernetes.KubeClient;

namespace Ublk.Csi.Membership;

/// <summary>
/// The guards and their disruption budgets, as read for one round. A drain skips the daemons, which belong to
/// a DaemonSet, so each Node gets an idle pod whose eviction it must wait for.
/// </summary>
internal sealed class DrainGuards(
    KubeClient api, PodTemplate template, List<Pod> pods, List<PlainObject> budgets)
{
    private const string HostLabel = $"{DriverNames.Driver}/guards";

    // A digest of the template, or the word below.
    private const string RevisionLabel = $"{DriverNames.Driver}/guard-revision";
    private const string Late = "late";

    private readonly string _revision = DriverNames.DigestOf(template.Template.GetRawText());

    public static async Task<DrainGuards> ReadAsync(
        KubeClient api, PodTemplate template, CancellationToken ended)
    {
        // In this order, a pod whose budget was seen cannot have been evicted since.
        (List<PlainObject> budgets, _) =
            await api.ListAsync(KubeKind.Budgets, api.Namespace, ended, HostLabel);
        (List<Pod> pods, _) = await api.ListAsync(KubeKind.Pods, api.Namespace, ended, HostLabel);
        return new DrainGuards(api, template, pods.FindAll(pod => !pod.IsDeleted), budgets);
    }

    public GuardState StateOn(KubeNode host)
    {
        Pod[] running = [.. On(host, pods).Where(IsRunning)];
        if (running.All(pod => pod.Label(RevisionLabel) == Late))
        {
            return running.Length == 0 ? GuardState.None : GuardState.Late;
        }

        return On(host, budgets).Any() ? GuardState.Holding : GuardState.Yielding;
    }

    public async Task HoldAsync(KubeNode host, CancellationToken ended)
    {
        if (!On(host, budgets).Any())
        {
            await CreateBudgetAsync(host, ended);
        }

        Pod[] live = [.. On(host, pods).Where(pod => !pod.HasEnded)];
        Pod? kept = live.Where(pod => host.IsCordoned || pod.Label(RevisionLabel) == _revision)
            .MaxBy(pod => (IsRunning(pod), pod.Label(RevisionLabel) != Late));
        if (kept is null && host.Status?.IsReady == true)
        {
            await CreatePodAsync(host, ended);
        }

        // An outdated guard stays until its successor runs.
        foreach (Pod pod in On(host, pods).Where(one => one != kept && (IsRunning(kept) || !IsRunning(one))))
        {
            await api.DeleteAsync(KubeKind.Pods, pod, ended);
        }
    }

    /// <summary>The pod is left to the drain, so a Node that is only cordoned can be held again.</summary>
    public Task YieldAsync(KubeNode host, CancellationToken ended) => DeleteAsync(
        On(host, budgets), On(host, pods).Where(pod => pod.Label(RevisionLabel) == Late), ended);

    public Task KeepOnlyAsync(IEnumerable<KubeNode> hosts, CancellationToken ended)
    {
        HashSet<string?> kept = [.. hosts.Select(host => DriverNames.Allowed(host.Name))];
        return DeleteAsync(
            budgets.Where(one => !kept.Contains(one.Label(HostLabel))),
            pods.Where(one => !kept.Contains(one.Label(HostLabel))), ended);
    }

    // Kubernetes evicts any other pod without a look at its budget.
    private static bool IsRunning(Pod? pod) => pod?.Status?.Phase == "Running";

    private static IEnumerable<T> On<T>(KubeNode host, List<T> all) where T : KubeObject
    {
        string name = DriverNames.Allowed(host.Name);
        return all.Where(one => one.Label(HostLabel) == name);
    }

    private async Task DeleteAsync(
        IEnumerable<PlainObject> oldBudgets, IEnumerable<Pod> oldPods, CancellationToken ended)
    {
        foreach (PlainObject budget in oldBudgets)
        {
            await api.DeleteAsync(KubeKind.Budgets, budget, ended);
        }

        foreach (Pod pod in oldPods)
        {
            await api.DeleteAsync(KubeKind.Pods, pod, ended);
        }
    }

    private Task CreateBudgetAsync(KubeNode host, CancellationToken ended)
    {
        string name = DriverNames.Allowed(host.Name);
        return api.CreateAsync(KubeKind.Budgets, api.Namespace, new JsonObject
        {
            ["metadata"] = new JsonObject
            {
                ["name"] = $"{template.Name}-{name}", ["labels"] = At([HostLabel], name),
                ["ownerReferences"] = Owners(),
            },
            ["spec"] = new JsonObject
            {
                ["minAvailable"] = 1, ["selector"] = At(["matchLabels", HostLabel], name),
            },
        }, ended);
    }

    private Task CreatePodAsync(KubeNode host, CancellationToken ended)
    {
        JsonObject pod = JsonObject.Create(template.Template)!;
        JsonNode metadata = pod["metadata"]!;
        metadata["generateName"] = $"{template.Name}-";
        metadata["ownerReferences"] = Owners();
        metadata["labels"]![HostLabel] = DriverNames.Allowed(host.Name);
        metadata["labels"]![RevisionLabel] = host.IsCordoned ? Late : _revision;
        pod["spec"]!["nodeName"] = host.Name;
        return api.CreateAsync(KubeKind.Pods, api.Namespace, pod, ended);
    }

    // So they go with the chart, and 'kubectl drain' needs no --force.
    private JsonArray Owners()
    {
        JsonObject owner = KubeKind.PodTemplates.ReferenceTo(template);
        _ = owner.Remove("namespace");
        owner["controller"] = true;
        return new JsonArray(owner);
    }
}
