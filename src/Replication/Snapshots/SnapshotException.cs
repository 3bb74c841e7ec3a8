namespace Ublk.Replication.Snapshots;

/// <summary>A snapshot cannot be taken or read. The volume is not affected.</summary>
/// <param name="message">The cause, for an operator.</param>
public sealed class SnapshotException(string message) : IOException(message)
{
    /// <summary>Ends the message of a cut that was dropped for this reason.</summary>
    public const string CorruptBlock = "a block is corrupt";
}
