namespace Ublk.Node.Metadata;

/// <summary>The result of probing a node before proposing a command unknown to older releases.</summary>
/// <param name="Address">Its address.</param>
/// <param name="IsVoter">Whether it is a metadata voter.</param>
/// <param name="Level">
/// The level it supports (<see cref="ClusterState.Level"/>); null if it does not answer.
/// </param>
internal readonly record struct NodeLevel(string Address, bool IsVoter, int? Level);

/// <summary>
/// Decides whether a command of a new level can be proposed: a voter on an older release would skip it, and a
/// non-voter on an older release would not obey it.
/// </summary>
internal static class CommandLevels
{
    /// <summary>A message that says why the command cannot be proposed now; null if it can.</summary>
    /// <param name="nodes">All nodes of the cluster.</param>
    /// <param name="level">Level of the command.</param>
    public static string? ProblemOf(IEnumerable<NodeLevel> nodes, int level)
    {
        foreach (NodeLevel node in nodes)
        {
            if (node.Level < level)
            {
                return $"the node at {node.Address} runs an older program, which does not support this; " +
                    "update it first";
            }

            // An unreachable non-voter learns of it later from the others, or must be updated first.
            if (node is { IsVoter: true, Level: null })
            {
                return $"the node at {node.Address} keeps the metadata, and does not answer";
            }
        }

        return null;
    }
}
