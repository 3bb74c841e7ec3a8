namespace Ublk.ControlPlane.Metadata;

/// <summary>When a sharing may begin and end, and what it prevents.</summary>
internal static class SharingRules
{
    /// <summary>Why a volume cannot be shared with a node; null if it can, or the node has it.</summary>
    public static string? ProblemOfSharing(ClusterState state, VolumeRecord volume, NodeRecord node)
    {
        if (volume.Attachment is not { IsTemporary: false })
        {
            return $"volume {volume.Name} is not attached, so there is nothing to share; use: " +
                $"qublk volume attach {volume.Name} --node {node.Name}";
        }

        if (volume.Attachment.Nvme is not null)
        {
            return $"volume {volume.Name} has an NVMe host, which follows it without sharing; use: " +
                $"qublk volume move {volume.Name} {node.Name}";
        }

        return ServiceRules.ObstacleOf(volume) ??
            (volume.AttachmentOn(node.Id) is null ? ObstacleOf(state, volume) : null);
    }

    /// <summary>Why a node cannot leave a sharing; null if it can, or does not have the volume.</summary>
    public static string? ProblemOfUnsharing(ClusterState state, VolumeRecord volume, uint node) =>
        volume.Sharing is null && volume.Attachment?.Node == node
            ? $"volume {volume.Name} is not shared: node {NameOf(state, node)} alone has it; to end that, " +
            $"use: qublk volume detach {volume.Name}"
            : null;

    /// <summary>The refusal of what needs a volume on one node; null if it is not shared.</summary>
    public static string? ObstacleOf(ClusterState state, VolumeRecord volume)
    {
        if (volume.Sharing is not { } sharing)
        {
            return null;
        }

        (string source, string destination) =
            (NameOf(state, sharing.Source), NameOf(state, DestinationOf(volume)));
        return $"volume {volume.Name} is shared by nodes {source} and {destination} for a migration; first " +
            $"remove it from the node that does not use it: 'qublk volume unshare {volume.Name} {source}' " +
            $"or 'qublk volume unshare {volume.Name} {destination}'";
    }

    /// <summary>The node with which a volume was shared.</summary>
    public static uint DestinationOf(VolumeRecord volume) => volume.IsStandbyNode(volume.Sharing!.Source)
        ? volume.Attachment!.Node : volume.Sharing.Standby.Node;

    private static string NameOf(ClusterState state, uint node) => state.Node(node)?.Name ?? $"{node}";
}
