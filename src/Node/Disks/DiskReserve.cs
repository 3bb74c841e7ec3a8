namespace Ublk.Node.Disks;

/// <summary>The free space that a filesystem keeps, given its size.</summary>
internal static class DiskReserve
{
    /// <summary>What the system and the node's metadata need beside a disk in a file.</summary>
    public const long HostBytes = 1L << 30;

    /// <summary>With less than this free, scheduled snapshots are dropped for the volumes' writes.</summary>
    public static long ForWrites(long diskBytes) => Math.Min(1L << 30, diskBytes / 8);

    /// <summary>What volumes leave to the metadata and the system on a disk that has snapshots.</summary>
    public static long Floor(long diskBytes) => ForWrites(diskBytes) / 2;

    /// <summary>What a disk in a file leaves beside replicas, so that their snapshots stay.</summary>
    public static long BesideReplicas(long diskBytes) => Math.Max(HostBytes, 2 * ForWrites(diskBytes));
}
