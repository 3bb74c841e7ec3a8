using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Ublk.Csi.Kubernetes;

/// <summary>A kind of object, and where the API serves it.</summary>
internal abstract record KubeKind(string ApiVersion, string Kind, string Plural)
{
    private const string Storage = "storage.k8s.io/v1", Snapshots = $"{SnapshotGroup}/v1";

    public const string SnapshotGroup = "snapshot.storage.k8s.io";

    public static KubeKind<Claim> Claims { get; } =
        new("v1", "PersistentVolumeClaim", "persistentvolumeclaims", KubeJson.Default.Claim);

    public static KubeKind<PersistentVolume> Volumes { get; } =
        new("v1", "PersistentVolume", "persistentvolumes", KubeJson.Default.PersistentVolume);

    public static KubeKind<KubeNode> Nodes { get; } = new("v1", "Node", "nodes", KubeJson.Default.KubeNode);

    public static KubeKind<Pod> Pods { get; } = new("v1", "Pod", "pods", KubeJson.Default.Pod);

    public static KubeKind<Secret> Secrets { get; } = new("v1", "Secret", "secrets", KubeJson.Default.Secret);

    public static KubeKind<PlainObject> Events { get; } =
        new("v1", "Event", "events", KubeJson.Default.PlainObject);

    public static KubeKind<PlainObject> DaemonSets { get; } =
        new("apps/v1", "DaemonSet", "daemonsets", KubeJson.Default.PlainObject);

    public static KubeKind<PlainObject> Deployments { get; } =
        new("apps/v1", "Deployment", "deployments", KubeJson.Default.PlainObject);

    public static KubeKind<PodTemplate> PodTemplates { get; } =
        new("v1", "PodTemplate", "podtemplates", KubeJson.Default.PodTemplate);

    public static KubeKind<PlainObject> Budgets { get; } =
        new("policy/v1", "PodDisruptionBudget", "poddisruptionbudgets", KubeJson.Default.PlainObject);

    public static KubeKind<NodeClaim> NodeClaims { get; } =
        new("karpenter.sh/v1", "NodeClaim", "nodeclaims", KubeJson.Default.NodeClaim);

    public static KubeKind<Lease> Leases { get; } =
        new("coordination.k8s.io/v1", "Lease", "leases", KubeJson.Default.Lease);

    public static KubeKind<StorageClass> Classes { get; } =
        new(Storage, "StorageClass", "storageclasses", KubeJson.Default.StorageClass);

    public static KubeKind<PlainObject> Capacities { get; } =
        new(Storage, "CSIStorageCapacity", "csistoragecapacities", KubeJson.Default.PlainObject);

    public static KubeKind<VolumeSnapshot> VolumeSnapshots { get; } =
        new(Snapshots, "VolumeSnapshot", "volumesnapshots", KubeJson.Default.VolumeSnapshot);

    public static KubeKind<SnapshotClass> SnapshotClasses { get; } =
        new(Snapshots, "VolumeSnapshotClass", "volumesnapshotclasses", KubeJson.Default.SnapshotClass);

    public static KubeKind<SnapshotContent> Contents { get; } =
        new(Snapshots, "VolumeSnapshotContent", "volumesnapshotcontents", KubeJson.Default.SnapshotContent);

    /// <summary>The path of those in a namespace; or of all.</summary>
    public string PathIn(string? space) => $"{(ApiVersion == "v1" ? "/api" : "/apis")}/{ApiVersion}/" +
        (space is null ? Plural : $"namespaces/{space}/{Plural}");

    /// <param name="key">See <see cref="KubeObject.Key"/>.</param>
    public string PathOf(string key) => key.Split('/') is [var space, var name]
        ? $"{PathIn(space)}/{name}" : $"{PathIn(null)}/{key}";

    /// <summary>Names an object in an event, or as the owner or claimant of another.</summary>
    public JsonObject ReferenceTo(KubeObject target)
    {
        var reference = new JsonObject
        {
            ["apiVersion"] = ApiVersion, ["kind"] = Kind, ["name"] = target.Name,
            ["uid"] = target.Metadata.Uid,
        };
        if (target.Metadata.Namespace is { } space)
        {
            reference["namespace"] = space;
        }

        return reference;
    }
}

internal sealed record KubeKind<T>(string ApiVersion, string Kind, string Plural, JsonTypeInfo<T> Type)
    : KubeKind(ApiVersion, Kind, Plural) where T : KubeObject;

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    GenerationMode = JsonSourceGenerationMode.Metadata)]
[JsonSerializable(typeof(Claim))]
[JsonSerializable(typeof(KubeNode))]
[JsonSerializable(typeof(Lease))]
[JsonSerializable(typeof(NodeClaim))]
[JsonSerializable(typeof(Daemons.NodeGroup[]))]
[JsonSerializable(typeof(Membership.NodeSelection))]
[JsonSerializable(typeof(PersistentVolume))]
[JsonSerializable(typeof(PlainObject))]
[JsonSerializable(typeof(Pod))]
[JsonSerializable(typeof(PodTemplate))]
[JsonSerializable(typeof(Secret))]
[JsonSerializable(typeof(SnapshotClass))]
[JsonSerializable(typeof(SnapshotContent))]
[JsonSerializable(typeof(StorageClass))]
[JsonSerializable(typeof(VolumeSnapshot))]
internal sealed partial class KubeJson : JsonSerializerContext;
