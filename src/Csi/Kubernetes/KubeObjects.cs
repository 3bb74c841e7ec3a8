using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace Ublk.Csi.Kubernetes;

// Only the members that the driver reads. It writes by patches, so it never drops the others.

/// <summary>An object of the Kubernetes API.</summary>
internal abstract record KubeObject(ObjectMeta Metadata)
{
    [JsonIgnore]
    public string Name => Metadata.Name;

    /// <summary>NAMESPACE/NAME, or the name alone.</summary>
    [JsonIgnore]
    public string Key => KeyOf(Metadata.Namespace, Name);

    [JsonIgnore]
    public bool IsDeleted => Metadata.DeletionTimestamp is not null;

    public static string KeyOf(string? space, string name) => space is null ? name : $"{space}/{name}";

    public string? Annotation(string key) => Metadata.Annotations?.GetValueOrDefault(key);

    public string? Label(string key) => Metadata.Labels?.GetValueOrDefault(key);

    public bool HasFinalizer(string name) => Metadata.Finalizers?.Contains(name) == true;
}

internal sealed record ObjectMeta(
    string Name, string? Namespace = null, string? Uid = null, string? ResourceVersion = null,
    DateTimeOffset? CreationTimestamp = null, DateTimeOffset? DeletionTimestamp = null,
    Dictionary<string, string>? Labels = null, Dictionary<string, string>? Annotations = null,
    string[]? Finalizers = null, Reference[]? OwnerReferences = null);

internal sealed record Reference(
    string? Name = null, string? Namespace = null, string? Uid = null, string? Kind = null,
    string? ApiGroup = null);

internal sealed record Condition(string Type, string Status);

/// <summary>An amount of storage among a claim's or a volume's resources.</summary>
internal sealed record Resources(string? Storage = null);

/// <summary>An object of which only the metadata matter.</summary>
internal sealed record PlainObject(ObjectMeta Metadata) : KubeObject(Metadata);

internal sealed record Claim(ObjectMeta Metadata, ClaimSpec Spec, ClaimStatus? Status) : KubeObject(Metadata);

internal sealed record ClaimSpec(
    string[] AccessModes, ClaimResources Resources, string? StorageClassName, string? VolumeName,
    string? VolumeMode, Reference? DataSourceRef, JsonElement? Selector, string? VolumeAttributesClassName);

internal sealed record ClaimResources(Resources? Requests, Resources? Limits);

internal sealed record ClaimStatus(
    string? Phase, Resources? Capacity, Resources? AllocatedResources, Resources? AllocatedResourceStatuses);

internal sealed record PersistentVolume(ObjectMeta Metadata, VolumeSpec Spec, PhaseStatus? Status)
    : KubeObject(Metadata)
{
    /// <summary>The name of its volume; null if it is another driver's.</summary>
    [JsonIgnore]
    public string? Handle => Spec.Csi is { Driver: DriverNames.Driver } csi ? csi.VolumeHandle : null;
}

internal sealed record VolumeSpec(
    Resources Capacity, CsiSource? Csi, Reference? ClaimRef, string? PersistentVolumeReclaimPolicy,
    string? VolumeMode = null);

internal sealed record CsiSource(string Driver, string VolumeHandle, string? FsType = null);

internal sealed record PhaseStatus(string? Phase, Condition[]? Conditions)
{
    [JsonIgnore]
    public bool IsReady => Conditions?.Contains(new Condition("Ready", "True")) == true;
}

internal sealed record StorageClass(
    ObjectMeta Metadata, string Provisioner, Dictionary<string, string>? Parameters, string? ReclaimPolicy,
    string[]? MountOptions, string? VolumeBindingMode, TopologyTerm[]? AllowedTopologies = null)
    : KubeObject(Metadata);

internal sealed record TopologyTerm(TopologyLabel[] MatchLabelExpressions)
{
    public bool Matches(KubeNode node) => MatchLabelExpressions.All(
        label => node.Label(label.Key) is { } value && label.Values.Contains(value));
}

internal sealed record TopologyLabel(string Key, string[] Values);

internal sealed record SnapshotClass(ObjectMeta Metadata, Dictionary<string, string>? Parameters)
    : KubeObject(Metadata);

