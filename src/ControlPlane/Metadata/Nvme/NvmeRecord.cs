using System.Text.Json.Serialization;
using Ublk.Frontend.Nvme;

namespace Ublk.ControlPlane.Metadata.Nvme;

/// <summary>
/// A volume's last export over NVMe/TCP. It is in force while the attachment names its host, and outlasts a
/// detach so that the next export gets another namespace ID.
/// </summary>
/// <param name="Host">The host's NQN.</param>
/// <param name="Namespace">
/// The namespace ID, which each request names. A reconnect looks like a first connect, so a new ID is the
/// only way to stop a host whose cache no longer matches the volume.
/// </param>
/// <param name="SizeBytes">The size in force.</param>
internal sealed record NvmeRecord(string Host, uint Namespace, long SizeBytes)
{
    /// <summary>The key that the host must prove, in Base64; null for none. Every node has it.</summary>
    public string? Key { get; init; }

    /// <summary>Whether the host sends no flushes, so that every write must be durable.</summary>
    public bool IsWriteThrough { get; init; }

    /// <summary>Writes up to this epoch are no news to the host; 0 until the namespace is served.</summary>
    public ulong Epoch { get; init; }

    /// <summary>The last namespace of this export that was served and then fenced; null for none.</summary>
    public uint? FencedNamespace { get; init; }

    /// <summary>The only machine with the host's NQN that may connect; null until one was served.</summary>
    public NvmeMachine? Machine { get; init; }
}

/// <summary>Records the first machine that an export has served, or more about that machine.</summary>
internal sealed record RecordNvmeMachine(string Volume, NvmeSighting Sighting) : ClusterCommand, INamesVolume;

/// <summary>What an attach does to a volume's export. By default it continues the one in force.</summary>
internal sealed record NvmeOrder(string Host)
{
    /// <summary>Whether it may begin an export, as only an operator's attach may.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool MayBegin { get; init; }

    /// <summary>Empty for no key; null for the one that this host had last.</summary>
    public string? Key { get; init; }

    /// <summary>The namespace that the writer has found fit to serve in its new epochs.</summary>
    public uint? Serves { get; init; }

    /// <summary>Whether the namespace ends, and the host gets a new one.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Fences { get; init; }

    public static NvmeOrder? Continuing(string? host) => host is null ? null : new(host);
}
