using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Operations;

/// <summary>How a new volume gets the contents of a snapshot.</summary>
/// <param name="Shareable">The copies whose blocks a new replica on the same disk can share.</param>
internal sealed record ClonePlan(
    RestoreRecord Restore, IReadOnlyList<(ReplicaRecord Beside, long Bytes)> Shareable)
{
    /// <summary>Whether its source was created with --checksums. The clone then is too.</summary>
    public bool HasChecksums { get; init; }

    /// <summary>The volume that has the snapshot.</summary>
    public required VolumeRecord Source { get; init; }

    /// <summary>Null if the request is not for a clone.</summary>
    /// <exception cref="CommandException">The snapshot cannot be cloned so.</exception>
    public static async Task<ClonePlan?> OfAsync(
        ClusterAccess cluster, VolumeRequest request, CancellationToken cancellationToken)
    {
        if (request.From is null)
        {
            return null;
        }

        (string volume, string name) = SnapshotRules.Snapshot(request.From);
        async Task<FoundSnapshot> FindAsync() =>
            (await SnapshotInventory.OfAsync(cluster, volume, cancellationToken)).Required(volume, name);
        FoundSnapshot found = await FindAsync();
        if (request.SizeBytes < found.Record.SizeBytes)
        {
            throw new CommandException(ExitCode.Usage,
                $"snapshot {found.Title} needs {ByteSize.Exact(found.Record.SizeBytes)}, but the volume " +
                $"would have {ByteSize.Exact(request.SizeBytes)}",
                "ask for more");
        }

        // Damage of the volume may lie in blocks that the snapshot shares.
        bool mayShare = !found.Volume.ImageDamage().Any();
        FoundCopy[] copies =
            [.. found.Copies.Where(copy => mayShare && copy.Stored.Record.Method == SnapshotMethod.Reflink)];
        if (copies.Length > 0)
        {
            copies = await VerifiedAsync(cluster, copies, cancellationToken);
            found = await FindAsync();
        }

        found.RequireSound();
        return new ClonePlan(found.NewRestore(),
        [
            .. from replica in found.Volume.Replicas
               join copy in copies on CopyPlace.Of(replica) equals copy.Place
               where !found.IsDamagedAt(copy.Place)
               select (replica, copy.Stored.DataBytes),
        ]) { HasChecksums = found.Volume.WasCreatedWithChecksums, Source = found.Volume };
    }

    /// <summary>What a replica on a disk would share; null if it cannot.</summary>
    public long? SharedOn(uint node, string disk) =>
        Shareable.Where(copy => copy.Beside.IsOn(node, disk)).Select(copy => (long?)copy.Bytes)
            .FirstOrDefault();

    // A clone may have no other replica to repair a damaged block from. A copy whose check takes too long is
    // not shared; the job that fills the clone checks all that it reads.
    private static async Task<FoundCopy[]> VerifiedAsync(
        ClusterAccess cluster, FoundCopy[] copies, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(SnapshotRpcs.Verify.Limit, cluster.Time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        Task[] checks = [.. copies.Select(
            copy => cluster.Node.Rpcs.AskAsync(copy.Node, SnapshotRpcs.Verify, copy.Stored.Id, both.Token))];
        await Task.WhenAll(checks).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return [.. copies.Where((_, at) => checks[at].IsCompletedSuccessfully)];
    }
}
