using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>Where a volume is not as its policies say, and where they hold it back.</summary>
internal static class PolicyCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } =
        [Replicas, ScrubOverdue, SettingPending, LocalPending, LimitReached];

    /// <summary>Limits in words; null if there is none.</summary>
    public static string? Describe(long iops, long bytesPerSecond) => (iops, bytesPerSecond) switch
    {
        (0, 0) => null,
        (_, 0) => $"{iops} requests a second",
        (0, _) => $"{Sizes.Format(bytesPerSecond)} a second",
        _ => $"{iops} requests and {Sizes.Format(bytesPerSecond)} a second",
    };

    private static IEnumerable<Finding> Replicas(VolumeSituation s)
    {
        if (PoliciesOf(s).Goal is not { } goal || s.Surplus == 0)
        {
            yield break;
        }

        string has = $"volume {s.Volume} has {Phrase.Count(goal.Replicas + s.Surplus, "replica")}, and " +
            $"should have {goal.Replicas}.";
        yield return s.Surplus > 0
            ? Findings.Of(FindingCode.ReplicasSurplus, Severity.Note,
                $"{has} The cluster removes one when enough others are in sync.",
                OperatorCommand.Show(s.Volume))
            : Findings.Of(FindingCode.ReplicasMissing, Severity.Warning,
                $"{has} " + (s.HasSpareNode ? "The cluster adds one if another node has space for it."
                    : "No other node can take one now; the cluster adds it when one can."),
                s.HasSpareNode ? OperatorCommand.Status : OperatorCommand.ListNodes);
    }

    private static IEnumerable<Finding> ScrubOverdue(VolumeSituation s)
    {
        (string id, long nowMs) = (s.Facts.Record.Id, s.Facts.Now.ToUnixTimeMilliseconds());
        if (PoliciesOf(s).Scrub is { } scrub && scrub.IsOverdue(id, nowMs))
        {
            string why = s.Facts.View.Replicas.All(replica => replica.IsWell())
                ? "It is running, has failed, or waits for other work on its nodes"
                : "It waits until all replicas are in sync";
            yield return Findings.Of(FindingCode.ScrubOverdue, Severity.Warning,
                $"the scheduled scrub of volume {s.Volume} was due " +
                $"{Durations.Format((nowMs - scrub.DueMs(id, nowMs)!.Value) / 1000)} ago. {why}.",
                OperatorCommand.Status);
        }
    }

    // The advice is not the detach, which would cut NBD clients off.
    private static IEnumerable<Finding> SettingPending(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.Serving && PendingSettings.Describe(s.Facts.View) is { } pending)
        {
            yield return PendingSettings.IsNotYetDurable(s.Facts.View)
                ? Findings.Of(FindingCode.SettingPending, Severity.Warning,
                    $"{pending}. Until then, a power cut can lose writes that were not flushed.",
                    OperatorCommand.Show(s.Volume))
                : Findings.Of(
                    FindingCode.SettingPending, Severity.Note, $"{pending}.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> LocalPending(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.Serving && ReplicaUpkeep.WantsLocal(s.Facts.Record))
        {
            yield return Findings.Of(FindingCode.LocalPending, Severity.Note,
                $"node {s.AttachedNode} reads volume {s.Volume} over the network. A replica moves there " +
                "after some minutes, if that node has space and the others are in sync, unless the volume " +
                "would then be in fewer failure domains.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> LimitReached(VolumeSituation s)
    {
        IoLimits limits = PoliciesOf(s).Limits;
        if (s.Writer is { IsLimited: true } && Describe(limits.Iops, limits.BytesPerSecond) is { } limit)
        {
            yield return Findings.Of(FindingCode.LimitReached, Severity.Note,
                $"requests to volume {s.Volume} wait, because it is limited to {limit}.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static VolumePolicies PoliciesOf(VolumeSituation s) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? VolumePolicies.None
            : s.Facts.Record.Policies;
}
