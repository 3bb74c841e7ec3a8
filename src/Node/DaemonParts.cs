using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.Node.Access;
using Ublk.Node.Admin;
using Ublk.Node.Audit;
using Ublk.Node.Drills;
using Ublk.Node.Hosting;
using Ublk.Node.Logging;
using Ublk.Node.Monitoring;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Scheduling;
using Ublk.Wire;

namespace Ublk.Node;

/// <summary>The parts of a running daemon, with the order in which they start and stop.</summary>
internal sealed class DaemonParts(
    NodeLifecycle host, AuditLog audit, AdminServer admin, RemoteServer? remote, NodeMonitoring monitoring,
    ClusterServices cluster, Task upkeep, CancellationTokenSource ending) : IDisposable
{
    public NodeLifecycle Host => host;

    /// <summary>Starts all parts.</summary>
    /// <param name="onFault">Called on a fatal error, after which the process must exit.</param>
    public static async Task<DaemonParts> StartAsync(
        NodeDirectory directory, NodeSettings settings, ILoggerFactory logs, LogLevels levels,
        TimeProvider time, Action<Exception> onFault)
    {
        ILogger log = logs.CreateLogger("qublk");
        var audit = new AuditLog(directory.Root, new AuditLimits(), time)
        {
            OnProblem = problem => HostLog.Unaudited(log, problem),
        };
        var events = new RecentEvents(time, audit.Add);
        var ending = new CancellationTokenSource();
        var context = new NodeContext(logs, events, audit, time, onFault)
        {
            Levels = levels, Stopping = ending.Token,
        };
        var host = new NodeLifecycle(directory, settings, context);
        var services = new AdminServices(new AdminRoutes(), audit) { Stopping = ending.Token };
        var cluster = new ClusterServices(host, BackupWorkplace.Of(host), services.Routes, ending.Token);
        ClusterOperations operations = cluster.Operations;
        var drills = new DrillService(new DrillContext(operations, settings, context), ending.Token);
        var load = new LoadService(host, operations.Cluster, context);

        // Before the node, so that a port in use stops the daemon before it has taken any volume.
        NodeMonitoring monitoring = await NodeMonitoring.StartAsync(
            new MonitoringContext(host, operations, drills, load, settings, context));
        drills.Map(services.Routes);
        new MonitorService(operations.Cluster, load, context).Map(services.Routes);
        new AccessService(operations.Cluster, settings.Remote, context).Map(services.Routes);
        new TokenService(operations.Cluster, time).Map(services.Routes);
        new LoginService(operations.Cluster, time).Map(services.Routes);
        new BenchSurveyor(operations.Cluster, time).Map(services.Routes, context.Rpcs);
        RemoteServer? remote = settings.Remote is not { } listen ? null : await RemoteServer.StartAsync(
            new ListenerOptions(listen), new RemoteNode(host, operations.Cluster), services, logs, time);
        AdminServer admin = await AdminServer.StartAsync(
            settings.AdminSocket, services, logs, time, CancellationToken.None);
        ShownSettings.Keep(settings);
        await host.StartAsync();
        Task upkeep = Task.WhenAll(
            cluster.RunAsync(),
            context.WatchAsync("load history", load.RunAsync(ending.Token), ending.Token));
        Background.Start("resumption of a drill", drills.ResumeAsync(host.Started), ending.Token);
        return new DaemonParts(host, audit, admin, remote, monitoring, cluster, upkeep, ending);
    }

    /// <summary>Finishes the requests in flight, and stops all parts.</summary>
    public async Task StopAsync()
    {
        await cluster.LeaveAsync();
        await ending.CancelAsync();
        await upkeep.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await host.StopAsync();
        await admin.StopAsync(CancellationToken.None);
        if (remote is not null)
        {
            await remote.DisposeAsync();
        }

        await monitoring.DisposeAsync();
        await audit.CloseAsync();
    }

    public void Dispose() => ending.Dispose();
}
