using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Nvme;

/// <summary>What every node tells a volume's host.</summary>
/// <param name="Id">The UUID of the subsystem and of its one namespace.</param>
/// <param name="Serial">At most 20 characters.</param>
/// <param name="Host">The NQN of the only host that may connect.</param>
/// <param name="Key">The key that it must prove, in Base64; null for none.</param>
/// <param name="Namespace">The namespace ID. It changes when the host must not go on with what it knows.
/// </param>
public sealed record NvmeExport(
    Guid Id, string Serial, string Host, string? Key, BlockLimits Limits, uint Namespace, long SizeBytes)
{
    /// <summary>An ended namespace ID that a returning host may still use; 0 for none.</summary>
    public uint FencedNamespace { get; init; }

    /// <summary>The machine that has used the volume; null if none is recorded.</summary>
    public NvmeMachine? Machine { get; init; }
}

/// <summary>What a node knows of a volume. Asked on the volume's loop, and must not block.</summary>
public interface INvmeVolume
{
    /// <summary>Null if no host may use it.</summary>
    NvmeExport? Export { get; }

    /// <summary>Whether the node would learn of a change.</summary>
    bool IsCurrent { get; }
}

/// <summary>The volume's writer, on the node that has it.</summary>
/// <param name="Target">Takes more than <see cref="NvmeProtocol.QueueDepth"/> requests.</param>
/// <param name="Namespace">The only namespace ID whose requests may reach the target.</param>
/// <param name="CanAnswer">False while requests would wait for other nodes.</param>
public sealed record NvmeWriter(IBlockTarget Target, PayloadPool Pool, uint Namespace, Func<bool> CanAnswer);

/// <summary>A host's connection to one node.</summary>
/// <param name="IsOptimized">Whether requests are served on it.</param>
/// <param name="IsFenced">Whether the host goes on using a namespace that has ended.</param>
/// <param name="KeepAliveMs">After this time the host leaves a silent node; 0 for never.</param>
/// <param name="Source">The IP address from which the host is connected.</param>
public sealed record NvmePath(bool IsOptimized, bool IsFenced, uint KeepAliveMs, string Source);

/// <summary>An entry of the discovery log: one subsystem at one node.</summary>
/// <param name="Address">An IP address without brackets, or a host name.</param>
/// <param name="IsSilent">The log does not show it, but a host gets a notice when it changes.</param>
public readonly record struct NvmeDiscoveryEntry(
    Guid Subsystem, ushort Node, string Address, int Port, bool IsSilent = false);

/// <summary>A connection that has not proved the volume's secret.</summary>
/// <param name="Reason">A clause, with "it" for the host.</param>
public sealed record NvmeFailedProof(string Address, string Reason);