internal sealed record KubeNode(ObjectMeta Metadata, NodeSpec? Spec, PhaseStatus? Status)
    : KubeObject(Metadata)
{
    /// <summary>Its name in the storage cluster; null until the driver has registered there.</summary>
    [JsonIgnore]
    public string? StorageName => Label(DriverNames.NodeKey);

    /// <summary>Whether it is being deleted, or an autoscaler has chosen it for that.</summary>
    [JsonIgnore]
    public bool IsBeingRemoved =>
        IsDeleted || HasTaint("karpenter.sh/disrupted") || HasTaint("ToBeDeletedByClusterAutoscaler");

    /// <summary>Whether a drain may be under way.</summary>
    [JsonIgnore]
    public bool IsCordoned => Spec?.Unschedulable == true || IsBeingRemoved;

    public bool HasLabels(Dictionary<string, string> wanted) =>
        wanted.All(one => Label(one.Key) == one.Value);

    public bool HasTaint(string key) => Spec?.Taints?.Any(taint => taint.Key == key) == true;
}

internal sealed record NodeSpec(Taint[]? Taints, bool? Unschedulable = null);

/// <summary>Karpenter's record of the machine behind a Node.</summary>
internal sealed record NodeClaim(ObjectMeta Metadata, NodeClaimSpec? Spec) : KubeObject(Metadata);

/// <param name="ExpireAfter">A duration such as 720h, or Never.</param>
/// <param name="TerminationGracePeriod">How long a drain may take before budgets count no more.</param>
internal sealed record NodeClaimSpec(string? ExpireAfter = null, string? TerminationGracePeriod = null);

internal sealed record Taint(string Key, string Effect, string? Value = null, string? TimeAdded = null);

internal sealed record Pod(ObjectMeta Metadata, PodSpec Spec, PhaseStatus? Status) : KubeObject(Metadata)
{
    [JsonIgnore]
    public bool HasEnded => Status?.Phase is "Succeeded" or "Failed";

    /// <summary>The keys of its claims.</summary>
    public IEnumerable<(string Key, bool IsReadOnly)> Claims() =>
        from volume in Spec.Volumes ?? []
        let name = volume.Ephemeral is null
            ? volume.PersistentVolumeClaim?.ClaimName : $"{Name}-{volume.Name}"
        where name is not null
        select (KeyOf(Metadata.Namespace, name), volume.PersistentVolumeClaim?.ReadOnly == true);
}

internal sealed record PodTemplate(ObjectMeta Metadata, JsonElement Template) : KubeObject(Metadata);

internal sealed record PodSpec(string? NodeName, PodVolume[]? Volumes);

internal sealed record PodVolume(
    string Name, VolumeSource? PersistentVolumeClaim = null, VolumeSource? Ephemeral = null,
    VolumeSource? Csi = null, VolumeSource? Nfs = null, VolumeSource? Iscsi = null, VolumeSource? Fc = null);

internal sealed record VolumeSource(string? ClaimName = null, bool? ReadOnly = null);

internal sealed record VolumeSnapshot(ObjectMeta Metadata, SnapshotStatus? Status) : KubeObject(Metadata);

internal sealed record SnapshotContent(ObjectMeta Metadata, ContentSpec Spec, SnapshotStatus? Status)
    : KubeObject(Metadata)
{
    /// <summary>The ID of its snapshot; null until that is taken.</summary>
    [JsonIgnore]
    public string? Handle => Status?.SnapshotHandle ?? Spec.Source.SnapshotHandle;
}

internal sealed record ContentSpec(
    string Driver, string DeletionPolicy, ContentSource Source, Reference VolumeSnapshotRef,
    string? SourceVolumeMode, string? VolumeSnapshotClassName);

internal sealed record ContentSource(string? VolumeHandle, string? SnapshotHandle);

internal sealed record SnapshotStatus(
    bool? ReadyToUse, string? BoundVolumeSnapshotContentName, string? SnapshotHandle);

internal sealed record Lease(ObjectMeta Metadata, LeaseSpec? Spec) : KubeObject(Metadata);

internal sealed record LeaseSpec(string? HolderIdentity);

internal sealed record Secret(ObjectMeta Metadata, Dictionary<string, byte[]>? Data) : KubeObject(Metadata)
{
    public string? Text(string key) =>
        Data?.GetValueOrDefault(key) is { } bytes ? Encoding.UTF8.GetString(bytes) : null;
}
