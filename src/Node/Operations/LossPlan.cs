using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Store;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>Decides whether a volume may continue on too few replicas, and says what that costs.</summary>
/// <param name="View">What may be missing.</param>
internal sealed record LossPlan(VolumeRecord Volume, IReadOnlyList<ReplicaRecord> Kept, LossView View)
{
    /// <summary>Whether nothing is left to do, as after the same request.</summary>
    public bool IsDone { get; private init; }

    /// <inheritdoc cref="AcceptLoss.Unfinished"/>
    public RestoreSpan? Unfinished { get; private init; }

    /// <summary>Checks a request against the cluster.</summary>
    /// <exception cref="CommandException">The request would lose more than it has to.</exception>
    public static LossPlan Of(ObservedCluster observed, string name, LossRequest request)
    {
        VolumeRecord volume = VolumeIn(observed.State, name);
        ReplicaRecord[] kept =
            [.. request.Keep.Select(node => KeptOn(observed, volume, node)).OrderBy(one => one.Id)];
        uint[] off = [.. request.Off.Select(node => NodeIn(observed.State, node).Id)];
        ReplicaRecord[] others = [.. volume.Replicas.Except(kept).Where(one => volume.IsWanted(one.Id))];
        foreach (ReplicaRecord lost in others.Where(other => kept.All(one => one.Node != other.Node)))
        {
            string node = observed.State.Node(lost.Node)!.Name;
            if (observed.StatusOf(volume, lost) is { IsOpen: true })
            {
                throw new CommandException(ExitCode.Busy,
                    $"node {node} answers, and its replica of volume {name} works", $"add --keep {node}");
            }

            // If its disk returns, any former writer still needs a kept replica, and those refuse it.
            bool hasLostFiles = observed.HasLostFiles(volume, lost);
            if (!off.Contains(lost.Node) &&
                (!hasLostFiles || WriterNeeds.MayServeAlone(volume, others.Contains)))
            {
                string remedy = hasLostFiles ? "make sure its files never return" : "switch that host off";
                throw new CommandException(ExitCode.Usage,
                    $"node {node} has a replica of volume {name} too, and could still serve it",
                    $"{remedy}, then add --is-off {node}");
            }
        }

        // Recovered metadata may have forgotten an exclusion. The replica that went on alone then refuses
        // every writer, until the metadata has a configuration above its own.
        bool isAhead = kept.Max(one => observed.StatusOf(volume, one)!.Configuration) >
            volume.Configuration.Number;
        var plan = new LossPlan(volume, kept, ViewOf(observed, volume, kept, isAhead && others.Length == 0))
        {
            IsDone = !isAhead && others.Length == 0 && !kept.Any(one => volume.IsExcluded(one.Id)),
        };
        if (!plan.IsDone && !isAhead && ObjectionTo(observed, volume) is { } objection)
        {
            throw new CommandException(
                ExitCode.Busy, $"volume {name} {objection}", $"see 'qublk volume explain {name}'");
        }

        return plan.WithUnfinished(observed);
    }

    private LossPlan WithUnfinished(ObservedCluster observed)
    {
        ReplicaStatus best = Kept.Select(replica => observed.StatusOf(Volume, replica)!)
            .MaxBy(status => (status.Epoch, status.Applied, -status.MissingRegions))!;
        bool IsWithin(RestoreSpan one) =>
            one.IsUnfinishedAt(best.Epoch ?? 0, best.Applied ?? 0, best.MissingRegions > 0);
        if (IsDone || Volume.Unavailability is not null)
        {
            return this;
        }

        if (Volume.Restored?.LastOrDefault(IsWithin) is not { } span)
        {
            // An abandoned restore is not repeated: it may have ended, and been followed by newer writes.
            return Volume.Abandoned?.LastOrDefault(IsWithin) is not { } abandoned ? this : Adding(
                $"the kept data may have only a part of {SourceOf(abandoned)}, whose copy was ended with " +
                "'volume resolve --keep', so check the contents before you use them");
        }

        string outcome = "so the volume will stay unusable";
        if (span.Restore is { } restore)
        {
            IEnumerable<CopyPlace> unreadable = observed.State.VolumeWithId(restore.Source.Volume)?.Replicas
                .Where(replica => !observed.ReachesDiskOf(replica)).Select(CopyPlace.Of) ?? [];
            bool isReadable = observed.State.Snapshot(restore.Source)?.Copies.Except(unreadable)
                .Any(place => observed.ReportOf(place.Node) is not null) == true;
            outcome = isReadable ? "so the cluster will write it again before the volume can be attached"
                : outcome;
            span = span with
            {
                Restore = restore with
                {
                    Id = HexIds.NextText(),
                    Problem = isReadable ? null : restore.Problem ?? "no node that answers has a copy",
                },
            };
        }

        return Adding($"the kept data has only a part of {SourceOf(span)}, {outcome}") with
        {
            Unfinished = span,
        };
    }

