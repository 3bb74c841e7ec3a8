namespace Ublk.ControlPlane.Explain;

/// <content>The findings about a volume's NVMe host.</content>
internal static partial class FindingCode
{
    /// <summary>
    /// The NVMe host's writes fail, because the volume has lost some of them, or has had another writer.
    /// </summary>
    /// <remarks>On the host, disconnect the volume, unmount it, connect again and check its data.</remarks>
    public const string NvmeHostFenced = "nvme-host-fenced";

    /// <summary>A second machine with the NVMe host's NQN tries to connect, and is refused.</summary>
    /// <remarks>
    /// Disconnect it, and give it its own NQN. If it replaces the first, detach the volume and attach it.
    /// </remarks>
    public const string NvmeSecondMachine = "nvme-second-machine";

    /// <summary>The NVMe host is connected, but not to the node that serves the volume.</summary>
    /// <remarks>
    /// Repair that link, or move the volume. With automatic failover, the cluster moves it after 15 s.
    /// </remarks>
    public const string NvmeWriterUnreached = "nvme-writer-unreached";

    /// <summary>The NVMe host has tried to connect with a wrong secret, or with none.</summary>
    /// <remarks>
    /// Connect with the volume's secret, or detach the volume and attach it with <c>--nvme-secret</c>.
    /// </remarks>
    public const string NvmeSecretRefused = "nvme-secret-refused";

    /// <summary>Two volumes ask one NVMe host for different secrets, but it connects with one.</summary>
    /// <remarks>Detach the volume with the wrong secret, and attach it with <c>--nvme-secret</c>.</remarks>
    public const string NvmeSecretsDiffer = "nvme-secrets-differ";

    /// <summary>The NVMe host lacks a path to a node, or only one node serves NVMe/TCP.</summary>
    /// <remarks>
    /// Set <c>nvme</c> on each node, and repeat the command that <c>qublk volume show VOLUME</c> prints.
    /// </remarks>
    public const string NvmePathMissing = "nvme-path-missing";

    /// <summary>The NVMe host would need more than 7 s to leave a silent node.</summary>
    /// <remarks>
    /// Disconnect it, and connect it with the command that <c>qublk volume show VOLUME</c> prints.
    /// </remarks>
    public const string NvmeSlowKeepAlive = "nvme-slow-keep-alive";

    /// <summary>The volume's NVMe host is connected to no node that answers.</summary>
    /// <remarks>On the host, run the command that <c>qublk volume show VOLUME</c> prints.</remarks>
    public const string NvmeUnconnected = "nvme-unconnected";

    /// <summary>Anybody who reaches a node and knows the NVMe host's NQN can use the volume.</summary>
    /// <remarks>Detach the volume, and attach it with <c>--nvme-secret FILE</c>.</remarks>
    public const string NvmeWithoutSecret = "nvme-without-secret";
}
