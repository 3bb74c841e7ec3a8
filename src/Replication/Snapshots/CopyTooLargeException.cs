namespace Ublk.Replication.Snapshots;

/// <summary>A full copy of a cut was not begun, because it cannot fit.</summary>
public sealed class CopyTooLargeException(long dataBytes) : IOException("a full copy does not fit")
{
    /// <summary>The most that the copy would take.</summary>
    public long DataBytes => dataBytes;
}
