using System.IO.Hashing;
using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Compares one region and repairs its differences. The majority's data is fetched from one replica and
/// written again, unless the host has written there since the comparison. Then the region is compared again,
/// until nothing differs or nothing more can be done. Reused for one region after another; allocates nothing
/// once all replicas have been seen.
/// </summary>
/// <param name="world">State shared by all regions of the scrub.</param>
internal sealed class ScrubRegion(ScrubWorld world)
{
    private const int Block = MessageLimits.CopyBlockBytes;
    private const int Blocks = StoreFormat.RegionBytes / Block;
    private const int MaxAttempts = 16;
    private const int Free = -1;

    private static readonly Backoff s_backoff =
        new(TimeSpan.FromMilliseconds(2), TimeSpan.FromMilliseconds(8192));

    private static readonly byte[] s_zeros = new byte[Block];

    private readonly byte[]?[] _digests = new byte[]?[ReplicaMask.Places];
    private readonly uint[] _asked = new uint[ReplicaMask.Places];
    private readonly ReplicaMask[] _wrong = new ReplicaMask[Blocks];
    private readonly BlockSet[] _unverified = new BlockSet[ReplicaMask.Places];
    private BlockSet _differed;
    private BlockSet _differs;
    private BlockSet _hopeless;
    private BlockSet _touched;
    private BlockSet _wanted;
    private int _region = Free;
    private long _offset;
    private int _length;
    private int _attempts;
    private int _blocksLeft;
    private long _compareAt = long.MaxValue;
    private int _source = Free;
    private ReplicaMask _compared;
    private ReplicaMask _awaited;
    private ReplicaMask _unreadable;
    private bool _wasCompared;

    /// <summary>Whether it has no region.</summary>
    public bool IsFree => _region == Free;

    /// <summary>Whether its region can be reported.</summary>
    public bool IsDone { get; private set; }

    private int BlockCount => (_length + Block - 1) / Block;

    /// <summary>Starts on a region.</summary>
    public void Begin(int region)
    {
        _region = region;
        (_offset, _length) = StoreFormat.RangeOfRegion(region, world.Membership.SizeBytes);
        _attempts = 0;
        _wasCompared = false;
        Array.Clear(_wrong);
        _differed = default;
        _differs = default;
        Compare();
    }

    /// <summary>Compares again if a retry is due.</summary>
    public void Step()
    {
        if (!IsFree && !IsDone && world.Now >= _compareAt)
        {
            Compare();
        }
    }

    /// <summary>Notes a host write after the position being compared.</summary>
    public void OnOperation(long offsetBytes, long lengthBytes)
    {
        long start = Math.Max(0, offsetBytes - _offset);
        long end = Math.Min(_length, offsetBytes + lengthBytes - _offset);
        for (long at = start - start % Block; at < end; at += Block)
        {
            _touched = _touched.With((int)(at / Block));
        }
    }

    /// <summary>
    /// Retries if a needed replica is gone. Even if it has sent its digests, it can no longer supply data.
    /// </summary>
    public void OnLost(int place)
    {
        if (_source == place || !_awaited.IsEmpty && _compared.Has(place))
        {
            Retry();
        }
    }

    /// <summary>Handles received digests.</summary>
    /// <returns>Whether they were asked for here.</returns>
    public bool TryTake(int place, in Digests digests, in IoBuffer payload, BlockSet unverified)
    {
        if (!_awaited.Has(place) || _asked[place] != digests.Id.Value)
        {
            return false;
        }

        _awaited = _awaited.Without(place);
        _unverified[place] = unverified;
        if (digests.Status == AnswerStatus.Ok && digests.PayloadBytes == BlockCount * Digest.SizeBytes)
        {
            payload.Span.CopyTo(_digests[place] ??= new byte[Blocks * Digest.SizeBytes]);
        }
        else if (digests.Status == AnswerStatus.IoError)
        {
            _unreadable = _unreadable.With(place);
        }
        else
        {
            Retry();
            return true;
        }

        if (_awaited.IsEmpty)
        {
            Judge();
        }

        return true;
    }

