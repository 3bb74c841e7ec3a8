using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Replication.State;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Primary;

/// <summary>What the replicas have last said about the blocks of one region.</summary>
internal sealed class RegionDigests
{
    private readonly byte[]?[] _digests = new byte[ReplicaMask.Places][];
    private readonly BlockSet[] _unverified = new BlockSet[ReplicaMask.Places];

    /// <summary>A replica's digests, one after the other; empty if it could not read them.</summary>
    public byte[] this[int place]
    {
        get => _digests[place] ?? [];
        set => _digests[place] = value;
    }

    public bool IsUnread(int place) => this[place].Length == 0;

    public ReadOnlySpan<byte> Of(int place, int block) =>
        this[place].AsSpan(block * Digest.SizeBytes, Digest.SizeBytes);

    /// <summary>The blocks for which a replica had no checksum when it was last read.</summary>
    public ref BlockSet UnverifiedAt(int place) => ref _unverified[place];

    /// <summary>The blocks of a source that differ from some digests; all if those are empty.</summary>
    public BlockSet Differing(int source, ReadOnlySpan<byte> digests, Predicate<int> except)
    {
        BlockSet lacks = default;
        for (int block = 0; block * Digest.SizeBytes < this[source].Length; block++)
        {
            bool isSame = !digests.IsEmpty &&
                digests.Slice(block * Digest.SizeBytes, Digest.SizeBytes).SequenceEqual(Of(source, block));
            lacks = isSame || except(block) ? lacks : lacks.With(block);
        }

        return lacks;
    }

    /// <summary>Whether all of a replica's blocks are equal, as in a hole.</summary>
    public bool IsUniform(int place) =>
        this[place].AsSpan(Digest.SizeBytes).SequenceEqual(this[place].AsSpan(..^Digest.SizeBytes));

    /// <summary>
    /// The blocks that only a source has, without a checksum, and that a witness vouches for.
    /// </summary>
    /// <param name="all">The replicas that were compared.</param>
    /// <param name="witnesses">Those that claim as much as the source.</param>
    public BlockSet Outvoted(int source, int witness, ReplicaMask all, ReplicaMask witnesses)
    {
        BlockSet blocks = default;
        for (int block = 0; block * Digest.SizeBytes < this[witness].Length; block++)
        {
            // A source whose disk has dropped a write agrees with a replica that has missed it.
            ReplicaMask backers = _unverified[witness].Has(block) ? all : witnesses;
            if (IsDoubtful(source, block, backers) && !IsDoubtful(witness, block, all) &&
                !CorruptDigest.Is(Of(witness, block), out _))
            {
                blocks = blocks.With(block);
            }
        }

        return blocks;
    }

    private bool IsDoubtful(int place, int block, ReplicaMask all)
    {
        foreach (int other in all.Without(place))
        {
            if (!IsUnread(other) && Of(other, block).SequenceEqual(Of(place, block)))
            {
                return false;
            }
        }

        return _unverified[place].Has(block);
    }
}
