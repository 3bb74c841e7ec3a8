using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>The filesystems on which nodes store replicas. Each node's view lists its own.</summary>
internal static class DiskApi
{
    /// <summary>Add a disk to this node; or set the class of one that it has, and end its drain</summary>
    /// <value>The disk</value>
    public static Endpoint<DiskRequest, DiskView> AddDisk { get; } =
        new($"POST /v1/disks", DiskRequest.Checked) { RemoteRefusal = "run the command on that host" };

    /// <summary>Move all replicas off a disk, and place no new ones on it</summary>
    /// <value>The started job</value>
    public static Endpoint<DrainRequest, JobView> DrainDisk { get; } =
        new($"POST /v1/nodes/{NodeName}/disks/{DiskName}/drain");

    /// <summary>Stop using a disk that has no replicas; its files stay</summary>
    /// <value>The disk is removed</value>
    public static Endpoint<Nothing, Nothing> RemoveDisk { get; } =
        new($"DELETE /v1/nodes/{NodeName}/disks/{DiskName}");
}
