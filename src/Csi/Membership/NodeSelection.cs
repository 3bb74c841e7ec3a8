using System.Text.Json;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Membership;

internal sealed record Toleration(string? Key, string? Operator, string? Value, string? Effect)
{
    public bool Covers(Taint taint) => (Key is null or "" || Key == taint.Key) &&
        (Effect is null or "" || Effect == taint.Effect) &&
        (Operator == "Exists" || (Value ?? "") == (taint.Value ?? ""));
}

/// <summary>
/// The Nodes that the chart's values select. The DaemonSets follow a label instead, because Kubernetes would
/// stop a daemon as soon as its Node no longer matched.
/// </summary>
internal sealed record NodeSelection(Dictionary<string, string> NodeSelector, Toleration[] Tolerations)
{
    public const string Label = $"{DriverNames.Driver}/selected";

    private const string Annotation = $"{DriverNames.Driver}/placement";

    /// <summary>Null if there is no such DaemonSet, or it lacks the annotation.</summary>
    public static async Task<NodeSelection?> ReadAsync(KubeClient api, string set, CancellationToken ended) =>
        (await api.GetAsync(KubeKind.DaemonSets, KubeObject.KeyOf(api.Namespace, set), ended))
            ?.Annotation(Annotation) is { } json
            ? JsonSerializer.Deserialize(json, KubeJson.Default.NodeSelection) : null;

    // Kubernetes' own taints tell of passing conditions.
    public bool Admits(KubeNode node) => node.HasLabels(NodeSelector) && (node.Spec?.Taints ?? []).All(
        taint => taint.Effect == "PreferNoSchedule" ||
            taint.Key.StartsWith("node.kubernetes.io/", StringComparison.Ordinal) ||
            Tolerations.Any(one => one.Covers(taint)));
}
