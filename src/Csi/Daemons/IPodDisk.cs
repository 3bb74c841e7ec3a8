using Ublk.ControlPlane.Client;

namespace Ublk.Csi.Daemons;

/// <summary>The disk of the chart's value daemon.diskFile, which takes the data directory's place.</summary>
internal interface IPodDisk
{
    /// <summary>Returns its directory; null if there is no file yet, or it cannot be mounted.</summary>
    Task<string?> MountAsync();

    /// <summary>Makes or grows it, and ends when the node has it.</summary>
    Task AddAsync(AdminClient daemon, CancellationToken ending);
}
