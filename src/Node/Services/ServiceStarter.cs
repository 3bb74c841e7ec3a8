using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Services;

/// <summary>
/// Brings the volumes of a service that has no host to one node, with a filesystem for each mount point. If
/// that fails, it detaches what it knows that it has attached.
/// </summary>
internal sealed class ServiceStarter(ClusterAccess cluster, string name, ServiceDefinition service)
{
    public static void RequireAllowed(string name, ServiceDefinition service, NodeRecord node)
    {
        if (!service.Allows(node))
        {
            throw CommandException.Unchanged(
                $"service {name} may run only on {Phrase.Or(service.Hosts!)}, not on node {node.Name}");
        }
    }

    /// <summary>Makes sure that its host can run it or, if it has none, that some node can.</summary>
    /// <param name="before">The service with the definition that is to be replaced.</param>
    public async Task CheckAsync(ServiceRecord before, ClusterState state)
    {
        static IEnumerable<IPAddress> AddressesOf(ServiceDefinition one) =>
            one.Addresses().Select(text => ServiceAddress.Parse(text)!.Address);
        NodeRecord[] hosts = state.Node(before.HostIn(state) ?? 0) is { } host ? [host]
            : HostsFor(await cluster.ReadAsync(default, QueryTimeout.Short), [], wanted: null);
        _ = await ChooseAsync(
            hosts, probesAddress: AddressesOf(service).Except(AddressesOf(before.Definition)).Any());
    }

    /// <param name="wanted">The name of the host; null to choose one.</param>
    /// <param name="version">That of the service's record, which the caller has reserved.</param>
    public async Task StartAsync(string? wanted, ulong version)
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
                    string? blankId = attached.Contains(volume) && IsBlank(volume) ? volume.Id : null;
                    _ = await cluster.AskAsync(
                        host.Id, NodeRpcs.PrepareFilesystem, new(part, blankId, service.MountOptions),
                        CancellationToken.None);
                }
            }

            _ = await cluster.ExecuteAsync(new StartService(name, version), default);
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            await Task.WhenAll(attached.Select(volume => DetachAsync(volume, host)))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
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
            RequireAllowed(name, service, host);
            return ClusterRules.ProblemOfStanding(host) is { } problem
                ? throw CommandException.Unchanged(problem) : [host];
        }

        return
        [
            .. state.Nodes.Where(node => node.TakesData && observed.ReportOf(node.Id) is not null)
                .Where(service.Allows).OrderByDescending(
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

        throw CommandException.Unchanged(problems.FirstOrDefault("no active node that may run it answers") +
            (problems.Count > 1 ? "; no other node can run the service either" : ""));
    }

    // The start may have succeeded without an answer, or another command may have taken the reservation.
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
