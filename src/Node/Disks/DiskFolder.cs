namespace Ublk.Node.Disks;

/// <summary>A folder for replicas that a node of this cluster has made on one of its disks.</summary>
internal sealed record DiskFolder(string Path, uint Node, string Disk, bool HasImages);
