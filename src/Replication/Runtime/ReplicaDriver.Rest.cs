using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <content>Memory that an idle replica returns.</content>
internal sealed partial class ReplicaDriver
{
    // Longer than the 5 s between the journal commits of a filesystem that is hardly used.
    private const long KeepsChecksumsNs = 10_000_000_000;

    private bool _hasUsedDisk;
    private long _usedDiskAt;

    /// <summary>Frees the cached checksums if the disk has not been used for a while.</summary>
    public void TrimIfIdle(long now)
    {
        _files.Watch.IsInUse = _sessions.Count > 0;
        if (_sessions.Count == 0 && !Machine.NeedsTicks)
        {
            _files.Live.Trim();
        }

        if (_hasUsedDisk)
        {
            (_hasUsedDisk, _usedDiskAt) = (false, now);
        }
        else if (_checksumMemory is not null && now - _usedDiskAt > KeepsChecksumsNs)
        {
            _usedDiskAt = now;
            if (IsQuiet && Machine.Checksums is { } checksums && checksums.TryEmptyCache(out IoBuffer unused))
            {
                _checksumMemory.Discard(unused);
            }
        }
    }
}
