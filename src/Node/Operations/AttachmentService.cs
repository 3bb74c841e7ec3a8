using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Volumes;
using Ublk.Node.Volumes.Nvme;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>Attaches, detaches and moves volumes, and shares them for a live migration.</summary>
internal sealed class AttachmentService(ClusterAccess cluster, RecentEvents events)
{
    public void Map(AdminRoutes routes)
    {
        routes.Map(VolumeApi.AttachVolume, (call, request) => AttachAsync(call.Volume, request, call.Ended));
        routes.Map(VolumeApi.DetachVolume, (call, request) => DetachAsync(call.Volume, request, call.Ended));
        routes.Map(VolumeApi.MoveVolume, (call, request) => MoveAsync(call.Volume, request, call.Ended));
        routes.Map(VolumeApi.ShareVolume, (call, request) => ShareAsync(call.Volume, request, call.Ended));
        routes.Map(
            VolumeApi.UnshareVolume, (call, request) => UnshareAsync(call.Volume, request, call.Ended));
    }

    public async Task<VolumeView> AttachAsync(
        string volume, AttachRequest request, CancellationToken cancellationToken)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        AttachmentRecord? now = VolumeIn(state, volume).Filled().Attachment;
        NodeRecord node = DataNodeIn(state, request.Node ?? state.Node(cluster.Node.Identity.Node)!.Name);
        bool isRepeated = now is { IsTemporary: false } && now.Node == node.Id;
        if (!isRepeated && ClusterRules.ProblemOfStanding(node) is { } problem)
        {
            throw new CommandException(ExitCode.Busy, problem);
        }

        AttachmentRules.RequireNoService(isRepeated ? null : VolumeIn(state, volume));
        AttachmentRules.RequireNotReserved(state, new() { Volume = volume }, isForService: false);
        AttachmentRules.RequireHolder(state, VolumeIn(state, volume), request.Holder, node.Id);
        if (request.TakesOver)
        {
            request = Inheriting(request, VolumeIn(state, volume), node);
            RequestRules.RequireProtectedNbd(request);
        }

        NvmeOperations.RequireSecret(VolumeIn(state, volume), request);
        await RefuseHopelessAsync(VolumeIn(state, volume), request, cancellationToken);
        SecureNbd? secure = null;
        if (request.TlsCert is { } certificate)
        {
            secure = new SecureNbd(request.Nbd!, certificate, request.TlsKey!, request.TlsCa!);
        }

