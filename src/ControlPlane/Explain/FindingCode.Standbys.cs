namespace Ublk.ControlPlane.Explain;

/// <content>The findings about standbys and their sources.</content>
internal static partial class FindingCode
{
    /// <summary>The volume follows one in another cluster, and its newest recovery point is recent.</summary>
    /// <remarks>No action is needed. A standby cannot be attached before it is promoted.</remarks>
    public const string Standby = "standby";

    /// <summary>
    /// A standby has no recovery point, or its newest is older than two intervals (or 30 s, if that is
    /// longer).
    /// </summary>
    /// <remarks>
    /// If its rounds fail, fix the cause that the finding names. Otherwise they take too long: raise the
    /// bandwidth limit or the interval with <c>qublk standby set VOLUME</c>.
    /// </remarks>
    public const string StandbyBehind = "standby-behind";

    /// <summary>The last round of a standby has failed, but its newest point is still recent.</summary>
    /// <remarks>The cluster tries again. The finding names the cause.</remarks>
    public const string StandbyFailed = "standby-failed";

    /// <summary>A planned switch is fetching the source's last writes, to promote the standby.</summary>
    /// <remarks>Wait for it, or call it off with <c>qublk job cancel --switch VOLUME</c>.</remarks>
    public const string StandbySwitching = "standby-switching";

    /// <summary>A snapshot keeps writes that the standby's source does not have.</summary>
    /// <remarks>Clone the snapshot to save what you need, and then delete it.</remarks>
    public const string StandbyDiverged = "standby-diverged";

    /// <summary>The volume is read-only, because of a switch to its standby.</summary>
    /// <remarks>
    /// Let it follow the other cluster with <c>qublk standby create VOLUME --from ACCESS</c>. If the standby
    /// was not promoted, <c>qublk standby promote VOLUME --force</c> makes this volume writable again.
    /// </remarks>
    public const string Demoted = "demoted";
}
