using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Damage;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Node.Replicas;
using Ublk.Node.Services;
using Ublk.Node.Snapshots;
using Ublk.Node.Snapshots.Refills;
using Ublk.Node.Snapshots.Scheduling;
using Ublk.Node.Standbys;
using Ublk.Node.Upkeep;

namespace Ublk.Node;

/// <summary>The services and loops that change the cluster, for the daemon and the simulator alike.</summary>
internal sealed class ClusterServices
{
    private readonly IClusterHost _host;
    private readonly BackupWorkplace _backups;
    private readonly SnapshotService _snapshots;
    private readonly ServiceLoop _services;
    private readonly CancellationToken _ending;

    public ClusterServices(
        IClusterHost host, BackupWorkplace backups, AdminRoutes routes, CancellationToken ending)
    {
        (_host, _backups, _ending) = (host, backups, ending);
        (RpcRoutes rpcs, TimeProvider time) = (host.Context.Rpcs, host.Context.Time);
        Operations = new ClusterOperations(host, host.Context.Events, time);
        ClusterAccess cluster = Operations.Cluster;
        _snapshots = new SnapshotService(cluster, time);
        Operations.Map(routes);
        _snapshots.Map(routes);
        var replicas = new ReplicaService(cluster, Operations.Jobs);
        replicas.Map(routes);
        new DiskService(cluster, Operations.Jobs, replicas, host.Context.Events).Map(routes);
        new CancelService(cluster, Operations.Jobs).Map(routes);
        new PauseService(cluster, Operations.Jobs).Map(routes);
        var restores = new RestoreStart(cluster, _snapshots);
        new RollbackService(Operations, restores, time).Map(routes);
        new RefillService(cluster, restores, ending).Map(routes);
        new ScheduleService(cluster, Operations.Jobs, time).Map(routes);
        rpcs.Map(
            BackupMover.Probe, (probe, ended) => BackupMover.CanRunAsync(probe, backups.RunAsync, ended));
        new FillService(Operations, time).Map(routes);
        new StandbyService(Operations, _snapshots, time).Map(routes);
        new SourceService(cluster, _snapshots).Map(routes);
        new RestoreWriter(cluster, time, ending).Map(rpcs);
        new PullWriter(cluster, time, ending).Map(rpcs);
        SharingCheck.Map(rpcs, cluster);
        _services = new ServiceLoop(cluster);
        _services.Map(rpcs);
        var reservations = new ServiceReservations(cluster);
        reservations.Map(rpcs);
        new ServiceOperations(cluster, reservations).Map(routes);
        new TakeoverService(cluster, Operations.Attachments, new ServiceMoves(cluster)).Map(routes);
        rpcs.Map(PeerRemovalRequest.Rpc, new ReplicaRemover(cluster).RemoveAsync);
    }

    public ClusterOperations Operations { get; }

    public static Decision PlanStep(Goal goal, DueStep due) => due.Step.Kind switch
    {
        JobStepKind.AddReplica or JobStepKind.RemoveReplica => new ReplicaPlan(goal, due).Next(),
        JobStepKind.Scrub => new ScrubPlan(goal, due).Next(),
        JobStepKind.Restore => new ScrubPlan(goal, due).After(SnapshotPlans.Restore(goal, due.Step)),
        JobStepKind.MoveVolume => NodePlans.MoveVolume(goal, due),
        JobStepKind.StepAside => NodePlans.StepAside(goal, due),
        _ => CatchUpPlan.Next(goal),
    };

    /// <inheritdoc cref="ServiceLoop.LeaveAsync"/>
    public Task LeaveAsync() => _services.LeaveAsync(_ending);

    /// <summary>Runs all loops from the node's start. The heartbeats end last.</summary>
    public async Task RunAsync()
    {
        await _host.Started.WaitAsync(_ending);
        (NodeContext context, TimeProvider time) = (_host.Context, _host.Context.Time);
        Task WatchAsync(string name, Task loop) => context.WatchAsync(name, loop, _ending);
        await using var control = new ControlLoop(Operations, context);
        await Task.WhenAll(
            WatchAsync("list of jobs", Operations.Jobs.FollowAsync(_ending)),
            WatchAsync("planner", new PlannerLoop(Operations, PlanStep, time).RunAsync(_ending)),
            WatchAsync("removal of orphans", Operations.Orphans.RunAsync(_host.Settings.OrphanLife, _ending)),
            WatchAsync("service loop", _services.RunAsync(_ending)),
            WatchAsync("damage watch", new DamageWatch(Operations.Cluster, time).RunAsync(_ending)),
            WatchAsync("standby loop", new StandbyLoop(Operations, _snapshots, time).RunAsync(_ending)),
            WatchAsync(
                "backup scheduler", ScheduleLoop.RunBackupsAsync(Operations.Cluster, _backups, _ending)),
            WatchAsync("scheduler", ScheduleLoop.RunSnapshotsAsync(Operations.Cluster, _snapshots, _ending)));
    }
}
