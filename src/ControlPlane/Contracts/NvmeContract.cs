namespace Ublk.ControlPlane.Contracts;

/// <summary>The state of an NVMe host's path to one node.</summary>
/// <remarks>openapi.json explains each word.</remarks>
internal enum NvmePathState
{
    /// <summary>The node does not answer.</summary>
    Unknown,

    /// <summary>The host is not connected to the node.</summary>
    Unconnected,

    /// <summary>The host is connected, and could use the path after a failover.</summary>
    Inaccessible,

    /// <summary>The node serves the host's requests.</summary>
    Optimized,

    /// <summary>The host's writes fail, because it must not go on with what it has cached.</summary>
    Fenced,
}

/// <summary>An NVMe host's path to one node.</summary>
/// <param name="Node">Name of the node.</param>
/// <param name="Address">Where the node serves NVMe/TCP: HOST:PORT.</param>
/// <param name="State">Its state.</param>
/// <param name="KeepAliveMs">The host's keep-alive timeout, 0 for none; null if it is not connected.</param>
/// <param name="Source">The IP address from which the host is connected; null if that is not known.</param>
internal sealed record NvmePathView(
    string Node, string Address, NvmePathState State, long? KeepAliveMs = null, string? Source = null)
{
    /// <summary>Whether the host is known to be connected.</summary>
    public bool IsConnected() => State > NvmePathState.Unconnected;
}

/// <summary>An attempt to connect that has failed for its secret.</summary>
/// <param name="Address">The IP address from which it came.</param>
/// <param name="Reason">What was wrong, for people.</param>
/// <param name="At">When it was refused.</param>
internal sealed record NvmeSecretRefusal(string Address, string Reason, DateTimeOffset At);

/// <summary>A volume's export over NVMe/TCP.</summary>
internal sealed record NvmeView
{
    /// <summary>The keep-alive timeout that the connect command sets.</summary>
    public const int KeepAliveSeconds = 2;

    /// <summary>The NQN of the one host that may connect.</summary>
    public required string Host { get; init; }

    /// <summary>The volume's NQN.</summary>
    public required string Subsystem { get; init; }

    /// <summary>The path of the volume's device on the host.</summary>
    public required string Device { get; init; }

    /// <summary>The command that connects the host; null if no node serves NVMe/TCP.</summary>
    public string? Connect { get; init; }

    /// <summary>Identifies the secret that the host must prove; null for none.</summary>
    public string? SecretFingerprint { get; init; }

    /// <summary>The IP address of a second machine that was refused within a minute; null for none.</summary>
    public string? RefusedAddress { get; init; }

    /// <summary>The serving node's last refusal since the host was connected to it; null for none.</summary>
    public NvmeSecretRefusal? SecretRefusal { get; init; }

    /// <summary>One path for each node that serves NVMe/TCP.</summary>
    public required IReadOnlyList<NvmePathView> Paths { get; init; }
}

/// <summary>A host that is connected to the reporting node.</summary>
/// <param name="Volume">Name of its volume.</param>
/// <param name="Source">The host's IP address.</param>
internal sealed record NvmePathReport(
    string Volume, NvmePathState State, long KeepAliveMs, string? Source = null);