    /// <summary>Handles blocks received from the source.</summary>
    /// <returns>Whether they were asked for here.</returns>
    public bool TryTake(int place, in CopyChunk chunk, in IoBuffer payload)
    {
        if (_source != place || _asked[place] != chunk.Id.Value)
        {
            return false;
        }

        int first = (int)((chunk.OffsetBytes - _offset) / Block);
        int count = (chunk.LengthBytes + Block - 1) / Block;
        _blocksLeft -= chunk.Status == AnswerStatus.Ok ? count : _blocksLeft;
        bool isZero = chunk.Flags == CopyFlags.Zero;
        ReadOnlySpan<byte> bytes = chunk.PayloadBytes > 0 ? payload.Span : [];
        bool isTaken = chunk.Status == AnswerStatus.Ok && IsAsCompared(first, count, bytes) &&
            world.Volume.TryRepair(
                isZero ? BlockOperation.WriteZeroes : BlockOperation.Write, chunk.OffsetBytes,
                chunk.LengthBytes, isZero ? 0 : Crc32C.Compute(bytes), payload, world.Now);
        if (!isTaken && chunk.PayloadBytes > 0)
        {
            world.Effects.ReleasePayload(payload);
        }

        if (_blocksLeft == 0)
        {
            Retry();
        }

        return true;
    }

    /// <summary>Reports the differences, and frees this object for another region.</summary>
    /// <returns>The report including this region.</returns>
    public ScrubReport Report(ScrubReport report)
    {
        long repaired = 0, left = 0;
        for (int block = 0; block < Blocks;)
        {
            if (!_differed.Has(block))
            {
                block++;
                continue;
            }

            int first = block;
            ScrubOutcome outcome = OutcomeOf(first);
            while (block < Blocks && _differed.Has(block) && OutcomeOf(block) == outcome &&
                _wrong[block] == _wrong[first])
            {
                block++;
            }

            repaired += outcome == ScrubOutcome.Repaired ? block - first : 0;
            left += outcome == ScrubOutcome.Repaired ? 0 : block - first;
            long start = (long)first * Block;
            var difference = new ScrubDifference(
                _offset + start, Math.Min(_length, (long)block * Block) - start,
                _wrong[first].IsEmpty ? _compared : _wrong[first], outcome);
            if (!world.IsRepair)
            {
                world.Effects.Differs(difference);
            }
            else if (outcome == ScrubOutcome.Repaired)
            {
                world.Effects.Repaired(difference);
            }
        }

        _region = Free;
        IsDone = false;
        return report with
        {
            RegionsCompared = report.RegionsCompared + (_wasCompared ? 1 : 0),
            RegionsNotCompared = report.RegionsNotCompared + (_wasCompared ? 0 : 1),
            Absent = report.Absent | world.Membership.Current.Members.Outside(_compared),
            BlocksRepaired = report.BlocksRepaired + repaired,
            BlocksNotRepaired = report.BlocksNotRepaired + left,
        };
    }

    private ScrubOutcome OutcomeOf(int block)
    {
        if (!_differs.Has(block))
        {
            return ScrubOutcome.Repaired;
        }

        return _hopeless.Has(block) ? ScrubOutcome.NoMajority : ScrubOutcome.NotRepaired;
    }

    private void Compare()
    {
        _source = Free;
        _compareAt = long.MaxValue;
        _compared = world.Volume.Replicas.Counting;
        IsDone = _attempts++ == MaxAttempts;
        if (IsDone || _compared.Count < world.LeastCompared)
        {
            Retry(); // An absent replica may return.
            return;
        }

        _touched = default;
        _awaited = _compared;
        _unreadable = default;
        foreach (int place in _compared)
        {
            RequestId id = world.NextId();
            _asked[place] = id.Value;
            world.Effects.Send(place, new DigestsRequest(
                world.Epoch, id, _offset, _length, Block, new Sequence(world.Volume.Window.Next - 1)));
        }
    }

    private void Retry()
    {
        _awaited = default;
        _source = Free;
        _compareAt = world.Now + (long)s_backoff.After(_attempts + 1).TotalNanoseconds;
    }

