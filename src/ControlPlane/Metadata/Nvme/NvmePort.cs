using System.Net;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata.Nvme;

/// <summary>Where hosts reach a node by NVMe/TCP.</summary>
/// <param name="Host">An IP address without brackets, or a name.</param>
internal sealed record NvmePort(NodeRecord Node, string Host, int Port)
{
    public const int Default = 4420;

    public string Address => Host.Contains(':') ? $"[{Host}]:{Port}" : $"{Host}:{Port}";

    /// <summary>Those of all nodes that had the setting when they last started.</summary>
    public static IEnumerable<NvmePort> All(ClusterState state, AddressBook? addresses)
    {
        foreach (NodeRecord node in state.Nodes.Where(node => node is { IsMember: true, IsWitness: false }))
        {
            if (addresses?.Of(node) is { Nvme: { } text, Address: var own } &&
                IPEndPoint.TryParse(text, out IPEndPoint? at))
            {
                yield return new(node, HostOf(at, own), at.Port);
            }
        }
    }

    /// <summary>A node that listens on all addresses is reached at the host of its own address.</summary>
    public static string HostOf(IPEndPoint at, string own) =>
        HostPort.IsWildcard(at.Address) ? HostPort.HostOf(own).Trim('[', ']') : $"{at.Address}";
}
