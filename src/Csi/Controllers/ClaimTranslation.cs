using System.Text.Json.Nodes;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Protocol;
using Ublk.Csi.Provisioning;
using Mode = Ublk.Csi.Protocol.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Ublk.Csi.Controllers;

/// <summary>
/// Turns a claim and its class into the request of the CSI, and the result into a PersistentVolume.
/// </summary>
internal sealed class ClaimTranslation(Claim claim, StorageClass kind)
{
    // The standard provisioner uses these names too, so that either can continue the other's work.
    public const string ProvisionedBy = "pv.kubernetes.io/provisioned-by";
    public const string VolumeFinalizer = "external-provisioner.volume.kubernetes.io/finalizer";

    private const string Prefix = VolumeClass.CallerPrefix;

    private const string FsType = $"{Prefix}fstype";
    private const string SecretName = $"{Prefix}node-stage-secret-name";
    private const string SecretSpace = $"{Prefix}node-stage-secret-namespace";

    private string? Filesystem =>
        claim.Spec.VolumeMode == "Block" ? null : Parameter(FsType) ?? VolumeUse.Ext4;

    /// <summary>Whether the class has probably forgotten its encryption.</summary>
    public bool HasUnusedSecret =>
        Parameter(SecretName) is not null && Parameter(VolumeClass.Encryption) is null;

    public static string VolumeNameOf(Claim claim) => $"pvc-{claim.Metadata.Uid}";

    /// <summary>As in Kubernetes, the old annotation counts before the field.</summary>
    public static string ClassOf(Claim claim) =>
        claim.Annotation("volume.beta.kubernetes.io/storage-class") ?? claim.Spec.StorageClassName ?? "";

    /// <summary>The node that should get a replica, by its name in the cluster; null for any.</summary>
    public string? PreferredAmong(IReadOnlyDictionary<string, KubeNode> nodes)
    {
        if (claim.Annotation("volume.kubernetes.io/selected-node") is { } selected)
        {
            return nodes.GetValueOrDefault(selected)?.StorageName;
        }

        if (kind.AllowedTopologies is not [_, ..] terms)
        {
            return null;
        }

        // The digest spreads the claims over these nodes.
        return nodes.Values.Where(node => terms.Any(term => term.Matches(node)))
            .Select(node => node.StorageName).OfType<string>()
            .MinBy(name => DriverNames.DigestOf(claim.Metadata.Uid + name), StringComparer.Ordinal) ??
            throw CsiErrors.Invalid($"no node of the driver is in the allowedTopologies of {kind.Name}");
    }

    /// <param name="node">
    /// The node of its first pod, by its name in the cluster; null if that is unknown.
    /// </param>
    public CreateVolumeRequest ToRequest(string? node, VolumeContentSource? source)
    {
        Dictionary<string, string> parameters = kind.Parameters ?? [];
        string? problem = ProblemOf(parameters);
        _ = SecretReference();
        return problem is not null ? throw CsiErrors.Invalid(problem) : new CreateVolumeRequest
        {
            Name = VolumeNameOf(claim), VolumeContentSource = source,
            Parameters =
            {
                parameters, { VolumeClass.ClaimName, claim.Name },
                { VolumeClass.ClaimNamespace, claim.Metadata.Namespace },
            },
            CapacityRange = new()
            {
                RequiredBytes = Quantity.Bytes(claim.Spec.Resources.Requests),
                LimitBytes = Quantity.Bytes(claim.Spec.Resources.Limits),
            },
            VolumeCapabilities = { claim.Spec.AccessModes.Select(CapabilityOf) },
            AccessibilityRequirements = node is null ? null
                : new() { Preferred = { new Topology { Segments = { [DriverNames.NodeKey] = node } } } },
        };
    }

