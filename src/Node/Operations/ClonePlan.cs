using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Operations;

/// <summary>How a new volume gets the contents of a snapshot.</summary>
/// <param name="Shareable">The copies whose blocks a new replica on the same disk can share.</param>
internal sealed record ClonePlan(
    RestoreRecord Restore, IReadOnlyList<(ReplicaRecord Beside, long Bytes)> Shareable)
{
    /// <summary>
    /// Whether its source has checksums. Shared blocks are not read, so only these protect it.
    /// </summary>
    public bool HasChecksums { get; init; }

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
        FoundSnapshot found =
            (await SnapshotInventory.OfAsync(cluster, volume, cancellationToken)).Required(volume, name);
        if (request.SizeBytes < found.Record.SizeBytes)
        {
            throw new CommandException(ExitCode.Usage,
                $"snapshot {found.Title} needs {ByteSize.Exact(found.Record.SizeBytes)}, but the volume " +
                $"would have {ByteSize.Exact(request.SizeBytes)}; ask for more");
        }

        // Smaller blocks may need direct writes that a file with shared blocks refuses.
        return new ClonePlan(found.NewRestore(), request.BlockBytes < found.Volume.BlockBytes ? [] :
        [
            .. from replica in found.Volume.Replicas
               join copy in found.Copies on CopyPlace.Of(replica) equals copy.Place
               where copy.Stored.Record.Method == SnapshotMethod.Reflink
               select (replica, copy.Stored.DataBytes),
        ]) { HasChecksums = found.Volume.HasChecksums };
    }

    /// <summary>What a replica on a disk would share; null if it cannot.</summary>
    public long? SharedOn(uint node, string disk) =>
        Shareable.Where(copy => copy.Beside.IsOn(node, disk)).Select(copy => (long?)copy.Bytes)
            .FirstOrDefault();
}
