using Ublk.Node.Hosting;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>The processes and disks with which a node makes its backups.</summary>
/// <param name="Scratches">Lists a place on each of the node's disks that works.</param>
internal sealed record BackupWorkplace(BackupWorker RunAsync, Func<IReadOnlyList<TrialScratch>> Scratches)
{
    public static BackupWorkplace Of(IClusterHost host) => new(
        (order, tell, over) => BackupChild.RunAsync(
            order with { Socket = host.Settings.AdminSocket }, tell, host.Context.Time, over),
        () => [.. host.Required.Services.Replicas.Disks.All.Select(TrialScratch.On).OfType<TrialScratch>()]);
}
