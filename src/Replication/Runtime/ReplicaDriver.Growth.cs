using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Uring.Native;
using Ublk.Wire;

namespace Ublk.Replication.Runtime;

/// <content>Longer files for a volume that grows.</content>
internal sealed partial class ReplicaDriver
{
    private Superblock? _longer;

    void IReplicaEffects.GrowImage(ulong io, long sizeBytes)
    {
        long before = Machine.State.SizeBytes;
        Superblock? longer = _longer = LongerRing.For(_files.Superblock, sizeBytes);
        WorkElsewhere(
            () => ExtendFiles(before, sizeBytes, longer),
            result => OnImageExtended(result, sizeBytes));
    }

    private int ExtendFiles(long before, long sizeBytes, Superblock? longer)
    {
        if (ReplicaGrowth.Extend(_files, before, sizeBytes) is < 0 and int error)
        {
            return error;
        }

        return longer is null ? 0 : LongerRing.Prepare(_files.Path, longer);
    }

    void IReplicaEffects.MoveRing() => WorkElsewhere(() => _files.MoveTo(_longer!), OnRingMoved);

    private void OnImageExtended(int result, long sizeBytes)
    {
        if (!_isHalted)
        {
            result = result < 0 ? result : ReplicaGrowth.ExtendLive(_files.Live, sizeBytes);
            Machine.OnImageGrown(result, _files.Live.Page, _loop.NowNs, hasLongerRing: _longer is not null);
        }
    }

    private void OnRingMoved(MovedRing? moved)
    {
        if (moved is not null)
        {
            _metadata.Dispose();
            _metadata = OpenMetadata();
            Background.Start("closing of a replica's former ring", Task.Run(moved.Former.Dispose));
        }

        NoteError(moved is null ? -Errno.EIO : 0);
        if (!_isHalted)
        {
            Machine.OnRingMoved(_longer!.Layout, moved?.Position, _loop.NowNs);
        }
    }
}
