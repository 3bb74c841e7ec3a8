namespace Ublk.ControlPlane.Metadata;

/// <summary>A <see cref="MetadataView"/> between nodes, with either the state or its changes.</summary>
internal sealed record ViewReply(
    ClusterState? State, StateChanges? Changes, IReadOnlyList<string> Voters, string? Leader, int Level)
{
    /// <summary>True from a voter whose log is damaged or missing; otherwise null.</summary>
    public bool? IsLogLost { get; init; }

    /// <summary>From a running log, in a reply that was asked for at once; otherwise null.</summary>
    public LogDigest? Log { get; init; }

    /// <summary>The reply, which never has secrets.</summary>
    /// <param name="known">The state that the asking node has; null if this node does not have it.</param>
    public static ViewReply Of(MetadataView view, ClusterState? known) => known is null
        ? new(view.State.WithoutSecrets(), null, view.Voters, view.Leader, view.Level)
        : new(null, StateChanges.Between(known, view.State), view.Voters, view.Leader, view.Level);

    /// <summary>Null if its changes do not fit the state.</summary>
    public MetadataView? ToView(ClusterState known) => (State ?? Changes?.ApplyTo(known)) is { } state
        ? new MetadataView(state, Voters, Leader) { Level = Level } : null;
}
