using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Node;

/// <summary>Tells the operator of a cluster of two nodes what it can and cannot survive.</summary>
internal static class TwoNodeNotice
{
    /// <summary>Prints the notice on standard error, if it applies; never with --json.</summary>
    public static Task TellAsync(AdminSession session) => TellAsync(session, Of);

    /// <summary>The same after a removal, when it is not settled yet which node keeps the metadata.</summary>
    public static Task TellOfRemovalAsync(AdminSession session) => TellAsync(session, nodes =>
        nodes.Count != 2 ? null : "note: two nodes are left, so no volume fails over any more. A third " +
        "node or a witness brings that back.");

    /// <summary>The notice; null unless there are two nodes, and one of them is the only voter.</summary>
    public static string? Of(IReadOnlyList<NodeView> nodes)
    {
        if (nodes.Count != 2 || nodes.Where(node => node.IsVoter).ToArray() is not [var voter])
        {
            return null;
        }

        return nodes.FirstOrDefault(node => node.IsWitness) is { } witness
            ? $"note: witness {witness.Name} helps only when a second data node has joined. Until then " +
                "this cluster survives the loss of neither its data node nor that node's disk."
            : $"""
                note: this cluster has two nodes and no witness.
                  The data of a volume with two replicas survives the loss of either disk.
                  Its service does not survive a node that is down: with a write quorum of 2, I/O waits
                    until the node returns or an operator accepts its loss. Nothing fails over.
                    With '--degrade auto', {voter.Name} can go on alone, but the other node cannot.
                  Only {voter.Name} keeps the metadata: while it is down, nothing can be attached or changed.
                    After the loss of its disk, the other node needs 'qublk metadata recover --from-copy'.
                  To go on with one node, add a small third machine:
                    qublk node join - --address HOST --witness
                """;
    }

    private static async Task TellAsync(AdminSession session, Func<IReadOnlyList<NodeView>, string?> noticeOf)
    {
        if (!session.Output.IsJson && await Idempotency.FindAsync(
            () => session.Cluster.CallAsync(NodeApi.Nodes, session.Ended)) is { } nodes &&
            noticeOf(nodes) is { } notice)
        {
            session.Output.Remark(notice);
        }
    }
}
