using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>The network between two nodes, in both directions.</summary>
/// <param name="Low">The lower of their numbers.</param>
/// <param name="High">The higher one.</param>
internal readonly record struct NodeLink(uint Low, uint High)
{
    public static NodeLink Of(uint one, uint other) => new(Math.Min(one, other), Math.Max(one, other));

    public bool Has(uint node) => node == Low || node == High;

    /// <summary>For example, "the link between nodes alpha and beta".</summary>
    public static string TitleOf(string one, string other) => $"the link between nodes {one} and {other}";

    /// <inheritdoc cref="TitleOf"/>
    public string TitleIn(ClusterState state) =>
        TitleOf(state.Node(Low)?.Name ?? $"{Low}", state.Node(High)?.Name ?? $"{High}");
}
