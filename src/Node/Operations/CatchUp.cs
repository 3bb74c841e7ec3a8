using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>
/// Gives a volume that nobody uses a writer, until its replicas are in sync. It attaches the volume only
/// once, and ends when anybody takes that attachment away, so it never competes with an operator.
/// </summary>
internal sealed class CatchUp(ClusterAccess cluster, VolumeWork target, JobWork work, TimeProvider time)
{
    // Longer than an excluded replica must be in sync before it votes again.
    private static readonly TimeSpan s_stallLimit = TimeSpan.FromSeconds(30);

    /// <summary>Says what was done; null if there was nothing to do.</summary>
    /// <exception cref="CommandException">A replica makes no progress.</exception>
    public async Task<string?> RunAsync()
    {
        VolumeRecord volume = await target.ReadAsync();
        if (volume.Attachment is { IsTemporary: false })
        {
            return null;
        }

        ObservedCluster observed = await cluster.ReadAsync(work.Ending);
        volume = NewestOf(volume, observed.State);
        DetachedLag lag = observed.LagOf(volume);
        if (volume.Attachment is null && !lag.CanCatchUp)
        {
            return null;
        }

        if (volume.Attachment is null)
        {
            _ = await target.LookAsync();
        }

        return await WaitAsync(volume, [.. lag.Usable]);
    }

    private async Task<string> WaitAsync(VolumeRecord subject, ReplicaRecord[] awaited)
    {
        (long movedAt, long seenAt) = (time.GetTimestamp(), time.GetTimestamp());
        for (long before = -1; ; await work.PauseAsync(JobWork.LookPause / 2))
        {
            ObservedCluster observed = await cluster.LookAtAsync(subject.Name);
            VolumeRecord? volume = observed.State.Volumes.FirstOrDefault(one => one.Id == subject.Id);
            AttachmentReport? writer = volume is null ? null : observed.AttachmentOf(volume);
            seenAt = writer is null ? seenAt : time.GetTimestamp();
            if (volume?.Attachment is not { IsTemporary: true } ||
                time.GetElapsedTime(seenAt) > JobWork.GoneAfter)
            {
                return "the volume's next writer will finish the resync";
            }

            ReplicaRecord[] late = [.. awaited.Intersect(volume.Replicas).Where(replica =>
                observed.PlaceOf(volume, replica)?.Stage != ReplicaStage.InSync ||
                volume.IsExcluded(replica.Id))];
            if (late.Length == 0 && !volume.IsChanging)
            {
                return "the replicas that answer are in sync";
            }

            long left = late.Sum(replica => observed.PlaceOf(volume, replica)?.MissingRegions ?? 0);
            bool hasMoved = writer?.Stage == PrimaryStage.Reconciling || (left > 0 && left < before);
            (movedAt, before) = (hasMoved ? time.GetTimestamp() : movedAt, left);
            if (time.GetElapsedTime(movedAt) > s_stallLimit)
            {
                throw new CommandException(ExitCode.TimedOut,
                    "its replicas do not get in sync, and the cluster will try again later",
                    $"see 'qublk volume explain {volume.Name}'");
            }

            work.Say(left == 0 ? "waiting until its replicas are in sync"
                : $"resyncing: {Sizes.Format(left * StoreFormat.RegionBytes)} left");
        }
    }
}
