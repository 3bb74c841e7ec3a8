using Ublk.Common;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;

namespace Ublk.Node.Snapshots;

/// <summary>
/// Admits the daemon's own writes to a volume while they go on, because others may take the space that was
/// free at their beginning.
/// </summary>
internal sealed class SpaceGrants(ClusterAccess cluster, IServedVolume served, VolumeRecord volume)
{
    private readonly SerialQueue _turns = new();
    private readonly List<Task> _writes = [];
    private long _grantedBytes;
    private string? _shortage;
    private bool _isRepairing;

    /// <summary>Later writes also replace shared blocks, which the cost of a rollback leaves out.</summary>
    public void BeginRepair() => (_isRepairing, _grantedBytes) = (true, 0);

    /// <summary>Runs a write once it is admitted.</summary>
    /// <exception cref="CommandException">The write does not fit.</exception>
    public async Task WriteAsync(int bytes, Func<Task> write)
    {
        Task written = Task.CompletedTask;
        await _turns.RunAsync(async () =>
        {
            if (_grantedBytes < bytes && _shortage is null)
            {
                // A disk's free space does not show the writes that are still on their way to it.
                await Task.WhenAll(_writes).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                await served.AwaitReplicasAsync();
                _shortage = await ShortageAsync(bytes, bytes);
            }

            if (_shortage is not null)
            {
                throw RestoreRequests.NoSpace(_shortage);
            }

            _grantedBytes -= bytes;
            _ = _writes.RemoveAll(one => one.IsCompleted);
            written = write();
            _writes.Add(written);
        });
        await written;
    }

    /// <summary>Why some writes do not fit; null if they do.</summary>
    /// <param name="writtenBytes">All that they write.</param>
    /// <param name="newBytes">What of that lies where the volume has no data.</param>
    public async Task<string?> ShortageAsync(long writtenBytes, long newBytes)
    {
        // A rollback may only overwrite blocks that the image owns. It takes time to find that out.
        string? problem = await AskAsync(source: null);
        return problem is not null && volume is { Restore: { } rollback, Filling: null }
            ? await AskAsync(rollback.Source) : problem;

        SpaceCost CostOn(ReplicaSpace space) => new(Math.Min(
            space.SharesBlocks ? writtenBytes : newBytes,
            space.Cost is null || (_isRepairing && space.SharesBlocks)
                ? long.MaxValue : space.Cost.NeededBytes));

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
