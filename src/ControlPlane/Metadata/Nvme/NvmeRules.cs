using Ublk.Frontend.Nvme;

namespace Ublk.ControlPlane.Metadata.Nvme;

/// <summary>Decides when an NVMe host may go on with a volume (docs/internals/frontends.md).</summary>
internal static class NvmeRules
{
    private const int MaxNameLength = 223;

    /// <summary>The export in force; null for none.</summary>
    public static NvmeRecord? NvmeExport(this VolumeRecord volume) =>
        volume.Attachment?.Nvme is null ? null : volume.Nvme;

    public static string? ProblemOfHost(string? host) =>
        host is { Length: > 4 and <= MaxNameLength } && host.StartsWith("nqn.", StringComparison.Ordinal) &&
        host.All(letter => letter is > ' ' and <= '~' and not ',')
            ? null
            : "that is not a host's NQN, which begins with 'nqn.'; the host has it in /etc/nvme/hostnqn";

    /// <summary>Whether an attach asks for the export that is in force.</summary>
    public static bool Continues(VolumeRecord volume, NvmeOrder? order, bool isReadOnly) =>
        volume.NvmeExport() is { } now && now.Host == order?.Host && now.Key == KeyOf(volume, order) &&
        volume.Attachment!.IsReadOnly == isReadOnly;

    /// <summary>The names of the volumes that ask this one's host for another secret.</summary>
    public static IEnumerable<string> WithOtherKey(ClusterState state, VolumeRecord volume) =>
        volume.NvmeExport() is not { Key: not null } own ? [] :
            from other in state.Volumes
            where other.NvmeExport() is { Key: { } key, Host: var host } && host == own.Host && key != own.Key
            select other.Name;

    /// <summary>Why a late or malformed attach is refused; null if it is neither.</summary>
    public static string? ProblemOf(VolumeRecord volume, AttachVolume attach) => attach switch
    {
        { Nvme: null } => null,
        not { IsDevice: false, Nbd: null, SecureNbd: null, VhostUser: null } =>
            "an NVMe host has its volume to itself",
        { Nvme.Key: { } key } when !System.Buffers.Text.Base64.IsValid(key) => "the NVMe key is malformed",
        { Nvme.MayBegin: true } => ProblemOfHost(attach.Nvme.Host),
        _ when Continues(volume, attach.Nvme, attach.IsReadOnly) => null,
        _ => $"volume {volume.Name} was detached from its NVMe host meanwhile",
    };

    /// <summary>The record after an attach that gets the epochs up to one.</summary>
    public static NvmeRecord? After(VolumeRecord volume, AttachVolume attach, ulong lastEpoch)
    {
        if (attach.Nvme is not { } order)
        {
            return volume.Nvme;
        }

        if (!Continues(volume, order, attach.IsReadOnly))
        {
            return new NvmeRecord(order.Host, NextNamespace(volume), volume.Configuration.SizeBytes)
            {
                Key = KeyOf(volume, order), IsWriteThrough = volume.Acknowledges == Acknowledgement.Durable,
            };
        }

        NvmeRecord now = volume.Nvme!;
        if (order.Fences)
        {
            uint? fenced = now.Epoch > 0 ? now.Namespace : now.FencedNamespace;
            return now with { Namespace = NextNamespace(volume), Epoch = 0, FencedNamespace = fenced };
        }

        // An epoch that this metadata has never given out may be that of another writer.
        return order.Serves == now.Namespace && attach.Above <= volume.Epoch
            ? now with { Epoch = lastEpoch } : now;
    }

    /// <summary>The record after a sighting; null if that is late, foreign or no news.</summary>
    public static NvmeRecord? AfterSighting(VolumeRecord volume, NvmeSighting seen) =>
        volume.NvmeExport() is { } now && now.Namespace == seen.Namespace &&
        NvmeMachine.After(now.Machine, seen) is var machine && machine != now.Machine
            ? now with { Machine = machine } : null;

    /// <summary>Whether the host may have unflushed writes that a former writer has acknowledged.</summary>
    /// <param name="nonce">The writer's run. The record of an earlier run may be out of date.</param>
    public static bool MayHaveUnflushed(VolumeRecord volume, ulong nonce) =>
        volume is { Attachment: { IsReadOnly: false } attachment, Nvme: { IsWriteThrough: false } export } &&
        (export.Epoch > 0 || attachment.Nonce != nonce);

    /// <summary>
    /// Gives a node whose writer has ended the epochs for a new one, because no operator's command would tell
    /// the host. Null if the volume is no longer that writer's.
    /// </summary>
    public static AttachVolume? Restart(
        VolumeRecord? volume, uint node, ulong nonce, ulong lastEpoch, bool fences) =>
        volume?.Attachment is { Nvme: { } host } now && now.Node == node && now.Epoch <= lastEpoch
            ? new(volume.Name, node, nonce, After: volume.Epoch, Above: lastEpoch)
            {
                TakesOver = true, IsReadOnly = now.IsReadOnly, Nvme = new(host) { Fences = fences },
            }
            : null;

    private static string? KeyOf(VolumeRecord volume, NvmeOrder order) => order.Key switch
    {
        null => volume.Nvme?.Host == order.Host ? volume.Nvme?.Key : null,
        "" => null,
        var key => key,
    };

    // No ID returns within 255 steps. They vary, so that restored metadata is unlikely to repeat a lost one.
    private static uint NextNamespace(VolumeRecord volume) => volume.Nvme is { } last
        ? (uint)((last.Namespace + (volume.Version % 251)) % NvmeProtocol.MaxNamespace) + 1 : 1;
}
