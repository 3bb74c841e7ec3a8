using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

internal static class JobViews
{
    /// <summary>Null for a kind that only a newer release knows.</summary>
    public static JobKind? KnownKind(this JobView job) => ValueWords.Read<JobKind>(job.Kind);

    /// <summary>
    /// Whether other work should wait for it. Backups take hours, and survive interruptions.
    /// </summary>
    public static bool IsInTheWay(this JobView job) =>
        job.Stage == JobStage.Running && job.KnownKind() is not (JobKind.Backup or JobKind.ScheduledBackup);
}
