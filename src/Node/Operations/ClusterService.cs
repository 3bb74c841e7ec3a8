using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Hosting;

namespace Ublk.Node.Operations;

/// <summary>Answers requests about the cluster as a whole.</summary>
internal sealed class ClusterService(
    IClusterHost host, ClusterAccess cluster, JobRegistry jobs, RecentEvents events, TimeProvider time)
{
    private static readonly TimeSpan s_watchLimit = TimeSpan.FromSeconds(20);

    public void Map(AdminRoutes routes)
    {
        routes.Map(ClusterApi.Status, call => StatusAsync(call.Ended));
        routes.Map(ClusterApi.ChangeCluster, (call, request) => ChangeClusterAsync(request, call.Ended));
        routes.Map(ClusterApi.Job,
            call => jobs.WaitAsync(ulong.Parse(call[PathParameter.JobId]), call.After ?? 0, call.Ended));
        routes.Map(ClusterApi.Watch, call => WatchAsync(call.After, call.Ended));
        routes.MapStream(ClusterApi.Events, call => events.ReadAsync(call.After, call.Ended));
    }

    public async Task<ClusterView> StatusAsync(CancellationToken cancellationToken)
    {
        if (!host.Started.IsCompleted)
        {
            return new ClusterView
            {
                Version = ProgramVersion.Text, Nodes = [], Volumes = [], Jobs = [],
            };
        }

        ObservedCluster observed = await cluster.LookAsync(cancellationToken);
        ClusterView view = ViewOf(observed);
        return view with { Health = new ClusterHealth(view, observed.Explain(view), observed.Now).View() };
    }

    /// <summary>The cluster's status at one moment, without the verdict.</summary>
    public ClusterView ViewOf(ObservedCluster observed) => new()
    {
        Cluster = observed.State.Cluster,
        Node = cluster.Node.Identity.Name,
        Version = ProgramVersion.Text,
        Revision = observed.State.Revision,
        Level = observed.State.Level,
        Leader = observed.Leader,
        Overcommit = observed.State.Overcommit,
        Nodes = observed.Nodes,
        Volumes = [.. observed.State.Volumes.Select(observed.ViewOf)],
        Services = observed.Services is [_, ..] services ? services : null,
        ExpiringAccesses = observed.ExpiringAccesses.ToArray() is [_, ..] expiring ? expiring : null,
        Jobs = [.. jobs.All.Select(job => jobs.ViewOf(job, observed.Jobs))],
    };

    public async Task<ClusterView> ChangeClusterAsync(
        ClusterChange change, CancellationToken cancellationToken)
    {
        _ = await cluster.ExecuteAsync(new ChangeCluster(change.Overcommit), cancellationToken);
        return await StatusAsync(cancellationToken);
    }

    private async Task<WatchView> WatchAsync(ulong? after, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(s_watchLimit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        if (after is { } revision)
        {
            await ((Task)cluster.Metadata.ChangedAsync(revision, both.Token))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        cancellationToken.ThrowIfCancellationRequested();
        ClusterState state = cluster.Metadata.State;
        return new WatchView(
            state.Revision, cluster.Metadata.Leader is not null,
            [.. state.Volumes.Select(volume => new RecordVersion(volume.Name, volume.Id, volume.Version))],
            [.. state.Nodes.Where(node => node.Standing != NodeStanding.Removed)
                .Select(node => new RecordVersion(node.Name, $"{node.Id}", node.Version))]);
    }
}
