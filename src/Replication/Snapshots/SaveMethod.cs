namespace Ublk.Replication.Snapshots;

/// <summary>How a cut was saved as a file.</summary>
public enum SaveMethod
{
    /// <summary>The file shares unchanged blocks with the replica's image.</summary>
    Reflink,

    /// <summary>The file is a sparse copy.</summary>
    Copy,
}
