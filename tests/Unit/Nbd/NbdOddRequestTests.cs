using Ublk.Frontend.Nbd;
using Ublk.Testing;
using Ublk.Tests.Unit.Replication.Peers;
using Ublk.Tests.Unit.Wire.Transport;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.Nbd;

/// <summary>Requests for parts of blocks, and requests that are longer than the pool.</summary>
public sealed class NbdOddRequestTests
{
    private const int Mebibyte = NbdWorld.Mebibyte;

    private static readonly NbdTransmissionOptions s_small = new() { MaxPayloadBytes = Mebibyte };

    // The target completes in any order, yet the result is that of one request after the other.
    [Theory]
    [InlineData(512, 1024)]
    [InlineData(4096, 4096)]
    [InlineData(4096, 0)]
    public void OverlappingRequestsOfManyClientsAreWhole(int block, int maxZeroes)
    {
        var random = new Random(block + maxZeroes);
        using NbdWorld world = World(8 * block, block, maxZeroes);
        world.Target.IsManual = true;
        NbdClient[] clients = [.. Enum.GetValues<NbdReplyStyle>().Select(style => world.Connect(style))];
        byte[] model = [.. world.Target.Bytes];
        var expected = new List<byte[]>();
        for (int round = 0; round < 300; round++)
        {
            // Aligned requests have no order among themselves, so a round has only one.
            for (int i = 0, aligned = random.Next(8); i < 8; i++)
            {
                int odd = i == aligned ? 0 : random.Next(1, 4);
                int Edge(int bit) =>
                    random.Next(8) * block + ((odd & bit) == 0 ? 0 : random.Next(1, block));
                int one = Edge(1), other = Edge(2), at = Math.Min(one, other), length = Math.Abs(one - other);
                NbdCommand command =
                    random.GetItems([NbdCommand.Read, NbdCommand.Write, NbdCommand.WriteZeroes], 1)[0];
                byte[] bytes = command == NbdCommand.Read ? model[at..(at + length)] : new byte[length];
                byte[]? payload = command == NbdCommand.Write ? bytes : null;
                random.NextBytes(payload.AsSpan());
                bytes.CopyTo(model, at);
                clients[random.Next(3)].Send(command, (ulong)expected.Count, at, length, 0, payload);
                expected.Add(command == NbdCommand.Read ? bytes : []);
            }

            while (world.Target.InFlightCount > 0)
            {
                world.Target.Complete(random.Next(world.Target.InFlightCount));
            }

            NbdReply[] replies = [.. clients.SelectMany(client => client.Receive())];
            Assert.Equal(8, replies.Count(reply => reply.Error == NbdError.None));
            Assert.All(replies, reply => Assert.Equal(expected[(int)reply.Cookie], reply.Data));
            Assert.Equal(model, world.Target.Bytes);
            Assert.True(world.IsWhole && clients.All(client => client.Server.HeldBytes == 0));
        }
    }

    [Fact]
    public void OnlyRequestsForTheSameBlockWait()
    {
        using NbdWorld world = World();
        world.Target.IsManual = true;
        NbdClient client = world.Connect();
        client.Send(NbdCommand.Write, 1, 5, 1, 0, [1]);
        client.Send(NbdCommand.Write, 4, 0, 512, 0, new byte[512]);
        Assert.Equal(1, world.Target.InFlightCount);
        client.Send(NbdCommand.Write, 2, 512, 512, 0, new byte[512]);
        client.Send(NbdCommand.Write, 3, 512, 512, 0, new byte[512]);
        Assert.Equal(3, world.Target.InFlightCount);
        world.Target.CompleteAll();
        Assert.Equal(new byte[1024], world.Target.Bytes[..1024]);
    }

    [Theory]
    [InlineData(NbdCommand.Write)]
    [InlineData(NbdCommand.WriteZeroes)]
    internal void NothingIsWrittenIfAnEdgeCannotBeReadAndFuaHolds(NbdCommand command)
    {
        using NbdWorld world = World();
        NbdClient client = world.Connect();
        byte[]? payload = command == NbdCommand.Write ? new byte[600] : null;
        world.Target.Status = BlockStatus.IoError;
        Assert.Equal(NbdError.Io, client.Ask(command, 5, 600, 0, payload));
        Assert.Equal(BlockOperation.Read, world.Target.Last.Operation);
        world.Target.Status = BlockStatus.Ok;
        Assert.Equal(NbdError.None, client.Ask(command, 5, 600, (int)NbdCommandFlags.Fua, payload));
        Assert.True(world.Target.Last is
            { Operation: BlockOperation.Flush } or { Flags: BlockRequestFlags.ForceUnitAccess });
        Assert.True(world.IsWhole);
    }

