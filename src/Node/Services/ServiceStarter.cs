using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Uring;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Services;

/// <summary>
/// Brings the volumes of a service that has no host to one node, with a filesystem for each mount point. If
/// that fails, it detaches what it knows that it has attached.
/// </summary>
internal sealed class ServiceStarter(ClusterAccess cluster, string name, ServiceDefinition service)
{
    private static readonly TimeSpan s_rivalPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_rivalLimit = TimeSpan.FromSeconds(10);

    // The time from another command's attach until it begins to format. Some refusals come that much later.
    private static readonly TimeSpan s_formatLimit = TimeSpan.FromSeconds(3);

    /// <param name="before">The state in which the service had no host.</param>
    /// <param name="wanted">The name of the host; null to choose one.</param>
    /// <param name="start">Starts the service, once its volumes are attached.</param>
    /// <returns>False if a simultaneous command has started a service of this name instead.</returns>
    public async Task<bool> TryStartAsync(ClusterState before, string? wanted, ClusterCommand start)
    {
        try
        {
            await StartAsync(wanted, start);
            return true;
        }
        catch (CommandException refused) when (refused.Code == ExitCode.Busy)
        {
            bool HasHost(ClusterState state) => state.Service(name)?.HostIn(state) is not null;
            bool HasRival(ClusterState state) => service.Volumes.Any(one =>
                state.Volume(one.Volume)?.Attachment is { IsTemporary: false, Service: null } now &&
                now.Epoch > before.Volume(one.Volume)?.Epoch);
            if (HasHost(await Polling.AskAsync(
                () => cluster.Metadata.ReadAsync(), state => !HasHost(state) && HasRival(state), s_rivalPause,
                s_rivalLimit, cluster.Time, CancellationToken.None)))
            {
                return false;
            }

            throw;
        }
    }

    /// <summary>Makes sure that its host can run it or, if it has none, that some node can.</summary>
    public async Task CheckAsync(NodeRecord? host, bool probesAddress) => await ChooseAsync(
        host is null
            ? HostsFor(await cluster.ReadAsync(default, QueryTimeout.Short), [], wanted: null) : [host],
        probesAddress);

