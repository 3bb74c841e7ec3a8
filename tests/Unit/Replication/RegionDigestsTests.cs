using Ublk.Replication.Changes;
using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Replication;

public sealed class RegionDigestsTests
{
    // The source cannot verify its block, and replica 1 has the same bytes. Replica 2 verifies other ones.
    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, 0)]
    public void OnlyAWitnessBacksTheSourceAgainstVerifiedBytes(bool isOneAWitness, int outvoted)
    {
        var digests = new RegionDigests { [0] = DigestOf(7), [1] = DigestOf(7), [2] = DigestOf(8) };
        digests.UnverifiedAt(0) = BlockSet.Of(0, 1);
        ReplicaMask witnesses = ReplicaMask.Of(2).Set(1, isOneAWitness);
        Assert.Equal(outvoted, digests.Outvoted(0, 2, witnesses.With(0).With(1), witnesses).Count);
    }

    private static byte[] DigestOf(byte value) => [.. Enumerable.Repeat(value, Digest.SizeBytes)];
}
