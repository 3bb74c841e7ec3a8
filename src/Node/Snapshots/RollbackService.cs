using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;

namespace Ublk.Node.Snapshots;

/// <summary>Checks a rollback, takes the snapshot that undoes it, and begins its job.</summary>
internal sealed class RollbackService(
    ClusterOperations operations, SnapshotService snapshots, TimeProvider time)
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

        if (ClusterMachine.Apply(_cluster.Metadata.State, new BeginRollback(parts)).Answer
            is { Status: not CommandStatus.Done } refusal)
        {
            throw AttachmentRules.Refusal(refusal);
        }

        if (await ShortageAsync(due, keepsPresent: !request.SkipsUndo) is { } shortage)
        {
            bool fitsWithout = !request.SkipsUndo && await ShortageAsync(due, keepsPresent: false) is null;
            throw RestoreRequests.NoSpace($"nothing was rolled back, because {shortage}" +
                (fitsWithout ? ". To roll back without keeping the present contents, add --no-undo" : ""));
        }

        // Scheduled snapshots make way for the undo snapshot, unless they are being read.
        await using var held = await HeldCopies.OpenAsync(_cluster, targets, time, cancellationToken);

        // While one writer lasts, its epoch proves that no user has written since the undo snapshot.
        await using var writers = new WriterLeases(_cluster, "a rollback");
        Array.ForEach(targets, one => writers.Of(one.Volume));

        // A volume that is half rolled back keeps the snapshot of its first rollback.
        string[] whole =
            [.. targets.Select(one => one.Volume).Where(one => one.IsComplete).Select(one => one.Name)];
        IReadOnlyList<SnapshotView> undo =
            request.SkipsUndo || whole.Length == 0 ? [] : await KeepPresentAsync(whole, cancellationToken);
        await BeginAsync(parts, undo);
        await UndoExpiry.BeginAsync(_cluster, undo).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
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

    private async Task BeginAsync(Rollback[] parts, IReadOnlyList<SnapshotView> undo)
    {
        Rollback WithUndo(Rollback part) => undo.FirstOrDefault(
            one => $"{SnapshotRules.Mark(one.Mark).Volume}" == part.Restore.Source.Volume) is { } kept
            ? new(part.Restore with { Undo = kept.Name }, SnapshotRules.Mark(kept.Mark).Epoch) : part;

        // After another rollback, the undo snapshot may be the only one with the former contents.
        bool IsOnlyRollback(Rollback part) =>
            _cluster.Metadata.State.VolumeWithId(part.Restore.Source.Volume) is { Restore: null } now &&
            now.Restored?.Any(span => span.Epoch >= part.Restore.FirstEpoch) != true;

        try
        {
            _ = await _cluster.ExecuteAsync(new BeginRollback([.. parts.Select(WithUndo)]), default);
        }
        catch (CommandException) when (Array.TrueForAll(parts, IsOnlyRollback))
        {
            await Task.WhenAll(undo
                .Where(one => _cluster.Metadata.State.Volume(one.Volume)?.Snapshot(one.Name)?.TakenAt ==
                    one.TakenAt)
                .Select(one => snapshots.DeleteSnapshotAsync(one.Volume, one.Name, default)))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    private async Task<Rollback> PlanAsync(
        FoundSnapshot source, RollbackRequest request, CancellationToken cancellationToken)
    {
        source.RequireSound();
        VolumeRecord volume = source.Volume;
        bool isDamaged = volume.ImageDamage().Any() ||
            (await _cluster.ChangedVolumeAsync(volume.Name, cancellationToken)).Replicas
                .Any(replica => replica.Damage is not null);
        RestoreRecord restore = source.NewRestore() with
        {
            IsFull = request.IsFull == true || isDamaged,
            FirstEpoch = volume.Restore is { } begun ? begun.FirstEpoch
                : volume.Attachment?.Epoch ?? volume.Epoch + 1,
        };
        return new Rollback(restore, UndoEpoch: null);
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
        ReplicaSpace[] all = [.. volumes.SelectMany(replicas => replicas)];
        return sources.Zip(volumes, (one, replicas) =>
                SpaceAdmission.ProblemOf(replicas, one.Volume.Configuration.Group.WriteQuorum, all))
            .FirstOrDefault(problem => problem is not null);
    }

    private async Task<IReadOnlyList<SnapshotView>> KeepPresentAsync(
        string[] volumes, CancellationToken cancellationToken)
    {
        string name = SnapshotRecord.FreeName("undo", time.GetUtcNow(), candidate => volumes.Any(
            volume => _cluster.Metadata.State.Volume(volume)?.Snapshot(candidate) is not null));
        try
        {
            return await snapshots.CreateUnusedAsync(
                new() { Volumes = volumes, Name = name }, cancellationToken);
        }
        catch (CommandException failure) when (failure.Code != ExitCode.NotFound)
        {
            throw new CommandException(failure.Code,
                "nothing was rolled back, because the present contents cannot be kept: " +
                $"{failure.Message}. To roll back without keeping them, add --no-undo");
        }
    }
}