    [Fact]
    public void RequestsThatNeedAllMemoryOrMoreTakeTurns()
    {
        int[] lengths = [3 * Mebibyte + 1, Mebibyte, 2 * Mebibyte + 77, Mebibyte - 1];
        using NbdWorld world = World(8 * Mebibyte);
        world.Target.IsManual = true;
        byte[] model = [.. world.Target.Bytes];
        NbdClient[] clients = [.. lengths.Select(_ => world.Connect(options: s_small))];
        for (int i = 0, at = 3; i < lengths.Length; at += lengths[i++])
        {
            byte[] payload = Pattern.Bytes(lengths[i]);
            payload.CopyTo(model, at);
            clients[i].Send(NbdCommand.Write, 1, at, lengths[i], 0, payload);
            clients[i].Send(NbdCommand.Read, 2, at, lengths[i]);
        }

        while (world.Target.InFlightCount > 0)
        {
            world.Target.Complete(world.Target.InFlightCount - 1);
            world.Scheduler.TurnAll();
        }

        Assert.All(clients, (client, i) => Assert.Equal(Pattern.Bytes(lengths[i]), client.Receive()[1].Data));
        Assert.Equal(model, world.Target.Bytes);
        Assert.True(world.IsWhole);
    }

    [Fact]
    public void ATruncatedOversizeWriteChangesNothingAndAFailedReadGetsItsError()
    {
        using NbdWorld world = World(4 * Mebibyte);
        NbdClient writer = world.Connect(options: s_small), reader = world.Connect(options: s_small);
        world.Target.Status = BlockStatus.IoError;
        writer.Send(NbdCommand.Write, 1, 0, 3 * Mebibyte, 0, new byte[3 * Mebibyte - 1]);
        reader.Send(NbdCommand.Read, 1, 0, 3 * Mebibyte);
        Assert.Empty(reader.Receive());
        Assert.Null(writer.Server.OnTick(1));
        Assert.NotNull(writer.Server.OnTick(2 + s_small.StallLimitNs));
        writer.Connection.Output.Complete();
        Assert.Equal(NbdError.Io, reader.ReceiveOne().Error);
        Assert.True(writer.Run.IsCompletedSuccessfully);
        Assert.Equal(1, world.Target.SubmitCount);
        Assert.True(world.IsWhole);
    }

    // The second write reaches the volume from inside the failure of the first.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AVolumeWithoutAQuorumStopsWhileOddWritesWait(bool hasEpoch)
    {
        using var peers = new PeerVolume([new LoopbackNet()]) { EpochsRefused = hasEpoch ? 0 : int.MaxValue };
        peers.Nodes[1].Stop();
        peers.Attach(mustServe: false);
        peers.Until(
            () => peers.Volume.Status()[1].Problem is not null && peers.Volume.Epoch.Value > 0 == hasEpoch);
        using var world = new NbdWorld(peers.Volume) { HasBlockSize = false };
        NbdClient client = world.Connect();
        client.Send(NbdCommand.Write, 1, 5, 1, 0, [1]);
        client.Send(NbdCommand.Write, 2, 6, 1, 0, [2]);
        peers.Run(peers.Volume.StopAsync(isLeft: true));
        peers.Until(() =>
        {
            Assert.Empty(client.Receive());
            return client.Run.IsCompleted;
        });
        Assert.True(client.Run.IsCompletedSuccessfully, $"{client.Run.Exception}");
        Assert.True(world.IsWhole, "payload memory has not come back");
    }

    private static NbdWorld World(int sizeBytes = Mebibyte, int block = 512, int maxZeroes = Mebibyte)
    {
        var target = new ModelTarget(sizeBytes,
            NbdWorld.DefaultLimits with { LogicalBlockBytes = block, MaxWriteZeroesBytes = maxZeroes });
        Array.Fill(target.Bytes, (byte)7);
        return new NbdWorld(target, poolBytes: 2 * Mebibyte, maxRequests: 4) { HasBlockSize = false };
    }
}