        await cluster.AttachAsync(
            node,
            new PeerAttachRequest
            {
                Volume = volume, IsDevice = request.Ublk, TakesOver = request.TakesOver,
                Nbd = secure is null ? request.Nbd : null, SecureNbd = secure, VhostUser = request.VhostUser,
                Holder = request.Holder, IsReadOnly = request.IsReadOnly == true,
                Nvme = NvmeOperations.OrderOf(request),
            },
            cancellationToken);
        return await cluster.ChangedVolumeAsync(volume, cancellationToken);
    }

    public async Task<VolumeView> DetachAsync(
        string volume, DetachRequest request, CancellationToken cancellationToken)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        VolumeRecord record = VolumeIn(state, volume);
        AttachmentRules.RequireHolder(state, record, request.Holder, taker: null);
        if (record.Attachment?.Nvme is not null && !request.IsForced &&
            (await cluster.ReadForAsync(volume, cancellationToken)).IsHostConnected(record))
        {
            throw NvmeFrontend.InUse(volume);
        }

        if (record.Attachment is { } attachment && !(attachment.IsTemporary && request.Holder is not null))
        {
            await cluster.DetachAsync(volume, attachment, request.IsForced, cancellationToken);
        }

        // A failover is quicker than the wait for a silent node.
        VolumeView view = await cluster.ChangedVolumeAsync(volume, cancellationToken);
        if (request is { IsForced: true, Holder: null } && view.Attachment is { } next &&
            cluster.Metadata.State.VolumeWithId(record.Id)?.Attachment is { IsTemporary: false })
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {volume} was attached to node {next.Node} meanwhile",
                $"to detach it there, run: qublk volume detach {volume}");
        }

        return view;
    }

    public async Task<VolumeView> MoveAsync(
        string volume, MoveRequest request, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        VolumeRecord record = VolumeIn(observed.State, volume).Filled();
        NodeRecord to = DataNodeIn(observed.State, request.Node);
        AttachmentRecord from = record.Attachment ?? throw new CommandException(ExitCode.Busy,
            $"volume {volume} is not attached", $"use: qublk volume attach {volume} --node {to.Name}");
        if (from.Node == to.Id)
        {
            return observed.ViewOf(record);
        }

        if (ProblemOfHost(observed, to) is { } problem)
        {
            throw new CommandException(ExitCode.Busy, problem);
        }

        // An operator who stops waiting must not leave the volume detached.
        await cluster.MoveAsync(volume, from, to, CancellationToken.None);
        events.Add(EventKinds.VolumeMoved, volume, $"volume {volume} is attached to node {to.Name} now");
        return await cluster.ChangedVolumeAsync(volume, cancellationToken);
    }

    public async Task<VolumeView> ShareAsync(
        string volume, ShareRequest request, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        ClusterState state = observed.State;
        (VolumeRecord record, NodeRecord to) = (VolumeIn(state, volume), DataNodeIn(state, request.Node));
        if ((SharingRules.ProblemOfSharing(state, record, to) ?? ProblemOfNewSharing(observed, record, to))
            is { } problem)
        {
            throw new CommandException(ExitCode.Busy, problem);
        }

        // The second node cannot know this. A new sharing needs the host's report anyway.
        AttachmentRules.RequireNotReserved(
            state, new() { Volume = volume }, observed.AttachmentOf(record)?.IsForService == true);
        if (record.Attachment!.Node == to.Id)
        {
            return observed.ViewOf(record);
        }

        PeerAttachRequest peerRequest = record.AttachmentOn(to.Id) is { } known
            ? PeerAttachRequest.As(volume, known) : cluster.PeerRequestFor(volume, record.Attachment, to);
        if (peerRequest.Nbd is not null && NbdAddress.IsTcp(request.Nbd) && request.IsInsecure != true)
        {
            throw new CommandException(ExitCode.Usage,
                NbdAddress.RiskOf(request.Nbd!), "use a unix socket, or accept that with --insecure");
        }

        if (request.IsInsecure == true && peerRequest.SecureNbd is not null)
        {
            throw new CommandException(ExitCode.Usage,
                $"volume {volume} has TLS, and keeps it on the second node", "omit --insecure");
        }

        if (record.IsStandbyNode(to.Id) && At(request.Nbd, peerRequest) != peerRequest)
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {volume} is shared with node {to.Name} at another NBD address",
                $"to change that, first use: qublk volume unshare {volume} {to.Name}");
        }

        await SharingCheck.RequireSafeAsync(cluster, observed, record, cancellationToken);
        _ = await cluster.AskAsync(
            to.Id, NodeRpcs.Attach, At(request.Nbd, peerRequest) with { IsShare = true }, cancellationToken);
        return await cluster.ChangedVolumeAsync(volume, cancellationToken);
    }

    public async Task<VolumeView> UnshareAsync(
        string volume, UnshareRequest request, CancellationToken cancellationToken)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        (VolumeRecord record, NodeRecord node) = (VolumeIn(state, volume), NodeIn(state, request.Node));
        if (SharingRules.ProblemOfUnsharing(state, record, node.Id) is { } problem)
        {
            throw new CommandException(ExitCode.Busy, problem);
        }

        if (record.AttachmentOn(node.Id) is not null)
        {
            await LeaveSharingAsync(volume, node, request.IsForced, cancellationToken);

            // The node has recorded it already, unless it does not answer or has lost the volume.
            _ = await cluster.ExecuteAsync(
                new UnshareVolume(volume, node.Id).For(record.Id), cancellationToken);
        }

        return await cluster.ChangedVolumeAsync(volume, cancellationToken);
    }

    // Fills in what a takeover leaves open, so that a hurried operator opens no door by omission.
    private AttachRequest Inheriting(AttachRequest request, VolumeRecord volume, NodeRecord to)
    {
        if ((volume.AttachmentOn(to.Id) ?? volume.Attachment) is not { IsTemporary: false } now)
        {
            return request.HasFrontends() ? request : request with { Ublk = true };
        }

        var former = AttachRequest.Of(now);
        if (!request.HasFrontends())
        {
            PeerAttachRequest moved = cluster.PeerRequestFor(volume.Name, now, to);
            request = former with
            {
                Nbd = moved.SecureNbd?.Address ?? moved.Nbd, TakesOver = true, Holder = request.Holder,
                IsReadOnly = request.IsReadOnly,
            };
        }
        else if (request is { Nbd: not null, TlsCert: null, IsInsecure: not true })
        {
            request = request with { TlsCert = former.TlsCert, TlsKey = former.TlsKey, TlsCa = former.TlsCa };
        }

        return request with { IsReadOnly = request.IsReadOnly ?? former.IsReadOnly };
    }

    // A takeover would wait for the replica that went on alone, and then blame the network.
    private async Task RefuseHopelessAsync(
        VolumeRecord volume, AttachRequest request, CancellationToken cancellationToken)
    {
        if (request.TakesOver && volume.Wanted is not null &&
            (await cluster.ExplainAsync(volume.Name, cancellationToken)).Findings
            .FirstOrDefault(finding => finding.Code == FindingCode.TakeoverImpossible) is { } reason)
        {
            throw new CommandException(ExitCode.TimedOut, $"nothing was changed: {reason.Text}");
        }
    }

    private async Task LeaveSharingAsync(
        string volume, NodeRecord node, bool isForced, CancellationToken cancellationToken)
    {
        // A host that is off does not refuse connections, and its partner's clients may be waiting.
        ObservedCluster observed = await cluster.ObserveAsync(
            cluster.Metadata.State, cluster.Metadata.Leader, one =>
                one.Id == node.Id, QueryTimeout.Long, cancellationToken);
        try
        {
            if (observed.ReportOf(node.Id) is null)
            {
                throw new CommandException(ExitCode.TimedOut, $"node {node.Name} does not answer");
            }

            await cluster.AskAsync(
                node.Id, NodeRpcs.Detach, new PeerDetachRequest(volume, isForced) { IsUnshare = true },
                cancellationToken);
        }
        catch (CommandException silent) when (silent.Code == ExitCode.TimedOut)
        {
            if (!isForced)
            {
                throw new CommandException(ExitCode.TimedOut,
                    silent.Message,
                    $"if nothing there uses the volume any more: qublk volume unshare {volume} {node.Name} " +
                    "--force");
            }
        }
    }

    private static string? ProblemOfNewSharing(ObservedCluster observed, VolumeRecord volume, NodeRecord to)
    {
        if (volume.AttachmentOn(to.Id) is not null)
        {
            return null;
        }

        if (ProblemOfHost(observed, to) is { } problem)
        {
            return problem;
        }

        if (observed.AttachmentOf(volume) is null)
        {
            return $"volume {volume.Name} is not served where it is attached; " +
                $"see 'qublk volume explain {volume.Name}'";
        }

        return null;
    }

    private static string? ProblemOfHost(ObservedCluster observed, NodeRecord node) =>
        ClusterRules.ProblemOfStanding(node) ?? (observed.ReportOf(node.Id) is null
            ? $"node {node.Name} does not answer; see 'qublk node list'" : null);

    private static PeerAttachRequest At(string? nbd, PeerAttachRequest peerRequest)
    {
        if (nbd is null)
        {
            return peerRequest;
        }

        if (peerRequest.SecureNbd is { } secure)
        {
            return peerRequest with { SecureNbd = secure with { Address = nbd } };
        }

        if (peerRequest.Nbd is not null)
        {
            return peerRequest with { Nbd = nbd };
        }

        throw new CommandException(ExitCode.Usage,
            $"volume {peerRequest.Volume} has no NBD export, so it gets none on the second node",
            "omit --nbd");
    }
}