    private void Judge()
    {
        _wasCompared = true;
        _blocksLeft = 0;
        _differs = default;
        _hopeless = default;
        _wanted = default;
        BlockSet same = default;
        bool isAnyHopeful = false;
        for (int block = 0; block < BlockCount; block++)
        {
            if (IsSame(block))
            {
                same = same.With(block);
                continue;
            }

            if (world.IsRepair && ReadableOf(block) == _compared.Outside(_unreadable))
            {
                continue; // Only a scrub knows which replicas may have copied wrong bytes.
            }

            ReplicaMask right = MostOf(block);
            _differs = _differs.With(block);
            _differed = _differed.With(block);
            if (right.IsEmpty)
            {
                _hopeless = _hopeless.With(block);
                continue;
            }

            _wrong[block] |= _compared.Outside(right);
            isAnyHopeful = true;
            _source = _source == Free ? Choose(right) : _source;
            if (right.Has(_source))
            {
                _wanted = _wanted.With(block);
                _blocksLeft++;
            }
        }

        foreach (int place in _compared)
        {
            StreamMessages.Agree(world.Effects, place, world.Epoch, _region, same & _unverified[place]);
        }

        bool isAnyHopeless = !_hopeless.IsEmpty;
        if (isAnyHopeful && _attempts < MaxAttempts)
        {
            Fetch();
        }
        else if (isAnyHopeless && !_compared.HasAll(world.Membership.Current.Members))
        {
            Retry(); // An absent replica may complete a majority.
        }
        else
        {
            IsDone = true;
        }
    }

    // Each attempt picks another source: a replica may no longer be able to read the data that it has.
    private int Choose(ReplicaMask from)
    {
        int skip = _attempts % from.Count;
        foreach (int place in from)
        {
            if (skip-- == 0)
            {
                return place;
            }
        }

        return Free;
    }

    private void Fetch()
    {
        RequestId id = world.NextId();
        _asked[_source] = id.Value;
        StreamMessages.AskBlocks(
            world.Effects, _source, new CopyRequest(world.Epoch, id, _offset, _length), _wanted);
    }

    private bool IsSame(int block)
    {
        int first = _compared.FirstOutside(default, -1);
        foreach (int place in _compared)
        {
            if (!IsReadable(place, block) || !DigestOf(place, block).SequenceEqual(DigestOf(first, block)))
            {
                return false;
            }
        }

        return true;
    }

    private ReplicaMask ReadableOf(int block)
    {
        ReplicaMask readable = default;
        foreach (int place in _compared)
        {
            readable = readable.Set(place, IsReadable(place, block));
        }

        return readable;
    }

    // The majority that agrees on the block, among the replicas that can read it; empty if there is none. A
    // tie goes to those that are not known to be damaged, and then to those whose checksums vouch for it.
    private ReplicaMask MostOf(int block)
    {
        ReplicaMask readable = ReadableOf(block);
        ReplicaMask voters = readable.Outside(world.Options.Copies);
        ReplicaMask trusted = voters.Outside(world.Options.Suspects);
        if (trusted.IsEmpty && voters.Count < 2)
        {
            return default;
        }

        ReplicaMask most = MostOf(block, voters, readable);
        if (!most.IsEmpty || !_compared.HasAll(world.Membership.Current.Members))
        {
            return most;
        }

        ReplicaMask verified = default;
        foreach (int place in trusted)
        {
            verified = verified.Set(place, !_unverified[place].Has(block));
        }

        most = MostOf(block, trusted, readable);
        return most.IsEmpty ? MostOf(block, verified, readable) : most;
    }

    private ReplicaMask MostOf(int block, ReplicaMask voters, ReplicaMask readable)
    {
        foreach (int place in voters)
        {
            ReplicaMask same = default;
            foreach (int other in readable)
            {
                same = same.Set(other, DigestOf(place, block).SequenceEqual(DigestOf(other, block)));
            }

            if ((same & voters).Count >= QuorumRule.MajorityOf(voters.Count))
            {
                return same;
            }
        }

        return default;
    }

    private bool IsReadable(int place, int block) =>
        !_unreadable.Has(place) && !CorruptDigest.Is(DigestOf(place, block), out _);

    private ReadOnlySpan<byte> DigestOf(int place, int block) =>
        _digests[place].AsSpan(block * Digest.SizeBytes, Digest.SizeBytes);

    // Whether the data matches the majority's digests, and the host has not written there since.
    private bool IsAsCompared(int first, int count, ReadOnlySpan<byte> bytes)
    {
        Span<byte> digest = stackalloc byte[Digest.SizeBytes];
        for (int block = first; block < first + count; block++)
        {
            int start = (block - first) * Block;
            int length = Math.Min(Block, _length - block * Block);
            XxHash128.Hash(bytes.IsEmpty ? s_zeros.AsSpan(0, length) : bytes.Slice(start, length), digest);
            bool isTouched = _touched.Has(block);
            bool isSame = digest.SequenceEqual(DigestOf(_source, block));
            if (isTouched || !isSame)
            {
                return false;
            }
        }

        return true;
    }
}
