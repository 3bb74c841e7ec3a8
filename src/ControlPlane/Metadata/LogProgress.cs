using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Metadata;

/// <summary>How far a voter's own log has come.</summary>
/// <param name="Revision">That of the last command which it has applied.</param>
/// <param name="HasLeader">Whether it leads, or hears the leader.</param>
internal sealed record LogProgress(ulong Revision, bool HasLeader)
{
    /// <summary>For how long the disk has been busy with its present sync; 0 if there is none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long SyncingMs { get; init; }

    /// <summary>Whether it hears the leader, but cannot call its log.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool CannotCallLeader { get; init; }
}
