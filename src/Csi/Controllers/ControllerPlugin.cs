using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Membership;
using Ublk.Csi.Provisioning;

namespace Ublk.Csi.Controllers;

/// <summary>What 'qublk csi controller' runs.</summary>
/// <param name="Endpoint">The socket for the CSI's Controller service; null for none.</param>
/// <param name="Release">The Helm release whose loops it runs; null for none, outside of Kubernetes.</param>
/// <param name="HasSidecars">Whether the standard sidecars provision, grow and take snapshots.</param>
internal sealed record ControllerPlugin(string? Endpoint, string? Release, bool HasSidecars)
{
    public required ChartBackups Backups { get; init; }

    public async Task RunAsync(
        AdminClient daemon, CreateOptionsReader options, ILoggerFactory logs, TimeProvider time,
        CancellationToken ending)
    {
        ILogger log = logs.CreateLogger("qublk");
        var volumes = new VolumeProvisioner(daemon, options, time);
        var snapshots = new SnapshotProvisioner(daemon);
        using KubeClient? api = Release is null ? null : KubeClient.OfPod();
        await using WebApplication? server = Endpoint is null ? null
            : await CsiServer.StartAsync(
                [Endpoint], daemon, logs, new ControllerService(daemon, volumes, snapshots));
        log.Said($"the controller runs{(Endpoint is null ? "" : $", and listens at {Endpoint}")}");
        await (api is null ? Task.Delay(Timeout.InfiniteTimeSpan, time, ending)
            : RunLoopsAsync(new ControllerContext(daemon, api, log, time), volumes, snapshots, ending));
    }

    private async Task RunLoopsAsync(
        ControllerContext context, VolumeProvisioner volumes, SnapshotProvisioner snapshots,
        CancellationToken ending)
    {
        Task[] watches = context.Watch(ending);
        await await Task.WhenAny([context.Listed, .. watches]);
        var claims = new ClaimController(context, volumes, new ClaimRestorer(context, Backups));
        var labels = new ClaimLabeler(context);
        var schedules = new ScheduleController(context, Release!, Backups);
        var resizes = new ResizeController(context, volumes);
        var contents = new SnapshotController(context, snapshots);
        var status = new StatusReporter(context, volumes);
        var upgrade = new UpgradeController(context, Release!);
        var members = new MemberController(context, Release!);
        var failover = new FailoverLoop(context);
        var election = new LeaderElection(
            context.Api, $"{Release}-controller", Environment.MachineName, context.Log, context.Time);
        await await Task.WhenAny(
        [
            .. watches, failover.RunAsync(ending),
            new WorkLoop(context, _ => [status.WhileNobodyLeads(election)]).RunAsync(ending),
            new SelectionLoop(context, Release!).RunAsync(ending),
            election.RunAsync(LeadAsync, RequireLeaderAsync, ending),
        ]);

        Task LeadAsync(CancellationToken leading)
        {
            failover.Leading = leading;
            return new WorkLoop(context, List).RunAsync(leading);
        }

        IEnumerable<WorkItem> List(KubeState state) =>
        [
            members.Item, upgrade.Item, .. status.List(), labels.Item, schedules.Item,
            .. HasSidecars ? [] : claims.List(state).Concat(resizes.List(state)).Concat(contents.List()),
        ];

        async Task RequireLeaderAsync(CancellationToken ended)
        {
            if (!(await context.Daemon.CallAsync(ClusterApi.Watch, ended)).HasLeader)
            {
                throw new CommandException(ExitCode.TimedOut, "its daemon knows no metadata leader");
            }
        }
    }
}