    private string? ProblemOf(Dictionary<string, string> parameters)
    {
        if (claim.Spec.Selector is not null)
        {
            return "a claim with a selector gets no new volume";
        }

        if (claim.Spec.VolumeAttributesClassName is not (null or ""))
        {
            return "the driver has no VolumeAttributesClass; see 'qublk volume set --help'";
        }

        if (parameters.Keys.Where(VolumeClass.IsForCaller)
            .FirstOrDefault(key => key is not (FsType or SecretName or SecretSpace)) is { } unknown)
        {
            return $"the class has the unknown parameter {unknown}";
        }

        return null;
    }

    public JsonObject ToPersistentVolume(Volume volume) => new()
    {
        ["metadata"] = new JsonObject
        {
            ["name"] = VolumeNameOf(claim), ["finalizers"] = KubeClient.Array([VolumeFinalizer]),
            ["annotations"] = new JsonObject { [ProvisionedBy] = DriverNames.Driver },
        },
        ["spec"] = new JsonObject
        {
            ["claimRef"] = KubeKind.Claims.ReferenceTo(claim), ["storageClassName"] = kind.Name,
            ["capacity"] = new JsonObject { ["storage"] = Quantity.Of(volume.CapacityBytes) },
            ["accessModes"] = KubeClient.Array(claim.Spec.AccessModes),
            ["volumeMode"] = claim.Spec.VolumeMode,
            ["persistentVolumeReclaimPolicy"] = kind.ReclaimPolicy,
            ["mountOptions"] = KubeClient.Array(kind.MountOptions ?? []),
            ["csi"] = new JsonObject
            {
                ["driver"] = DriverNames.Driver, ["volumeHandle"] = volume.VolumeId, ["fsType"] = Filesystem,
                ["nodeStageSecretRef"] = SecretReference(), ["nodePublishSecretRef"] = SecretReference(),
            },
            ["nodeAffinity"] = KubeClient.At(["required", "nodeSelectorTerms"], NodeSelectorTerms()),
        },
    };

    private JsonArray NodeSelectorTerms()
    {
        TopologyTerm[] terms = kind.AllowedTopologies is [_, ..] given ? given : [new([])];
        return [.. terms.Select(term => TermOf(term.MatchLabelExpressions))];

        static JsonNode TermOf(TopologyLabel[] labels) => KubeClient.At(["matchExpressions"], new JsonArray(
        [
            .. labels.Prepend(new(DriverNames.AttachableKey, ["true"])).Select(label => new JsonObject
            {
                ["key"] = label.Key, ["operator"] = "In", ["values"] = KubeClient.Array(label.Values),
            }),
        ]));
    }

    private VolumeCapability CapabilityOf(string accessMode)
    {
        var capability = Filesystem is null ? new VolumeCapability { Block = new() }
            : new VolumeCapability { Mount = new() { FsType = Filesystem } };
        capability.AccessMode = new()
        {
            Mode = accessMode switch
            {
                "ReadWriteMany" => Mode.MultiNodeMultiWriter,
                "ReadOnlyMany" => Mode.MultiNodeReaderOnly,
                _ => Mode.SingleNodeWriter,
            },
        };
        return capability;
    }

    private JsonObject? SecretReference() => (Expanded(SecretName), Expanded(SecretSpace)) switch
    {
        (null, null) => null,
        ({ } name, { } space) when !(name + space).Contains('$') =>
            new() { ["name"] = name, ["namespace"] = space },
        _ => throw CsiErrors.Invalid(
            $"the class must have both {SecretName} and {SecretSpace}, " +
            "with no variables but ${pvc.name}, ${pvc.namespace} and ${pv.name}"),
    };

    private string? Expanded(string key) => Parameter(key)?
        .Replace("${pvc.name}", claim.Name, StringComparison.Ordinal)
        .Replace("${pvc.namespace}", claim.Metadata.Namespace, StringComparison.Ordinal)
        .Replace("${pv.name}", VolumeNameOf(claim), StringComparison.Ordinal);

    private string? Parameter(string key) => kind.Parameters?.GetValueOrDefault(key);
}
