using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>Chooses the failover target for a volume whose host is silent.</summary>
internal sealed class HostChoice(NodeWatch watch)
{
    // Among nodes of equal rank, those that were unreachable within this time are chosen last.
    private const int SteadyMs = 60_000;

    // Counted once for each list of volumes, because a lost host's volumes are all placed at once. Those
    // that a node is about to get do not count, or the volumes of one application would be parted.
    private IReadOnlyList<VolumeRecord>? _counted;
    private Dictionary<uint, int> _attachments = [];

    /// <summary>Chooses the node.</summary>
    /// <param name="chosen">The node; null if none is suitable.</param>
    /// <returns>A message that says why no node is suitable; null if one was chosen.</returns>
    public string? Choose(ClusterState state, VolumeRecord volume, long nowMs, out NodeRecord? chosen)
    {
        chosen = null;
        if (ShortageOf(state, volume, nowMs) is { } shortage)
        {
            return shortage;
        }

        // The volume's client is on one of the two nodes that share it.
        if (volume.Sharing?.Standby.Node is { } standby && watch.IsThere(standby, nowMs))
        {
            chosen = state.Node(standby);
            return null;
        }

        AttachmentRecord attachment = volume.Attachment!;
        NodeRecord[] fit = [.. state.Nodes.Where(node => IsFit(node, attachment, nowMs))];
        if (fit.Length == 0)
        {
            return "no other node can take over: no reachable node is active" +
                (attachment.IsDevice ? " and has a ublk driver" : "") +
                (attachment.Nvme is null ? "" : " and serves NVMe/TCP");
        }

        IReadOnlyList<int> inSync = watch.BeatOf(attachment.Node)?.Of(volume)?.InSync ?? [];

        // A program below the cluster's level may not learn that it has got the volume.
        chosen = fit
            .OrderByDescending(node => watch.BeatOf(node.Id)!.Level >= state.Level)
            .ThenByDescending(node => HasPath(volume, node.Id))
            .ThenByDescending(node => RankOf(volume, node.Id, inSync))
            .ThenByDescending(node => watch.AliveMs(node.Id, nowMs) >= SteadyMs)
            .ThenBy(node => AttachmentsOf(state, node.Id))
            .ThenBy(node => node.Id).First();
        return null;
    }

    /// <summary>Whether a volume's NVMe host reaches a fit node, but not its writer.</summary>
    public bool IsPathElsewhere(ClusterState state, VolumeRecord volume, long nowMs) =>
        volume.Attachment is { Nvme: not null } now && watch.IsThere(now.Node, nowMs) &&
        !HasPath(volume, now.Node) &&
        state.Nodes.Any(node => IsFit(node, now, nowMs) && HasPath(volume, node.Id));

    /// <summary>The NBD address of a volume after it moves to another node.</summary>
    /// <param name="nbd">The previous address; null for none.</param>
    /// <param name="from">The previous host; null if it was removed.</param>
    public static string? NbdOn(string? nbd, NodeRecord? from, NodeRecord to)
    {
        // Socket paths and addresses like 0.0.0.0 are valid on any node; the old host's address is not.
        int colon = nbd?.LastIndexOf(':') ?? -1;
        return colon > 0 && from is not null && nbd![..colon] == HostPort.HostOf(from.Address)
            ? HostPort.HostOf(to.Address) + nbd[colon..] : nbd;
    }

    private int AttachmentsOf(ClusterState state, uint node)
    {
        if (!ReferenceEquals(_counted, state.Volumes))
        {
            _counted = state.Volumes;
            _attachments = _counted.Select(volume => volume.Attachment).OfType<AttachmentRecord>()
                .CountBy(attachment => attachment.Node).ToDictionary();
        }

        return _attachments.GetValueOrDefault(node);
    }

    private string? ShortageOf(ClusterState state, VolumeRecord volume, long nowMs)
    {
        bool IsThere(ReplicaRecord replica) => watch.IsThere(replica.Node, nowMs);
        string NodesOf(Func<ReplicaRecord, bool> which) => string.Join(", ", volume.Replicas.Where(which)
            .Select(replica => $"node {state.Node(replica.Node)?.Name ?? $"{replica.Node}"}"));
        if (WriterNeeds.ShortageOf(volume, IsThere) is not var (group, there, needed))
        {
            return null;
        }

        string excluded = NodesOf(replica => volume.IsExcluded(replica.Id) && IsThere(replica));
        return $"{there} of its {group.Replicas.Count} replicas are reachable, and {needed} are needed; " +
            $"unreachable: {NodesOf(replica => group.Replicas.Contains(replica.Id) && !IsThere(replica))}" +
            (excluded.Length == 0 ? "" : $"; excluded, and so without the newest writes: {excluded}");
    }

    private bool IsFit(NodeRecord node, AttachmentRecord attachment, long nowMs) =>
        node.Id != attachment.Node && !node.IsWitness && watch.BeatOf(node.Id) is { } beat &&
        watch.IsThere(node.Id, nowMs) &&
        node.Standing == NodeStanding.Active &&
        (!attachment.IsDevice || beat.HasDevices) &&
        (attachment.Nvme is null || beat.NvmePaths is not null);

    private bool HasPath(VolumeRecord volume, uint node) =>
        watch.BeatOf(node)?.NvmePaths?.Contains(volume.Name) == true;

    // Reads from a local replica avoid the network, and an in-sync replica can serve all reads. An excluded
    // one serves none until it is back.
    private static int RankOf(VolumeRecord volume, uint node, IReadOnlyList<int> inSync)
    {
        if (volume.Replicas.FirstOrDefault(replica => replica.Node == node) is not { } replica)
        {
            return 0;
        }

        if (volume.IsExcluded(replica.Id))
        {
            return 1;
        }

        return inSync.Contains(replica.Place) ? 3 : 2;
    }
}