    private async Task StartAsync(string? wanted, ClusterCommand start)
    {
        ObservedCluster observed = await cluster.ReadAsync(CancellationToken.None, QueryTimeout.Short);
        VolumeRecord[] volumes =
            [.. service.Volumes.Select(one => VolumeIn(observed.State, one.Volume).Filled())];
        NodeRecord host = await ChooseAsync(HostsFor(observed, volumes, wanted), probesAddress: true);
        bool hasDevices = observed.ReportOf(host.Id)?.HasDevices != false;
        List<VolumeRecord> attached = [];
        try
        {
            // A volume that has been attached once is not known to be blank, so blank ones come last.
            foreach ((VolumeRecord volume, ServiceVolume part) in
                volumes.Zip(service.Volumes).OrderBy(one => IsBlank(one.First)))
            {
                if (volume.Attachment is not { IsTemporary: false })
                {
                    var request = new PeerAttachRequest
                    {
                        Volume = volume.Name, IsDevice = hasDevices, Nbd = hasDevices ? null : "",
                        IsForService = true,
                    };

                    // Somebody else may have attached it since the read above, and written to it.
                    if ((await cluster.AttachAsync(host, request, CancellationToken.None)).IsNew)
                    {
                        attached.Add(volume);
                    }
                }

                if (part.Mount is not null)
                {
                    await PrepareFilesystemAsync(host, volume, part, isOwn: attached.Contains(volume));
                }
            }

            _ = await cluster.ExecuteAsync(start, default);
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            await Task.WhenAll(attached.Select(volume => DetachAsync(volume, host)))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    // isOwn tells whether this command has made the volume's attachment.
    private async Task PrepareFilesystemAsync(
        NodeRecord host, VolumeRecord volume, ServiceVolume part, bool isOwn)
    {
        var request = new PeerFilesystemRequest(part, isOwn && IsBlank(volume) ? volume.Id : null);

        // A first attachment may be that of a simultaneous command, which is about to format the volume.
        bool mayGetFormatted = !isOwn && volume.Epoch <= ClusterRules.EpochsAtOnce;
        _ = await new Retry(s_rivalPause, cluster.Time) { Limit = s_formatLimit }.CallAsync(
            () => cluster.AskAsync(host.Id, NodeRpcs.PrepareFilesystem, request, default),
            busy => mayGetFormatted && ExitCodes.Of(busy) == ExitCode.Busy, CancellationToken.None);
    }

    private static bool IsBlank(VolumeRecord volume) => volume is { Epoch: 0, Origin: null, Restored: null };

    // The nodes that may become the host, the best one first.
    private NodeRecord[] HostsFor(ObservedCluster observed, VolumeRecord[] volumes, string? wanted)
    {
        ClusterState state = observed.State;
        NodeRecord? host = wanted is null ? null : DataNodeIn(state, wanted);
        foreach ((VolumeRecord volume, ServiceVolume part) in volumes.Zip(service.Volumes))
        {
            if (volume.Attachment is not { IsTemporary: false } now)
            {
                continue;
            }

            host ??= state.Node(now.Node)!;
            if (volume.Sharing is not null || now.Nvme is not null ||
                (part.Mount is not null && !now.IsDevice))
            {
                throw CommandException.Unchanged(
                    $"volume {volume.Name} is attached in a way that this service cannot use",
                    $"detach it first: qublk volume detach {volume.Name}");
            }

            if (now.Node != host.Id)
            {
                throw CommandException.Unchanged(
                    $"volume {volume.Name} is attached to node {state.Node(now.Node)?.Name}, " +
                    $"not to {host.Name}",
                    $"move it first: qublk volume move {volume.Name} {host.Name}");
            }
        }

        if (host is not null)
        {
            return ClusterRules.ProblemOfStanding(host) is { } problem
                ? throw CommandException.Unchanged(problem) : [host];
        }

        return
        [
            .. state.Nodes.Where(node => node.TakesData && observed.ReportOf(node.Id) is not null)
                .OrderByDescending(
                    node => volumes.Count(one => one.Replicas.Any(replica => replica.Node == node.Id)))
                .ThenBy(node => node.Id != cluster.Node.Identity.Node),
        ];
    }

    private async Task<NodeRecord> ChooseAsync(NodeRecord[] hosts, bool probesAddress)
    {
        List<string> problems = [];
        foreach (NodeRecord node in hosts)
        {
            ServiceFitness answer = await cluster.AskAsync(
                node.Id, NodeRpcs.CheckService, new(name, service, probesAddress), default);
            if (answer.Problem is null)
            {
                return node;
            }

            problems.Add($"node {node.Name} {answer.Problem}");
        }

        throw CommandException.Unchanged(problems.FirstOrDefault("no active node answers") +
            (problems.Count > 1 ? "; no other node can run the service either" : ""));
    }

    // A simultaneous command may have attached the volume too, and started its service.
    private async Task DetachAsync(VolumeRecord before, NodeRecord host)
    {
        ClusterState state = await cluster.Metadata.ReadAsync();
        if (state.Volume(before.Name)?.Attachment is { Service: null })
        {
            var request = new PeerDetachRequest(before.Name, IsForced: false) { IsOnlyForService = true };

            // udev has a new device open for a moment.
            await new Retry(TimeSpan.FromMilliseconds(200), cluster.Time) { Limit = TimeSpan.FromSeconds(3) }
                .CallAsync(
                    () => cluster.AskAsync(host.Id, NodeRpcs.Detach, request, CancellationToken.None),
                    busy => ExitCodes.Of(busy) == ExitCode.Busy, CancellationToken.None);
            await ClearIfLostAsync(before, host);
        }
    }

    // A host that has lost this command's attachment leaves its record behind. So does one that spares it.
    private async Task ClearIfLostAsync(VolumeRecord before, NodeRecord host)
    {
        ClusterState state = await cluster.Metadata.ReadAsync();
        if (state.VolumeWithId(before.Id) is not { Attachment: { Service: null } own, Sharing: null } now ||
            own.Node != host.Id || now.Epoch != before.Epoch + ClusterRules.EpochsAtOnce)
        {
            return;
        }

        ObservedCluster observed = await cluster.ObserveAsync(
            state, cluster.Metadata.Leader, node => node.Id == host.Id, QueryTimeout.Short, default);
        if (observed.ReportOf(host.Id) is not null && observed.AttachmentOf(now) is null)
        {
            _ = await cluster.ExecuteAsync(new DetachVolume(now.Name, own.Epoch).For(now.Id), default);
        }
    }
}
