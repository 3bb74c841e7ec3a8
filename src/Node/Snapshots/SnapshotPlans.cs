using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Upkeep;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Snapshots;

/// <summary>The planner's decisions about snapshots. The nodes do the work. No I/O.</summary>
internal static class SnapshotPlans
{
    /// <summary>
    /// Keeps a volume's restore going, however long nodes are away: a part of it is useless.
    /// </summary>
    public static Decision Restore(Goal goal, JobStep step)
    {
        VolumeRecord volume = goal.Volume;
        if (volume.IsPaused)
        {
            return new End(PauseRules.Paused(volume.Name), ExitCode.Busy);
        }

        if ((step.Restore ?? goal.Memory.First!.Restore) is not { } own)
        {
            return new End("it has the contents of its snapshot");
        }

        // Another rollback may have begun, and even ended, before this look.
        RestoreRecord last = volume.Restore ??
            volume.Restored?.LastOrDefault(span => span.Epoch >= own.FirstEpoch)?.Restore ?? own;
        if (last.Source != own.Source)
        {
            return new End($"a rollback to {last.What} has taken this one's place", ExitCode.Busy);
        }

        if (volume.Restore is not { } restore)
        {
            // This job stays until those of the rollbacks that it has replaced have seen it.
            return goal.Steps.First(one => one.Step.Kind == JobStepKind.Restore).Step != step
                ? new Progress("finishing")
                : new End($"it has the contents of snapshot {last.Title}" +
                    new RestoreGroup(goal.State, volume, last).WayBack());
        }

        if (restore.Problem is { } problem)
        {
            return new End(
                $"{problem}; {new RestoreGroup(goal.State, volume, restore).Remains()}",
                problem == RestoreRecord.Cancelled ? ExitCode.Failure : ExitCode.BadImage);
        }

        Decision decision = goal.NeedWriter() ?? goal.NeedQuorum() ?? goal.Ask(
            ActionKind.Restore, $"writing what differs from snapshot {restore.Title}",
            (cluster, ended) => ContinueAsync(cluster, volume, ended), out double part, _ => false)! with
        {
            Part = part,
        };
        return decision is End or Wait ? new Wait(decision.Text, LimitMs: null) : decision;
    }

    /// <summary>The replicas have made the copies that they can make.</summary>
    public static Decision? NeedCopies(Goal goal) => goal.Volume.StoredSnapshots is null ? null : goal.Ask(
        ActionKind.CopySnapshots, "copying snapshots",
        (cluster, ended) => cluster.PendingCopiesAsync(goal.Volume, ended),
        out int _, pending => pending == 0);

    private static async Task<double> ContinueAsync(
        ClusterAccess cluster, VolumeRecord volume, CancellationToken ended)
    {
        try
        {
            return await cluster.AskAsync(
                volume.Attachment!.Node, SnapshotRpcs.Restore, new VolumeName(volume.Name, volume.Id), ended);
        }
        catch (CommandException failure) when (failure.Reason != Reasons.NoSpace)
        {
            // A writer that has failed a request may have lost earlier ones.
            if (failure.Code == ExitCode.Failure)
            {
                await cluster.ReleaseAsync(volume.Name, ended);
            }

            throw new CommandException(ExitCode.TimedOut, failure.Message);
        }
    }
}
