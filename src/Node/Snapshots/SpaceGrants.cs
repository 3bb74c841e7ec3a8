using Ublk.Common;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Snapshots;

/// <summary>
/// Admits the daemon's own writes to a volume while they go on, because others may take the space that was
/// free at their beginning.
/// </summary>
internal sealed class SpaceGrants(ClusterAccess cluster, VolumeRecord volume)
{
    private readonly SerialQueue _turns = new();
    private long _grantedBytes;
    private string? _shortage;

    /// <exception cref="CommandException">The write does not fit.</exception>
    public Task TakeAsync(int bytes) => _turns.RunAsync(async () =>
    {
        if (_grantedBytes < bytes && (_shortage ??= await ShortageAsync(bytes, bytes)) is { } problem)
        {
            throw RestoreRequests.NoSpace(problem);
        }

        _grantedBytes -= bytes;
    });

    /// <summary>Why some writes do not fit; null if they do.</summary>
    /// <param name="writtenBytes">All that they write.</param>
    /// <param name="newBytes">What of that lies where the volume has no data.</param>
    public async Task<string?> ShortageAsync(long writtenBytes, long newBytes)
    {
        // A rollback may only overwrite blocks that the image owns. It takes time to find that out.
        string? problem = await AskAsync(source: null);
        return problem is not null && volume is { Restore: { } rollback, Filling: null }
            ? await AskAsync(rollback.Source) : problem;

        SpaceCost CostOn(ReplicaSpace space) => new(
            Math.Min(space.SharesBlocks ? writtenBytes : newBytes, space.Cost?.NeededBytes ?? long.MaxValue));

        async Task<string?> AskAsync(SnapshotKey? source)
        {
            VolumeRecord now = cluster.Metadata.State.VolumeWithId(volume.Id) ?? volume;
            ReplicaSpace[] disks =
                [.. (await cluster.SpaceOfAsync(now, source)).Select(one => one with { Cost = CostOn(one) })];
            string? found = SpaceAdmission.ProblemOf(disks, now.Configuration.Group.WriteQuorum, disks);
            _grantedBytes = found is null ? SpaceAdmission.GrantOf(disks) : 0;
            return found;
        }
    }
}
