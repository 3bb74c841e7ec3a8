using Ublk.Node.Audit;
using Ublk.Node.Contracts;

namespace Ublk.Node.Daemon;

/// <summary>What answers the admin API.</summary>
/// <param name="Operations">Executes requests about nodes and volumes.</param>
/// <param name="Drills">Executes requests about drills and audit logs.</param>
/// <param name="Monitor">Executes requests about load and log levels.</param>
/// <param name="Accesses">Executes requests about remote access.</param>
/// <param name="Snapshots">Executes requests about snapshots and readings.</param>
/// <param name="Schedules">Executes requests about schedules and the results of backups.</param>
/// <param name="Fills">Executes requests that fill new volumes.</param>
/// <param name="Audit">Records the requests that change something.</param>
internal sealed record AdminServices(
    IClusterOperations Operations, IDrillOperations Drills, IMonitorOperations Monitor,
    IAccessOperations Accesses, ISnapshotOperations Snapshots, IScheduleOperations Schedules,
    IFillOperations Fills, AuditLog Audit);