    private LossPlan Adding(string clause) =>
        this with { View = View with { Text = $"{View.Text}; {clause}" } };

    private static string SourceOf(RestoreSpan span) => span.Filling ?? span.Restore!.What;

    private static ReplicaRecord KeptOn(ObservedCluster observed, VolumeRecord volume, string node)
    {
        uint id = NodeIn(observed.State, node).Id;

        // A node has two while a replica moves between its disks.
        ReplicaRecord replica = volume.Replicas.Where(one => one.Node == id && volume.IsWanted(one.Id)).MinBy(
            one => observed.StatusOf(volume, one) is { IsOpen: true } open
                ? open.MissingRegions : long.MaxValue) ??
            throw new CommandException(
            ExitCode.NotFound,
            $"node {node} has no voting replica of volume {volume.Name}",
            $"see 'qublk volume show {volume.Name}'");
        ReplicaStatus? status = observed.StatusOf(volume, replica);
        return status is { IsOpen: true } ? replica : throw new CommandException(ExitCode.Busy,
            $"the replica on node {node} cannot be kept: {status?.Problem ?? "the node does not answer"}");
    }

    // A new writer waits for the others if a replica has lost power, and excludes them only if it has enough
    // whole ones.
    private static bool CanContinue(ObservedCluster observed, VolumeRecord volume)
    {
        ReplicaStatus? Of(ReplicaRecord replica) => observed.StatusOf(volume, replica);
        return WriterNeeds.CanExcludeOthers(
                volume, replica => Of(replica) is { IsOpen: true, IsVoided: false, MissingRegions: 0 }) ||
            (!volume.Replicas.Any(one => !volume.IsExcluded(one.Id) && Of(one) is { IsVoided: true }) &&
            WriterNeeds.ShortageOfAll(volume, replica => Of(replica) is { IsOpen: true }) is null);
    }

    private static LossView ViewOf(
        ObservedCluster observed, VolumeRecord volume, ReplicaRecord[] kept, bool keepsAll)
    {
        ReplicaStatus[] statuses = [.. kept.Select(replica => observed.StatusOf(volume, replica)!)];
        DateTimeOffset? last = statuses.Max(status => status.WrittenAt);
        long missing = Math.Min(
            volume.Configuration.SizeBytes,
            statuses.Min(status => status.MissingRegions) * StoreFormat.RegionBytes);
        string loss = "writes that were in flight then, or were acknowledged later, may be missing";
        if (keepsAll)
        {
            loss = "the metadata has forgotten a change of its replicas; all of them are kept, and the " +
                "newest data wins, but writes that were in flight may be missing";
        }
        else if (kept.All(replica => volume.IsExcluded(replica.Id)))
        {
            loss = "the volume went on without the kept replicas, so all writes that were acknowledged " +
                "later are lost";
        }

        if (volume is { Role: not SiteRole.Standby, Common.OwnMark: var received } &&
            statuses.All(status => status.Applied < SnapshotRules.Mark(received).Sequence))
        {
            loss += "; it was still a standby then, and may hold a part of a round, so check its contents " +
                "or roll it back to one of its points";
        }

        string text = $"the kept data of volume {volume.Name} was last written at " +
            $"{last?.ToString("u") ?? "an unknown time"}; {loss}" +
            (statuses.Any(status => status.IsVoided) ? "; so may unflushed writes before a power loss" : "") +
            (missing == 0 ? "" : $"; a resync was not finished, so {Sizes.Format(missing)} hold older data " +
                "or zeros, and a filesystem on the volume is probably damaged");
        return new LossView(observed.ViewOf(volume), text, missing, last);
    }

    private static string? ObjectionTo(ObservedCluster observed, VolumeRecord volume)
    {
        if (CanContinue(observed, volume))
        {
            return "has enough replicas to continue without any loss";
        }

        // A writer keeps the lease of its old group while a change waits for a replica that is lost.
        return observed.AttachmentOf(volume) is { Stage: PrimaryStage.Serving, LacksLease: false } writer &&
            writer.Configuration >= volume.Configuration.Number
            ? "is still served; if it has lost replicas just now, repeat the command in a few seconds"
            : null;
    }
}
