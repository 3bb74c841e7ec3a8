using Ublk.Node.Metadata;

namespace Ublk.Node.Control;

/// <summary>Chooses the node that is to have a volume whose host is silent.</summary>
/// <param name="watch">Who is there.</param>
internal sealed class HostChoice(NodeWatch watch)
{
    // Who was away lately is taken if there is nobody else.
    private const int SteadyMs = 60_000;

    /// <summary>Chooses one.</summary>
    /// <param name="state">What the cluster knows.</param>
    /// <param name="volume">The volume, attached.</param>
    /// <param name="nowMs">Now.</param>
    /// <param name="chosen">The node; null where none can have it.</param>
    /// <returns>Why none can, for people; null where one was chosen.</returns>
    public string? Choose(ClusterState state, VolumeRecord volume, long nowMs, out NodeRecord? chosen)
    {
        chosen = null;
        if (ShortageOf(state, volume, nowMs) is { } shortage)
        {
            return shortage;
        }

        AttachmentRecord attachment = volume.Attachment!;
        NodeRecord[] fit = [.. state.Nodes.Where(node => IsFit(node, attachment, nowMs))];
        if (fit.Length == 0)
        {
            return "no other node can have it: none is there that is active" +
                (attachment.IsDevice ? " and has a ublk driver" : "");
        }

        IReadOnlyList<int> inSync = watch.BeatOf(attachment.Node)?.Volumes
            .FirstOrDefault(held => held.Volume == volume.Name)?.InSync ?? [];
        chosen = fit
            .OrderByDescending(node => RankOf(volume, node.Id, inSync))
            .ThenByDescending(node => watch.AliveMs(node.Id, nowMs) >= SteadyMs)
            .ThenBy(node => state.Volumes.Count(other => other.Attachment?.Node == node.Id))
            .ThenBy(node => node.Id).First();
        return null;
    }

    /// <summary>Where NBD clients are to find a volume on another node.</summary>
    /// <param name="nbd">Where they found it; null for nowhere.</param>
    /// <param name="from">The node that had it; null where that is none any more.</param>
    /// <param name="to">The node that is to have it.</param>
    public static string? NbdOn(string? nbd, NodeRecord? from, NodeRecord to)
    {
        // Sockets and addresses like 0.0.0.0 are good everywhere; the former node's own address is not.
        int colon = nbd?.LastIndexOf(':') ?? -1;
        return colon > 0 && from is not null && nbd![..colon] == HostOf(from.Address)
            ? HostOf(to.Address) + nbd[colon..] : nbd;
    }

    private static string HostOf(string address) => address[..address.LastIndexOf(':')];

    // As an attachment needs them: max(R, W) of each group that decides.
    private string? ShortageOf(ClusterState state, VolumeRecord volume, long nowMs)
    {
        ConfigurationRecord configuration = volume.Configuration;
        foreach (GroupRecord group in configuration.Next is { } next
            ? [configuration.Group, next] : new[] { configuration.Group })
        {
            ReplicaRecord[] away = [.. volume.Replicas.Where(
                replica => group.Replicas.Contains(replica.Id) && !watch.IsThere(replica.Node, nowMs))];
            int there = group.Replicas.Count - away.Length;
            int needed = Math.Max(group.WriteQuorum, group.Replicas.Count - group.WriteQuorum + 1);
            if (there < needed)
            {
                return $"{there} of its {group.Replicas.Count} replicas are there, and {needed} are " +
                    "needed; not there: " + string.Join(", ", away.Select(
                        replica => $"node {state.Node(replica.Node)?.Name ?? $"{replica.Node}"}"));
            }
        }

        return null;
    }

    private bool IsFit(NodeRecord node, AttachmentRecord attachment, long nowMs) =>
        node.Id != attachment.Node && watch.BeatOf(node.Id) is { } beat &&
        watch.IsThere(node.Id, nowMs) &&
        node.Standing == NodeStanding.Active &&
        (!attachment.IsDevice || beat.HasDevices);

    // Reads from a replica of the node itself cost no network; one in sync has all of them.
    private static int RankOf(VolumeRecord volume, uint node, IReadOnlyList<int> inSync) =>
        volume.Replicas.FirstOrDefault(replica => replica.Node == node) is not { } replica ? 0
        : inSync.Contains(replica.Place) ? 2 : 1;
}
