using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>How a node is reached now, and what its program supports.</summary>
/// <param name="Address">HOST:PORT.</param>
/// <param name="DataAddress">Where it prefers replication traffic, HOST:PORT; null for its address.</param>
/// <param name="Level">The level of its program (<see cref="ClusterState.Level"/>).</param>
/// <param name="Version">Of two contacts of a node, the one with the higher version is the newer.</param>
internal sealed record NodeContact(uint Node, string Address, string? DataAddress, int Level, long Version)
{
    /// <summary>The IP address and port at which it listens for NVMe hosts; null for none.</summary>
    public string? Nvme { get; init; }

    /// <summary>The contact with other addresses; null leaves one unchanged.</summary>
    /// <param name="address">HOST:PORT, checked.</param>
    /// <param name="dataHost">A checked host; empty for none.</param>
    public NodeContact At(string? address, string? dataHost) => this with
    {
        Address = address ?? Address,
        DataAddress = NodePorts.WithPortOf(dataHost ?? DataAddress, address ?? Address),
    };
}
