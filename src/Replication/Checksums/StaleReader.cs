using Ublk.Replication.Changes;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Checksums;

/// <summary>
/// Reads the stale regions that no writer compares, one slice at a time, so that their intents can be
/// cleared. A volume's only replica then takes its bytes for right.
/// </summary>
internal sealed class StaleReader(ReplicaContext context, ReplicaChecksums checksums)
{
    private const int SliceBytes = 128 << 10;

    private IoBuffer _buffer;
    private long _offsetBytes;

    public bool IsIdle => _buffer.LengthBytes == 0;

    /// <summary>Begins the next read, unless one is in flight or none is needed.</summary>
    public void Step()
    {
        if (!IsIdle || context.IsFailed)
        {
            return;
        }

        int region = NextFrom(ReplicaContext.RegionOf(_offsetBytes)) ?? NextFrom(0) ?? -1;
        if (region < 0)
        {
            return;
        }

        (long start, int length) = StoreFormat.RangeOfRegion(region, context.State.SizeBytes);
        _offsetBytes = _offsetBytes >= start && _offsetBytes < start + length ? _offsetBytes : start;
        int bytes = (int)Math.Min(SliceBytes, start + length - _offsetBytes);
        if (context.Effects.TryRent(bytes, out IoBuffer buffer))
        {
            _buffer = buffer;
            checksums.Read(ReplicaContext.Name(ReplicaIo.Stale), _offsetBytes, buffer, compares: true);
        }
    }

    /// <summary>The read has ended.</summary>
    /// <returns>Whether the next one may follow at once.</returns>
    public bool OnRead(int result)
    {
        int region = ReplicaContext.RegionOf(_offsetBytes);
        _offsetBytes += _buffer.LengthBytes;
        context.Effects.Return(_buffer);
        _buffer = default;
        if (context.State.Configuration is { Members.Length: 1, OldMembers.IsEmpty: true })
        {
            checksums.Agree(region, BlockSet.All);
        }

        // A region that cannot be read, or whose checksums have no space, is tried again at a later tick.
        bool isAtEnd = _offsetBytes % StoreFormat.RegionBytes == 0 || _offsetBytes == context.State.SizeBytes;
        return result is >= 0 or -Errno.EILSEQ && !(isAtEnd && checksums.Doubts.Stale.Contains(region));
    }

    // A missing region is read by its copy.
    private int? NextFrom(int first)
    {
        GrainMap stale = checksums.Doubts.Stale;
        for (int region = stale.NextIn(first); region < stale.Grains;)
        {
            if (!context.State.Missing.Contains(region))
            {
                return region;
            }

            region = stale.NextIn(context.State.Missing.EndOfRun(region));
        }

        return null;
    }
}
