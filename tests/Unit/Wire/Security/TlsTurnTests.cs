using System.Buffers;
using System.IO.Pipelines;
using Ublk.Tests.Unit.Uring;
using Ublk.Tests.Unit.Wire.Transport;
using Ublk.Uring.Native;
using Ublk.Wire.Security;
using Xunit;

namespace Ublk.Tests.Unit.Wire.Security;

/// <summary>In which rounds of a loop output is encrypted and sent.</summary>
public sealed class TlsTurnTests
{
    [Fact]
    public void ShortOutputIsReadyForTheKernelAfterOneRound()
    {
        using var cluster = new TlsCluster();
        using var world = new TransportWorld();
        (TlsConnection near, _) = cluster.Pair(world, isUnix: true);
        world.Settle();
        near.Output.Write(Pattern.Bytes(4096));
        Assert.True(near.Output.FlushAsync().AsTask().IsCompletedSuccessfully);
        _ = world.Loop.Drain();
        Assert.Equal(1u, world.Loop.Ring.PendingCount);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void BothPeersReceiveBeforeALongPayloadIsEncryptedForEither(bool isStandard)
    {
        using var cluster = new TlsCluster(isStandard, isStandard);
        using var world = new TransportWorld();
        using MemoryMapping memory = MemoryMapping.Allocate(1 << 20);
        (TlsConnection Near, TlsConnection Far)[] pairs =
            [cluster.Pair(world, isUnix: true), cluster.Pair(world, isUnix: true)];
        var owner = new CountingOwner();
        var reads = new List<Task<ReadResult>>();
        foreach ((TlsConnection near, TlsConnection far) in pairs)
        {
            ((TlsPipeWriter)near.Output).Append(memory.Slice(0, 1 << 20), owner);
            _ = near.Output.FlushAsync().AsTask();
            reads.Add(far.Input.ReadAsync().AsTask());
        }

        world.Loop.Until(() => reads.TrueForAll(read => read.IsCompletedSuccessfully));
        Assert.Equal(0, owner.Bytes);
        world.Loop.Until(() => owner.Bytes == 2 << 20);
    }
}
