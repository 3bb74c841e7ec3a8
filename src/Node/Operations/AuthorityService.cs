using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Uring;

namespace Ublk.Node.Operations;

/// <summary>
/// Replaces the cluster's authority for an operator. The old ones are dropped last, so the request can be
/// interrupted and repeated at any step.
/// </summary>
internal sealed class AuthorityService(ClusterAccess cluster, NodeService nodes, RecentEvents events)
{
    private static readonly TimeSpan s_lagPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_lagLimit = TimeSpan.FromSeconds(10);

    public void Map(AdminRoutes routes) =>
        routes.Map(ClusterApi.RotateCluster, call => RotateAsync(call.Ended));

    private async Task<RotationView> RotateAsync(CancellationToken cancellationToken)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        string[] old = [.. AuthorityLine.TermsIn(state.Authority!.CertificatePem).Select(term => term.Key)];
        state = await ChangeAsync(new AuthorityChange(Replaces: true, []), cancellationToken);
        foreach (NodeRecord node in state.Nodes.Where(node => node.IsMember))
        {
            // Until a node has read of the new authority, it refuses those that have a new certificate.
            if (await Polling.AskAsync(
                () => TryRotateAsync(node, cancellationToken), one => one?.Code == ExitCode.NoPermission,
                s_lagPause, s_lagLimit, cluster.Time, cancellationToken) is { } failure)
            {
                throw new CommandException(failure.Code,
                    "a new authority issues certificates, but the old one is still trusted, because node " +
                    $"{node.Name} has no new certificate: {failure.Problem}",
                    "start that node, or remove or replace it if it is lost; then repeat the command");
            }
        }

        state = await ChangeAsync(new AuthorityChange(Replaces: false, old), cancellationToken);
        events.Add(
            EventKinds.AuthorityRotated, cluster.Node.Identity.Name,
            "the cluster has a new certificate authority, and trusts the old ones no more");
        return new RotationView(
            [.. state.Accesses.Select(access => access.Name)],
            [.. state.Standbys.Select(standby => standby.VolumesIn(state)[0].Name)],
            [.. state.Volumes.Where(volume => volume.Nvme?.Key is not null).Select(volume => volume.Name)]);
    }

    private async Task<CommandException?> TryRotateAsync(NodeRecord node, CancellationToken cancellationToken)
    {
        try
        {
            _ = await nodes.RotateAsync(node.Name, cancellationToken);
            return null;
        }
        catch (CommandException failure)
        {
            return failure;
        }
    }

    private async Task<ClusterState> ChangeAsync(AuthorityChange change, CancellationToken cancellationToken)
    {
        _ = await cluster.Metadata.ReadAsync(cancellationToken);
        uint leader = cluster.Node.Addresses.Find(cluster.Node.Metadata.Leader ?? "")?.Node ??
            throw new CommandException(ExitCode.Busy, "the metadata has no leader", "repeat the command");
        _ = await cluster.AskAsync(leader, NodeRpcs.ChangeAuthority, change, cancellationToken);
        return await cluster.Metadata.ReadAsync(cancellationToken);
    }
}
