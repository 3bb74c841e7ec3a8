using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>A volume's state in one word: the most severe that applies.</summary>
internal static class VolumeHealth
{
    public const string Healthy = "healthy";

    /// <summary>
    /// Served, but a replica is missing, excluded or not in sync. Also a volume whose data may be corrupt,
    /// one whose frontend, hook or service has failed, and a standby that is behind.
    /// </summary>
    public const string Degraded = "degraded";

    /// <summary>Attached, and writes are held or fail now.</summary>
    public const string Suspended = "suspended";

    public const string Detached = "detached";
    public const string Creating = "creating";
    public const string Deleting = "deleting";

    /// <summary>The attached node or the metadata is unreachable.</summary>
    public const string Unknown = "unknown";

    /// <summary>The value for <see cref="VolumeView.Health"/>.</summary>
    public static string Of(VolumeFacts facts) => Of(new VolumeSituation(facts));

    /// <summary>As above.</summary>
    public static string Of(VolumeSituation situation) =>
        OfReplicas(situation) is var health && health is Healthy or Detached &&
        (situation.Facts.View.Standby is { IsBehind: true } || situation.Facts.Record.ImageDamage().Any() ||
            situation.Facts.Record.IsPaused || NvmeCauses.HasSecondMachine(situation) ||
            ClusterCauses.HasDeletedFile(situation))
            ? Degraded : health;

    private static string OfReplicas(VolumeSituation situation) => situation.Phase switch
    {
        VolumePhase.Creating => Creating,
        VolumePhase.Deleting => Deleting,
        // It may have been attached since.
        VolumePhase.Detached => situation.IsCurrent ? Detached : Unknown,
        VolumePhase.Silent => Unknown,
        VolumePhase.Serving => OfServed(situation),
        _ => Suspended,
    };

    private static string OfServed(VolumeSituation situation)
    {
        if (!situation.CanServe || situation.Writer is { LacksLease: true } ||
            situation.Facts.Record.Restore?.Problem is not null || NvmeCauses.IsHostStopped(situation))
        {
            return Suspended;
        }

        if (situation.Deciding.Any(replica => !replica.IsInSync || replica.IsDamaged) ||
            situation.Excluded.Any() || situation.Surplus < 0 ||
            situation.Writer is { Scrub.BlocksNotRepaired: > 0 } || ServiceCauses.HaveFailed(situation) ||
            AttachmentCauses.MissingFrontendOf(situation) is not null)
        {
            return Degraded;
        }

        return Healthy;
    }
}
