using Ublk.ControlPlane.Contracts;

namespace Ublk.ControlPlane.Explain;

/// <summary>What follows from <see cref="NodeView.Unreached"/>.</summary>
internal static class BrokenLinks
{
    /// <summary>Says of each broken link between two of some nodes that it is broken.</summary>
    public static IEnumerable<string> Among(IReadOnlyList<NodeView> nodes) =>
        Between(nodes, nodes.Select(node => node.Name));

    /// <summary>The same for the links that lead from some nodes to others, or to themselves.</summary>
    public static IEnumerable<string> Between(IEnumerable<NodeView> nodes, IEnumerable<string> others) => (
        from node in nodes
        where node.Unreached is not null
        from other in node.Unreached!.Intersect(others, StringComparer.Ordinal)
        select string.CompareOrdinal(node.Name, other) < 0
            ? NodeLink.TitleOf(node.Name, other) : NodeLink.TitleOf(other, node.Name))
        .Distinct(StringComparer.Ordinal).Select(link => $"{link} is broken");
}
