using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>Chooses the failover target for a volume whose host is silent.</summary>
internal sealed class HostChoice(NodeWatch watch)
{
    /// <summary>How many hosts are tried in a row. If all fail, the cause is hardly theirs.</summary>
    public const int MostHosts = 3;

    // Among nodes of equal rank, those that were unreachable within this time are chosen last.
    private const int SteadyMs = 60_000;

    // A disk that has been busy for so long may hang, which would cost the volume a second failover.
    private const int LongSyncMs = 1000;

    // Counted once for each list of volumes, because a lost host's volumes are all placed at once. Those
    // that a node is about to get do not count, or the volumes of one application would be parted.
    private IReadOnlyList<VolumeRecord>? _counted;
    private Dictionary<uint, int> _attachments = [];
    private ExportAddresses _addresses = new([]);

    /// <summary>Finds the suitable nodes.</summary>
    /// <param name="broken">The broken links.</param>
    /// <param name="failed">The hosts that have failed to serve the volume.</param>
    /// <param name="ranked">The nodes, the best one first.</param>
    /// <returns>A message that says why no node is suitable; null if some are.</returns>
    public string? Rank(
        ControlMoment moment, VolumeRecord volume, IReadOnlyList<NodeLink> broken,
        IReadOnlyCollection<uint> failed, out IEnumerable<NodeRecord> ranked)
    {
        (ClusterState state, long nowMs) = (moment.State, moment.NowMs);
        ranked = [];
        if (ShortageOf(state, volume, broken, nowMs) is { } shortage)
        {
            return shortage;
        }

        // The volume's client is on one of the two nodes that share it.
        if (volume.Sharing?.Standby.Node is { } standby && watch.IsThere(standby, nowMs))
        {
            ranked = state.Node(standby) is { } partner ? [partner] : [];
            return null;
        }

        AttachmentRecord attachment = volume.Attachment!;
        NodeRecord[] fit = [.. state.Nodes.Where(node => IsFit(node, attachment, moment))];
        if (fit.Length == 0)
        {
            return "no other node can take over: no reachable node is active" +
                (moment.Laggards is [_, ..] ? " and keeps up with the metadata" : "") +
                (attachment.IsDevice ? " and has a ublk driver" : "") +
                (attachment.Nvme is null ? "" : " and serves NVMe/TCP");
        }

        Count(state);
        fit = Array.FindAll(fit, node => HasFreeAddresses(state, volume, node));
        if (fit.Length == 0)
        {
            return "no other node can take over: other volumes have taken its port or socket on each";
        }

        bool Reaches(NodeRecord node, ReplicaRecord replica) =>
            !broken.Contains(NodeLink.Of(node.Id, replica.Node));
        fit = Array.FindAll(fit, node => broken.Count == 0 || WriterNeeds.ShortageOf(
            volume, replica => watch.IsThere(replica.Node, nowMs) && Reaches(node, replica)) is null);
        if (fit.Length == 0)
        {
            return $"no other node reaches enough of its replicas{LinksTo(state, volume, broken)}";
        }

        if (failed.Contains(attachment.Node) && watch.IsThere(attachment.Node, nowMs) &&
            (failed.Count >= MostHosts || fit.All(node => failed.Contains(node.Id))))
        {
            return $"no further node is tried; see 'qublk volume explain {volume.Name}'";
        }

        IReadOnlyList<int> inSync = watch.BeatOf(attachment.Node)?.Of(volume)?.InSync ?? [];
        ranked = fit
            .OrderBy(node => failed.Contains(node.Id))
            .ThenBy(node => watch.BeatOf(node.Id)?.Log?.SyncingMs >= LongSyncMs)
            .ThenByDescending(node => HasPath(volume, node.Id))
            .ThenBy(node => volume.Replicas.Count(
                replica => watch.IsThere(replica.Node, nowMs) && !Reaches(node, replica)))

            // A host may have failed for a broken link, and only those of voters are known.
            .ThenBy(node => failed.Count > 0 && !moment.Voters.Contains(node.Id))
            .ThenByDescending(node => RankOf(volume, node.Id, inSync))
            .ThenByDescending(node => watch.AliveMs(node.Id, nowMs) >= SteadyMs)
            .ThenBy(node => _attachments.GetValueOrDefault(node.Id))
            .ThenBy(node => node.Id);
        return null;
    }

    /// <summary>The command that gives an attached volume to a node that is there.</summary>
    /// <param name="reason">Null for a planned move.</param>
    public AttachVolume CommandFor(ControlMoment moment, VolumeRecord volume, NodeRecord to, string? reason)
    {
        AttachmentRecord now = volume.Attachment!;
        NodeRecord? from = moment.State.Node(now.Node);
        AttachmentRecord? standby = volume.IsStandbyNode(to.Id) ? volume.Sharing!.Standby : null;
        return AttachVolume.Keeping(volume, to.Id, watch.BeatOf(to.Id)!.Nonce) with
        {
            Nbd = standby?.Nbd ?? NbdOn(now.Nbd, from, to),
            SecureNbd = standby?.SecureNbd ?? (now.SecureNbd is { } secure
                ? secure with { Address = NbdOn(secure.Address, from, to)! } : null),
            Reason = reason,
            NowMs = moment.UnixMs,
            Configuration = volume.Degrade == DegradePolicy.Auto ? volume.Configuration.Number : null,
        };
    }

    /// <summary>Whether a volume's NVMe host reaches a fit node, but not its writer.</summary>
    public bool IsPathElsewhere(ControlMoment moment, VolumeRecord volume) =>
        volume.Attachment is { Nvme: not null } now && watch.IsThere(now.Node, moment.NowMs) &&
        !HasPath(volume, now.Node) &&
        moment.State.Nodes.Any(node => IsFit(node, now, moment) && HasPath(volume, node.Id));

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

    private static string LinksTo(ClusterState state, VolumeRecord volume, IReadOnlyList<NodeLink> broken) =>
        string.Concat(broken.Where(link => volume.Replicas.Any(replica => link.Has(replica.Node)))
            .Select(link => $"; {link.TitleIn(state)} is broken"));

    // The scheduler of a released volume chooses its node and its frontends anew.
    private bool HasFreeAddresses(ClusterState state, VolumeRecord volume, NodeRecord node) =>
        volume.Failover == FailoverPolicy.Release ||
        _addresses.AreFree(volume.Name, volume.Attachment!, state.Node(volume.Attachment!.Node), node);

    private void Count(ClusterState state)
    {
        if (!ReferenceEquals(_counted, state.Volumes))
        {
            _counted = state.Volumes;
            _attachments = _counted.Select(volume => volume.Attachment).OfType<AttachmentRecord>()
                .CountBy(attachment => attachment.Node).ToDictionary();
            _addresses = new ExportAddresses(_counted);
        }
    }

    private string? ShortageOf(
        ClusterState state, VolumeRecord volume, IReadOnlyList<NodeLink> broken, long nowMs)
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
            (excluded.Length == 0 ? "" : $"; excluded, and so without the newest writes: {excluded}") +
            LinksTo(state, volume, broken);
    }

    private bool IsFit(NodeRecord node, AttachmentRecord attachment, ControlMoment moment) =>
        node.Id != attachment.Node && !node.IsWitness && watch.BeatOf(node.Id) is { } beat &&
        watch.IsThere(node.Id, moment.NowMs) &&
        node.Standing == NodeStanding.Active &&
        (!attachment.IsDevice || beat.HasDevices) &&
        moment.LagOf(node.Id) is not { LacksState: true } &&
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
