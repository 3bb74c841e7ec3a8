using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Whether the cluster may take absent replicas out of a volume's group by itself.</summary>
/// <remarks>openapi.json explains each word.</remarks>
[JsonConverter(typeof(JsonStringEnumConverter<DegradePolicy>))]
internal enum DegradePolicy
{
    /// <summary>The volume stops without its write quorum.</summary>
    Never,
    /// <summary>It goes on with fewer replicas, if that loses no acknowledged write.</summary>
    Auto,
}

/// <summary>
/// Lets some replicas go on without the consent of the others (docs/internals/replication.md, section 12).
/// Only the writer proposes it, because only it knows which replicas are whole.
/// </summary>
/// <param name="Epoch">The epoch of the proposer's attachment.</param>
/// <param name="Configuration">The expected number of the configuration.</param>
/// <param name="Survivors">The replicas that go on.</param>
internal sealed record ExcludeReplicas(
    string Volume, ulong Epoch, ulong Configuration, IReadOnlyList<uint> Survivors)
    : ClusterCommand, INamesVolume;

/// <summary>
/// Ends <see cref="VolumeRecord.IsLatched"/>: all wanted replicas follow the writer in this configuration.
/// </summary>
/// <param name="Version">The expected version of the record.</param>
internal sealed record UnlatchVolume(string Volume, ulong Version) : ClusterCommand;
