using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Frontend.Nvme;
using Ublk.Node.Volumes.Nvme;
using Ublk.Uring;

namespace Ublk.Node.Operations;

/// <summary>What an operator's commands show and do for a volume that has an NVMe host.</summary>
internal static class NvmeOperations
{
    // A node that has just had the volume, or has restarted, waits for the host's reconnect.
    private static readonly TimeSpan s_reconnectLimit = TimeSpan.FromSeconds(12);
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(250);

    public static NvmeOrder? OrderOf(AttachRequest request) => request.Nvme is not { } host ? null : new(host)
    {
        MayBegin = true,
        Key = request.NvmeSecret is [_, ..] secret ? NvmeSecret.KeyOf(secret, host) : request.NvmeSecret,
    };

    /// <summary>Refuses a new export that would lack a secret only because the request names none.</summary>
    public static void RequireSecret(VolumeRecord volume, AttachRequest request)
    {
        if (request is { Nvme: { } host, NvmeSecret: null } && volume.NvmeExport()?.Host != host &&
            (volume.Nvme?.Host != host || volume.Nvme.Key is null))
        {
            throw new CommandException(ExitCode.Usage, RequestRules.RiskOfNvme(volume.Name),
                "add --nvme-secret FILE, or accept that with --nvme-secret none");
        }
    }

    public static bool IsHostConnected(this ObservedCluster observed, VolumeRecord volume) =>
        observed.State.Nodes.Any(node => observed.NvmePathOf(volume, node.Id) is not null);

    /// <summary>Null for a volume without an NVMe host.</summary>
    public static NvmeView? ViewOf(ObservedCluster observed, VolumeRecord volume)
    {
        if (volume.NvmeExport() is not { } export)
        {
            return null;
        }

        IReadOnlyList<NvmePort> ports = observed.NvmePorts;
        NvmePort? first = ports.OrderBy(port => observed.ReportOf(port.Node.Id) is null).FirstOrDefault();
        var id = Guid.Parse(volume.Id);
        return new NvmeView
        {
            Host = export.Host,
            Subsystem = NvmeProtocol.NameOf(id),
            Device = $"/dev/disk/by-id/nvme-uuid.{id}",
            Connect = first is null ? null : ConnectCommand(export, first),
            SecretFingerprint = NvmeSecret.FingerprintOf(export.Key),
            RefusedAddress = observed.AttachmentOf(volume)?.RefusedNvmeAddress,
            SecretRefusal = observed.AttachmentOf(volume)?.NvmeSecretRefusal,
            Paths = [.. ports.Select(port => PathOf(observed, volume, port))],
        };
    }

    /// <summary>
    /// Moves a volume by a takeover. It is never detached in between, so its host is not withdrawn, and does
    /// not wait for ever if this node dies.
    /// </summary>
    public static async Task MoveAsync(
        ClusterAccess cluster, PeerAttachRequest request, NodeRecord to, CancellationToken cancellationToken)
    {
        string? obstacle = await Polling.AskAsync(
            async () =>
                ObstacleOf(await cluster.ReadForAsync(request.Volume, cancellationToken), request.Volume, to),
            found => found is not null, s_lookPause, s_reconnectLimit, cluster.Time, cancellationToken);
        if (obstacle is not null)
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {request.Volume} was not moved, because {obstacle}",
                $"see 'qublk volume explain {request.Volume}'");
        }

        _ = await cluster.AskAsync(
            to.Id, NodeRpcs.Attach, request with { TakesOver = true }, cancellationToken);
    }

    private static string? ObstacleOf(ObservedCluster observed, string name, NodeRecord to)
    {
        VolumeRecord volume = ClusterAccess.VolumeIn(observed.State, name);
        if (observed.ReportOf(to.Id) is { NvmePaths: null })
        {
            throw NvmeFrontend.IsOff(to.Name);
        }

        // Only the operator may decide to take a volume from a node that may have its last writes.
        if (volume.Attachment is { } now && observed.ReportOf(now.Node) is null)
        {
            return $"its node {observed.State.Node(now.Node)?.Name} does not answer";
        }

        if (WriterNeeds.ShortageOf(volume, one => observed.StatusOf(volume, one) is { IsOpen: true })
            is not null)
        {
            return "a new writer would not reach enough of its replicas";
        }

        return observed.IsHostConnected(volume) && observed.NvmePathOf(volume, to.Id) is null
            ? $"its NVMe host is not connected to node {to.Name}" : null;
    }

    private static NvmePathView PathOf(ObservedCluster observed, VolumeRecord volume, NvmePort port)
    {
        NvmePathReport? path = observed.NvmePathOf(volume, port.Node.Id);
        NvmePathState absent =
            observed.ReportOf(port.Node.Id) is null ? NvmePathState.Unknown : NvmePathState.Unconnected;
        return new(port.Node.Name, port.Address, path?.State ?? absent, path?.KeepAliveMs, path?.Source);
    }

    // It notices a silent node soon, reconnects each second, and never gives a path up.
    private static string ConnectCommand(NvmeRecord export, NvmePort port) =>
        $"nvme connect-all -t tcp -a {port.Host} -s {port.Port} -k {NvmeView.KeepAliveSeconds} -c 1 -l -1 " +
        $"-q {ShellWord.Quote(export.Host)}";
}
