using Grpc.Core;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Protocol;
using Ublk.Replication.Store;

namespace Ublk.Csi.Provisioning;

/// <summary>Reads options of 'volume create', named without their dashes.</summary>
/// <exception cref="CommandException">One is unknown, or has a wrong value.</exception>
internal delegate VolumeRequest CreateOptionsReader(IEnumerable<KeyValuePair<string, string>> options);

/// <summary>The parameters of a StorageClass.</summary>
/// <param name="Template">A request without a name and a size.</param>
/// <param name="AllowsSharing">Whether raw blocks may be on two nodes.</param>
internal sealed record VolumeClass(VolumeRequest Template, bool AllowsSharing, bool IsEncrypted)
{
    /// <summary>Parameters that are meant for the caller of the driver begin with it.</summary>
    public const string CallerPrefix = "csi.storage.k8s.io/";

    /// <summary>The caller adds these, as the standard provisioner does.</summary>
    public const string ClaimName = $"{CallerPrefix}pvc/name",
        ClaimNamespace = $"{CallerPrefix}pvc/namespace";

    public const string Encryption = "encryption";

    private const string Shared = "shared", Failover = "failover";
    private const long MiB = 1 << 20;

    public static bool IsForCaller(string key) => key.StartsWith(CallerPrefix, StringComparison.Ordinal);

    public static VolumeClass Of(IReadOnlyDictionary<string, string> parameters, CreateOptionsReader read)
    {
        VolumeRequest template =
            read(parameters.Where(one => one.Key is not (Shared or Encryption) && !IsForCaller(one.Key)));
        FailoverPolicy failover =
            parameters.ContainsKey(Failover) ? template.Failover : FailoverPolicy.Release;
        return failover == FailoverPolicy.Auto
            ? throw CsiErrors.Invalid(
                $"with {Failover} auto, a volume would move without its pod; use release or manual")
            : new VolumeClass(
                template with { Failover = failover }, Is(Shared, "true", "false"),
                Is(Encryption, DriverNames.Luks, "none"));

        bool Is(string key, string yes, string no)
        {
            string value = parameters.GetValueOrDefault(key, no).Trim().ToLowerInvariant();
            return value == yes || value == no ? value == yes
                : throw CsiErrors.Invalid($"the parameter {key} must be {yes} or {no}");
        }
    }

    /// <summary>
    /// The smallest size in a range: whole blocks, and at least <paramref name="leastBytes"/>.
    /// </summary>
    public static long SizeIn(CapacityRange range, long leastBytes)
    {
        const long Block = 4096, Most = StoreFormat.MaxVolumeBytes;
        if (range.RequiredBytes < 0 || range.LimitBytes < 0)
        {
            throw CsiErrors.Invalid("a size is negative");
        }

        long limit = range.LimitBytes is > 0 and < Most ? range.LimitBytes / Block * Block : Most;
        long wanted = Math.Max(
            leastBytes, range.RequiredBytes > 0 ? range.RequiredBytes : Math.Min(limit, 1 << 30));
        return wanted <= limit ? (wanted + Block - 1) / Block * Block
            : throw CsiErrors.Fail(StatusCode.OutOfRange,
                $"the volume needs {Sizes.Format(wanted)}, but may have {Sizes.Format(limit)} at most");
    }

    /// <summary>The least size for a use: that of its filesystem, and of the header of LUKS.</summary>
    public long LeastBytesFor(VolumeUse use) => (IsEncrypted ? 16 * MiB : 0) +
        (use.Filesystem switch { VolumeUse.Xfs => 300, VolumeUse.Ext4 => 16, _ => 1 } * MiB);

    /// <summary>The room for volumes of this class.</summary>
    public GetCapacityResponse CapacityIn(ClusterView cluster)
    {
        NodeView[] nodes = [.. cluster.Nodes.Where(node => !node.IsWitness && node.AllDisks().Count > 0)];
        long[][] rooms =
        [
            .. from node in nodes
               where node.Standing == NodeStanding.Active &&
                   (Template.Nodes is [] || Template.Nodes.Contains(node.Name, StringComparer.Ordinal))
               select node.Rooms()
                   .Where(room => room.Obstacle is null &&
                       (Template.Class is null || room.Class == Template.Class))
                   .Select(room => Math.Max(0, room.LeftBytes(cluster.Overcommit))).ToArray(),
        ];
        int replicas = ReplicasAmong(nodes.Length);
        var goal = ReplicaGoal.Of(replicas, Template.WriteQuorum);
        int needed = GoalRules.FirstOf(
            goal, DegradePolicy.Never, rooms.Length, isChosen: Template is not { Replicas: 0, Nodes: [] },
            allowsDegraded: Template.AllowsDegraded == true);
        long largest = rooms.Select(disks => disks.DefaultIfEmpty().Max()).OrderDescending()
            .ElementAtOrDefault(needed - 1);
        return new GetCapacityResponse
        {
            AvailableCapacity = largest == 0
                ? 0 : Math.Max(largest, rooms.Sum(disks => disks.Sum()) / replicas),
            MaximumVolumeSize = Math.Min(largest, StoreFormat.MaxVolumeBytes),
        };
    }

    private int ReplicasAmong(int nodes)
    {
        if (Template.Nodes.Count > 0)
        {
            return Template.Nodes.Count;
        }

        if (Template.Replicas > 0)
        {
            return Template.Replicas;
        }

        return GoalRules.UsualAmong(nodes);
    }
}
