using Ublk.Replication.Checksums;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <content>The checksum file, and the reads of the host that are verified against it.</content>
internal sealed partial class ReplicaDriver
{
    public ChecksumUpgrade Upgrade => field ??= new(this, _files);

    /// <summary>Whether the checksums of a hole in the image are those of zeros.</summary>
    public bool AllowsHole(long offsetBytes, long lengthBytes) => !Machine.Checksums.IsKept ||
        _files.Checksums!.WhileOpen(
            file => HoleSearch.AllowZeros(file, Machine.Checksums.Cache, offsetBytes, lengthBytes));

    void IReplicaEffects.ReadChecksums(ulong io, int page, in IoBuffer buffer) =>
        _checksums!.Start(new ImageOperation(
            ImageAction.Read, io, ChecksumFile.OffsetOf(page), buffer.LengthBytes, buffer));

    void IReplicaEffects.WriteChecksums(ulong io, int page, in IoBuffer buffer) =>
        _checksums!.Start(new ImageOperation(
            ImageAction.Write, io, ChecksumFile.OffsetOf(page), buffer.LengthBytes, buffer));

    void IReplicaEffects.SyncChecksums(ulong io) =>
        _checksums!.Start(new ImageOperation(ImageAction.Sync, io, 0, 0, default));

    void IReplicaEffects.FoundCorrupt(long offsetBytes, bool isLost)
    {
        if (!isLost)
        {
            _home.Meter.OnCorrupt();
        }

        _home.OnDamageChanged();
    }

    void IReplicaEffects.FoundIntact() => _home.OnDamageChanged();

    void IReplicaEffects.HostReadEnded(in HostRead read, int result) => EndHostRead(read, result);

    private void EndHostRead(in HostRead read, int result)
    {
        _hostReads--;
        _home.OnHostReadEnded(this, read, result);
    }

    public void OpenChecksums()
    {
        if (_files.Checksums is { } file)
        {
            _checksums ??= new ReplicaImage(file, ChecksumFile.PageBytes, _loop, this);
        }
    }
}
