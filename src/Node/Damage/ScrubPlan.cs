using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Upkeep;
using Ublk.Replication.Runtime;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Damage;

/// <summary>Has the writer compare a volume's replicas, and the nodes verify its snapshots.</summary>
internal sealed class ScrubPlan(Goal goal, DueStep due)
{
    private readonly VolumeRecord _volume = goal.Volume, _first = goal.Memory.First!;

    public Decision Next()
    {
        goal.TakeSlots(_volume.Replicas, sender: null);

        // Snapshots may share damaged blocks, so they are verified after a finding too.
        Decision images = CheckImages();
        if (images is not End { Code: ExitCode.Success or ExitCode.BadImage } compared)
        {
            return images;
        }

        Decision? verifying = goal.Ask(
            ActionKind.VerifySnapshots, "verifying the snapshots", VerifyCopiesAsync, out var reports,
            all => all.All(one => one.Report?.IsDone != false));
        if ((verifying ?? SnapshotPlans.NeedCopies(goal)) is { } busy)
        {
            return busy;
        }

        string[] damaged = [.. reports.SelectMany(
            one => one.Report?.Damaged ?? [], (one, name) => $"{_volume.Name}@{name} on node {one.Node}")];
        if (!compared.IsReached || damaged.Length > 0)
        {
            return !compared.IsReached ? compared : new End(
                $"copies of snapshots are damaged, and cannot be repaired: {string.Join(", ", damaged)}; " +
                $"see 'qublk snapshot list {_volume.Name}'", ExitCode.BadImage);
        }

        if (!goal.HasDone(ActionKind.RecordScrub))
        {
            return goal.Act(ActionKind.RecordScrub, "finishing", (operations, _) =>
                LastSuccessStore.TellScrubAsync(operations.Cluster.Node, _volume,
                    DateTimeOffset.FromUnixTimeMilliseconds(goal.Round.UnixMs)));
        }

        return reports.Length == 0 ? compared : new End(
            $"{compared.Text}; verified {reports.Sum(one => one.Report?.Checked)} copies of snapshots, and " +
            $"repaired {reports.Sum(one => one.Report?.Repaired)}" + string.Concat(reports
                .Where(one => one.Report is null)
                .Select(one => $"; the copies on node {one.Node} were not verified")));
    }

    /// <summary>Only a scrub shows that a restore has removed the damage from every replica.</summary>
    public Decision After(Decision restore)
    {
        bool wasDamaged = _first.Restore is { IsFull: true } || _volume.ImageDamage().Any();
        if (restore is not End { IsReached: true } || !wasDamaged)
        {
            return restore;
        }

        return CheckImages() switch
        {
            End { IsReached: true } => restore,
            End failure => failure with
            {
                Text = $"the volume may still be damaged: {failure.Text}. Otherwise {restore.Text}",
            },
            var checking => checking,
        };
    }

    // Fails unless it clears the findings that the volume had at the beginning.
    private Decision CheckImages()
    {
        if (!goal.HasDone(ActionKind.CheckImages) && (goal.NeedWriter() ?? NeedComparison()) is { } busy)
        {
            return busy;
        }

        if (goal.Ask<End>(ActionKind.CheckImages, "comparing the replicas", RecordAsync, out End result)
            is { } acting)
        {
            return acting;
        }

        return !result.IsReached || !_volume.ImageDamage().Intersect(_first.ImageDamage()).Any()
            ? result : new End(
            $"{result.Text}; the known damage is cleared only when all replicas are compared, " +
            goal.SeeExplain, ExitCode.BadImage);
    }

    // A writer that has restarted or taken over knows of no scrub, and begins again.
    private Decision? NeedComparison()
    {
        AttachmentReport writer = goal.Writer!;
        if (writer.Scrub is { } scrub)
        {
            return scrub.IsRunning ? new Progress("comparing the replicas") : null;
        }

        // Its replicas get some time to return, so that all are compared.
        bool isResyncing = goal.IsResyncing();
        bool isLate =
            goal.UnchangedMs(GoalTimer.ReadyToScrub, (writer.Epoch, isResyncing)) > 2 * Goal.GoneMs &&
            !isResyncing;
        return !isLate && writer.Places.Any(place => place.Stage != ReplicaStage.InSync)
            ? new Progress("waiting until its replicas are in sync")
            : goal.Ask(
                ActionKind.BeginComparison, "comparing the replicas", BeginAsync, out bool _, _ => false);
    }

    // The next round sees whether it has begun.
    private async Task<bool> BeginAsync(ClusterAccess cluster, CancellationToken ended)
    {
        await ((Task)cluster.AskAsync(_volume.Attachment!.Node, NodeRpcs.Scrub, new(_volume.Name), ended))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return true;
    }

    // A scrub that has found damage has run all the same: another one at once would find no more.
    private async Task<End> RecordAsync(ClusterAccess cluster, CancellationToken ended)
    {
        (ScrubState scrub, IReadOnlyList<PlaceReport> places) = (goal.Writer!.Scrub!, goal.Writer.Places);
        if ((_volume.Policies.Scrub is not null || goal.State.HasChecksumLevel) && !scrub.IsBrokenOff &&
            places.All(place => place.Stage == ReplicaStage.InSync))
        {
            long nowMs = goal.Round.UnixMs;
            await cluster.ChangePoliciesAsync(
                _volume,
                now => now.Policies with
                {
                    Scrub = (now.Policies.Scrub ?? ScrubSchedule.Usual(nowMs)) with { LastMs = nowMs },
                },
                ended);
        }

        return scrub.IsClean
            ? new(scrub.Result!) : new($"{scrub.Result}; {goal.SeeExplain}", ExitCode.BadImage);
    }

    private Task<(string Node, CopyScrubReport? Report)[]> VerifyCopiesAsync(
        ClusterAccess cluster, CancellationToken ended) => Task.WhenAll(_volume.Snapshots
        .SelectMany(one => one.CopiesIn(goal.State)).Select(place => place.Node).Distinct()
        .Select(async node =>
        {
            var request = new PeerCopyScrubRequest(_volume.Id, $"{due.Job.Id}-{due.Job.BeganAtMs}");
            string name = goal.State.Node(node)!.Name;
            try
            {
                return (name, await cluster.AskAsync(node, SnapshotRpcs.Scrub, request, ended));
            }
            catch (CommandException)
            {
                return (name, (CopyScrubReport?)null);
            }
        }));
}
