using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;

namespace Ublk.Node.Snapshots;

/// <summary>Checks a rollback, takes the snapshot that undoes it, and begins its job.</summary>
internal sealed class RollbackService(ClusterOperations operations, RestoreStart start, TimeProvider time)
{
    private readonly ClusterAccess _cluster = operations.Cluster;

    public void Map(AdminRoutes routes) =>
        routes.Map(SnapshotApi.RollBack, (call, request) => RollBackAsync(request, call.Ended));

    private async Task<JobView> RollBackAsync(RollbackRequest request, CancellationToken cancellationToken)
    {
        _ = await _cluster.Metadata.ReadAsync(cancellationToken);
        FoundSnapshot[] targets = await Task.WhenAll(request.Snapshots.Select(SnapshotRules.Snapshot).Select(
            async one => (await SnapshotInventory.OfAsync(_cluster, one.Volume, cancellationToken))
                .Required(one.Volume, one.Name)));

        // A command that is repeated finds its rollback under way.
        FoundSnapshot[] due = [.. targets
            .Where(one => one.Volume.Restore is not { Problem: null } now || now.Source != one.Key)];
        Rollback[] parts = await Task.WhenAll(due.Select(one => PlanAsync(one, request, cancellationToken)));
        if (targets.Length > 1 && parts is [var first, ..])
        {
            string group = targets.Except(due).FirstOrDefault()?.Volume.Restore!.Group ?? first.Restore.Id;
            parts = [.. parts.Select(part => part with { Restore = part.Restore with { Group = group } })];
        }

        start.RequirePossible(parts);
        if (await ShortageAsync(due, keepsPresent: !request.SkipsUndo) is { } shortage)
        {
            bool fitsWithout = !request.SkipsUndo && await ShortageAsync(due, keepsPresent: false) is null;
            throw RestoreRequests.NoSpace($"nothing was rolled back, because {shortage}" +
                (fitsWithout ? ". To roll back without keeping the present contents, add --no-undo" : ""));
        }

        // Scheduled snapshots make way for the undo snapshot, unless they are being read.
        await using var held = await HeldCopies.OpenAsync(_cluster, targets, time, cancellationToken);
        await start.BeginAsync(
            parts, [.. targets.Select(one => one.Volume)], request.SkipsUndo, cancellationToken);
        return await BeginJobAsync(JobRecord.Restore([.. targets.Select(Asked)]));

        // The job is for this rollback, even if another has replaced it already.
        VolumeRecord Asked(FoundSnapshot target) => target.Volume with
        {
            Restore = parts.Select(part => part.Restore).Append(target.Volume.Restore)
                .Prepend(_cluster.Metadata.State.VolumeWithId(target.Volume.Id)?.Restore)
                .First(restore => restore?.Source == target.Key),
        };
    }

    // With the same title, it would join the job of an earlier rollback, which may be about to end.
    private Task<JobView> BeginJobAsync(JobRecord job)
    {
        JobRecord? earlier = operations.Jobs.All.LastOrDefault(other => other.Steps.Any(step => job.Steps.Any(
            own => own.Restore!.Source == step.Restore?.Source && own.Restore.Id != step.Restore.Id)));
        return operations.Jobs.BeginAsync(
            earlier is null ? job : job with { Title = $"{job.Title}, after job {earlier.Id}" }, default);
    }

    private Task<Rollback> PlanAsync(FoundSnapshot source, RollbackRequest request, CancellationToken ended)
    {
        source.RequireSound();
        return start.PlanAsync(source.Volume, source.NewRestore(), request.IsFull == true, ended);
    }

    private async Task<string?> ShortageAsync(FoundSnapshot[] sources, bool keepsPresent)
    {
        ReplicaSpace[][] volumes = await Task.WhenAll(sources.Select(async one =>
        {
            ReplicaSpace[] replicas =
                await _cluster.SpaceOfAsync(one.Volume, one.Key, keepsPresent && one.Volume.IsComplete);

            // A replica without a copy of the snapshot cannot tell its cost.
            SpaceCost? highest = replicas.Select(space => space.Cost).MaxBy(cost => cost?.NeededBytes);
            return replicas.Select(space => space with { Cost = space.Cost ?? highest }).ToArray();
        }));
        return RestoreRequests.ShortageOf(sources.Select(one => one.Volume), volumes);
    }
}
