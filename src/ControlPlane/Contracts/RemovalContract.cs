using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Why a replica's files are to go. It decides what their node checks first.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<RemovalCause>))]
internal enum RemovalCause
{
    /// <summary>An operator insists.</summary>
    Forced,
    /// <summary>The replica has left its group in order, or its volume is being deleted.</summary>
    Retired,
    /// <summary>Nobody knows what the files hold: they are an orphan, or their change was undone.</summary>
    Leftover,
}

/// <summary>A request to delete a replica's files and snapshots. It names the volume by its ID.</summary>
internal sealed record PeerRemovalRequest(string Volume, uint Replica, RemovalCause Cause)
{
    /// <summary>The question that carries it.</summary>
    public static Rpc<PeerRemovalRequest, PeerRemovalResponse> Rpc { get; } =
        new("v1/replicas/remove", PeerJson.Default.PeerRemovalRequest, PeerJson.Default.PeerRemovalResponse)
        {
            Limit = TimeSpan.FromSeconds(90),
        };

    /// <summary>The incarnation that the files must have; null for an orphan, which has no record.</summary>
    public string? Incarnation { get; init; }

    /// <summary>Whether the operator has given up its manual snapshots.</summary>
    public bool DropsSnapshots { get; init; }
}

/// <summary>The outcome of a <see cref="PeerRemovalRequest"/>.</summary>
/// <param name="ReasonToKeep">Why the files stay as an orphan; null if they are gone.</param>
internal sealed record PeerRemovalResponse(string? ReasonToKeep);

/// <summary>What the files of a replica say of themselves.</summary>
/// <param name="Incarnation">Their incarnation; null if it cannot be read.</param>
internal readonly record struct ReplicaFilesFound(string? Incarnation)
{
    /// <summary>Whether the metadata had forgotten them, and has given their number out again.</summary>
    public bool WereForgotten { get; init; }
}
