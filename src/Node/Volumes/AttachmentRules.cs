using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes;

/// <summary>Who may attach what, in words for who asks.</summary>
internal static class AttachmentRules
{
    /// <summary>Looks whether a volume can be attached to a node.</summary>
    /// <param name="state">What the cluster knows.</param>
    /// <param name="order">What is asked for.</param>
    /// <param name="node">The node.</param>
    /// <param name="nonce">This life of it.</param>
    /// <exception cref="CommandException">It cannot.</exception>
    public static VolumeRecord Check(ClusterState state, AttachOrder order, NodeId node, ulong nonce)
    {
        VolumeRecord volume = state.Volume(order.Volume) ??
            throw new CommandException(ExitCode.NotFound, $"there is no volume {order.Volume}");
        if (volume.Standing != VolumeStanding.Ready)
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {volume.Name} is {Name(volume.Standing)}, not ready");
        }

        bool isHere = volume.Attachment is { } now && now.Node == node.Value && now.Nonce == nonce;
        return volume.Attachment is null || isHere || order.TakesOver ? volume
            : throw Elsewhere(volume, state, node);
    }

    /// <summary>Whether a volume is attached to this life of a node, or to one that it follows.</summary>
    /// <param name="now">Where it is attached; null for nowhere.</param>
    /// <param name="node">The node.</param>
    /// <param name="nonce">This life of it.</param>
    /// <param name="isRecorded">
    /// Whether the metadata had this life. Before, what former ones have recorded may be heard of one after
    /// the other, also late: all of them are over, because this one holds the node's directory.
    /// </param>
    public static bool IsOf(AttachmentRecord? now, NodeId node, ulong nonce, bool isRecorded) =>
        now?.Node == node.Value && (now.Nonce == nonce || !isRecorded);

    /// <summary>
    /// Who had a volume on this node before, as far as its daemon is known to be dead: replicas need not wait
    /// for what they have granted to it, and its epochs are used up to there.
    /// </summary>
    /// <param name="recorded">What the metadata have.</param>
    /// <param name="served">
    /// What this node has: later than the metadata, where a life ended before they could be told of it.
    /// </param>
    /// <param name="isDead">Whether a life of the daemon is known to be over.</param>
    /// <returns>The life, its nonce 0 where it may live; and the last epoch that it used.</returns>
    public static ServedLife FormerOf(AttachmentRecord recorded, ServedLife? served, Func<ulong, bool> isDead)
    {
        ServedLife last = served?.Epoch > recorded.Epoch && isDead(served.Nonce)
            ? served : new ServedLife(recorded.Nonce, recorded.Epoch);
        return isDead(last.Nonce) ? last : last with { Nonce = 0 };
    }

    /// <summary>What the metadata would not do.</summary>
    /// <param name="answer">Their answer.</param>
    public static CommandException Refusal(CommandAnswer answer) => new(
        answer.Status switch
        {
            CommandStatus.NotFound => ExitCode.NotFound,
            CommandStatus.Invalid => ExitCode.Usage,
            _ => ExitCode.Busy,
        },
        answer.Problem ?? $"the metadata answer {answer.Status}");

    /// <summary>Why a volume is not this node's any more, which had it.</summary>
    /// <param name="volume">Its name.</param>
    /// <param name="state">What the cluster knows.</param>
    public static string LossOf(string volume, ClusterState state) => state.Volume(volume) is not { } record
        ? $"volume {volume} does not exist any more"
        : record.Attachment is not { } now ? $"volume {volume} was detached by force"
        : $"volume {volume} is attached to node {state.Node(now.Node)?.Name ?? $"{now.Node}"} now, in " +
        $"epoch {now.Epoch}";

    private static string Name(VolumeStanding standing) =>
        standing == VolumeStanding.Creating ? "being created" : "being deleted";

    private static CommandException Elsewhere(VolumeRecord volume, ClusterState state, NodeId node)
    {
        uint other = volume.Attachment!.Node;
        string name = state.Node(other)?.Name ?? $"{other}";
        string here = state.Node(node.Value)?.Name ?? $"{node}";
        return new CommandException(ExitCode.Busy,
            $"volume {volume.Name} is attached to node {name}; move it: qublk volume move {volume.Name} " +
            $"{here}; or, when {name} is gone: qublk volume attach {volume.Name} --node {here} --takeover");
    }
}
