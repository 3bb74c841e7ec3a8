using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

internal static class JobViews
{
    /// <summary>Null for a kind that only a newer release knows.</summary>
    public static JobKind? KnownKind(this JobView job) => ValueWords.Read<JobKind>(job.Kind);
}
