namespace Ublk.ControlPlane.Metadata;

/// <summary>What a new volume does about absent replicas, unless the operator says.</summary>
internal static class DegradeRules
{
    /// <summary>The number of replicas for which a witness is made.</summary>
    public const int Pair = 2;

    /// <summary>The setting of a new volume.</summary>
    public static DegradePolicy UsualFor(ClusterState state, int replicas) =>
        UsualFor(state.Nodes.Any(node => node is { IsWitness: true, IsMember: true }), replicas);

    public static DegradePolicy UsualFor(bool hasWitness, int replicas) =>
        replicas == Pair && hasWitness ? DegradePolicy.Auto : DegradePolicy.Never;
}
