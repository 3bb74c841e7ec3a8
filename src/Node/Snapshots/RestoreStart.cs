using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;

namespace Ublk.Node.Snapshots;

/// <summary>
/// Begins a rollback or a refill: keeps the present contents, and makes the volumes unusable.
/// </summary>
internal sealed class RestoreStart(ClusterAccess cluster, SnapshotService snapshots)
{
    /// <summary>Adds what a restore needs to know of its volume.</summary>
    /// <param name="isFull">Whether all data is compared even if no damage is known.</param>
    public async Task<Rollback> PlanAsync(
        VolumeRecord volume, RestoreRecord restore, bool isFull, CancellationToken ended)
    {
        bool isDamaged = volume.ImageDamage().Any() ||
            (await cluster.ChangedVolumeAsync(volume.Name, ended)).Replicas
                .Any(replica => replica.Damage is not null);
        ulong? firstEpoch = volume.Restore is { } begun ? begun.FirstEpoch
            : volume.Attachment?.Epoch ?? volume.Epoch + 1;
        return new(restore with { IsFull = isFull || isDamaged, FirstEpoch = firstEpoch }, UndoEpoch: null);
    }

    /// <exception cref="CommandException">The metadata would refuse them.</exception>
    public void RequirePossible(Rollback[] parts)
    {
        if (ClusterMachine.Apply(cluster.Metadata.State, new BeginRollback(parts)).Answer
            is { Status: not CommandStatus.Done } refusal)
        {
            throw AttachmentRules.Refusal(refusal);
        }
    }

    /// <param name="volumes">
    /// Those of the parts, and any of their group that are being restored already.
    /// </param>
    public async Task BeginAsync(
        Rollback[] parts, VolumeRecord[] volumes, bool skipsUndo, CancellationToken ended)
    {
        // While one writer lasts, its epoch proves that no user has written since the undo snapshot.
        await using var writers = new WriterLeases(cluster, "a rollback");
        Array.ForEach(volumes, one => writers.Of(one));

        // A volume that is half restored keeps the snapshot of its first restore.
        string[] whole = [.. volumes.Where(one => one.IsComplete).Select(one => one.Name)];
        IReadOnlyList<SnapshotView> undo =
            skipsUndo || whole is [] ? [] : await KeepPresentAsync(whole, ended);
        await RecordAsync(parts, undo);
        await UndoExpiry.BeginAsync(cluster, undo).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task RecordAsync(Rollback[] parts, IReadOnlyList<SnapshotView> undo)
    {
        Rollback WithUndo(Rollback part) => undo.FirstOrDefault(
            one => $"{SnapshotRules.Mark(one.Mark).Volume}" == part.Restore.Source.Volume) is { } kept
            ? new(part.Restore with { Undo = kept.Name }, SnapshotRules.Mark(kept.Mark).Epoch) : part;

        // After another rollback, the undo snapshot may be the only one with the former contents.
        bool IsOnlyRollback(Rollback part) =>
            cluster.Metadata.State.VolumeWithId(part.Restore.Source.Volume) is { Restore: null } now &&
            now.Restored?.Any(span => span.Epoch >= part.Restore.FirstEpoch) != true;

        try
        {
            _ = await cluster.ExecuteAsync(new BeginRollback([.. parts.Select(WithUndo)]), default);
        }
        catch (CommandException) when (Array.TrueForAll(parts, IsOnlyRollback))
        {
            await Task.WhenAll(undo
                .Where(one => cluster.Metadata.State.Volume(one.Volume)?.Snapshot(one.Name)?.TakenAt ==
                    one.TakenAt)
                .Select(one => snapshots.DeleteSnapshotAsync(one.Volume, one.Name, default)))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    private async Task<IReadOnlyList<SnapshotView>> KeepPresentAsync(
        string[] volumes, CancellationToken cancellationToken)
    {
        string name = SnapshotRecord.FreeName("undo", cluster.Time.GetUtcNow(), candidate => volumes.Any(
            volume => cluster.Metadata.State.Volume(volume)?.Snapshot(candidate) is not null));
        try
        {
            return await snapshots.CreateUnusedAsync(
                new() { Volumes = volumes, Name = name }, cancellationToken);
        }
        catch (CommandException failure) when (failure.Code != ExitCode.NotFound)
        {
            throw new CommandException(failure.Code,
                "nothing was changed, because the present contents cannot be kept: " +
                $"{failure.Message}. To go on without keeping them, add --no-undo");
        }
    }
}
