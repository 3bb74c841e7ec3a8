using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Volumes;

/// <summary>Two nodes take turns by the real rules and the real commands.</summary>
public sealed class HandoverRulesTests
{
    [Fact]
    public void ABusyWriterKeepsItsTurnForAMomentAndAnIdleStandbyAsksForNone()
    {
        var world = new World(seed: 0);
        var standby = new TurnFacts(2, 2, TurnStage.Standby, 16);
        Assert.Equal(TurnStep.Wait, HandoverRules.Next(world.Volume, standby));
        Assert.Equal(TurnStep.Ask, HandoverRules.Next(world.Volume, standby with { HoldsRequests = true }));

        world.Cluster.Done(new WantTurn("v", 2, 2));
        var writer = new TurnFacts(1, 1, TurnStage.Serving, 16) { HasWriter = true, IsWriterReady = true };
        Assert.Equal(TurnStep.Wait, HandoverRules.Next(world.Volume, writer));
        writer = writer with { TurnAge = HandoverRules.ShortestTurn };
        Assert.Equal(TurnStep.Yield, HandoverRules.Next(world.Volume, writer));
        Assert.Equal(TurnStep.Wait, HandoverRules.Next(world.Volume, writer with { IsWriterReady = false }));
    }

    [Fact]
    public void AStandbyThatMissedTheEndOfItsSharingDoesNotGoOn()
    {
        var world = new World(seed: 0);
        world.Cluster.Done(new UnshareVolume("v", 2));
        world.Cluster.Done(new AttachVolume("v", 2, 2, world.Volume.Epoch, 0) { TakesOver = true });
        Assert.True(HandoverRules.HasMissedEnd(world.Volume, TurnStage.Standby));

        world = new World(seed: 0);
        world.Cluster.Done(new UnshareVolume("v", 1));
        Assert.False(HandoverRules.HasMissedEnd(world.Volume, TurnStage.Standby));
    }

    // Copies of the metadata lag, commands are late or lost, and standbys restart.
    [Fact]
    public void OneNodeWritesAtATimeAndBothAreServedOnceFaultsEnd()
    {
        for (int seed = 0; seed < 100; seed++)
        {
            var world = new World(seed);
            world.Run(300, hasFaults: true);
            int[] before = [.. world.Sharers.Select(one => one.Turns)];
            world.Run(300, hasFaults: false);
            Assert.True(
                world.Sharers.Zip(before).All(pair => pair.First.Turns > pair.Second), $"seed {seed}");
        }
    }

    private sealed class Sharer(uint node, VolumeRecord seen, TurnStage stage)
    {
        public TurnFacts Facts { get; set; } = new(node, node, stage, seen.Epoch)
        {
            HasWriter = stage == TurnStage.Serving,
        };

        public VolumeRecord Seen { get; set; } = seen;

        public ulong Epoch { get; set; } = seen.Attachment!.Epoch;

        public int Turns { get; set; }
    }

    private sealed class World
    {
        private readonly int _seed;
        private readonly Random _random;
        private readonly List<ClusterCommand> _late = [];

        public World(int seed)
        {
            (_seed, _random) = (seed, new Random(seed));
            Cluster.Done(new AttachVolume("v", 1, 1, 0, 0) { Nbd = "" });
            Cluster.Done(
                new ShareVolume("v", new AttachmentRecord { Node = 2, Nonce = 2, Epoch = 0, Nbd = "" }, 0));
            Sharers = [new Sharer(1, Volume, TurnStage.Serving), new Sharer(2, Volume, TurnStage.Standby)];
        }

        public ClusterWorld Cluster { get; } = ClusterWorld.WithVolume();

        public Sharer[] Sharers { get; }

        public VolumeRecord Volume => Cluster.State.Volume("v")!;

        public void Run(int steps, bool hasFaults)
        {
            for (int step = 0; step < steps; step++)
            {
                Sharer one = Sharers[_random.Next(2)];
                one.Seen = hasFaults && _random.Next(3) > 0 ? one.Seen : Volume;
                if (hasFaults && _random.Next(20) == 0 && one.Facts.Stage == TurnStage.Standby)
                {
                    one.Seen = Volume;
                    one.Facts = one.Facts with { Nonce = one.Facts.Nonce + 10, KnownEpoch = Volume.Epoch };
                }

                if (_late.Count > 0 && _random.Next(4) == 0)
                {
                    int at = _random.Next(_late.Count);
                    _ = Cluster.Try(_late[at]);
                    _late.RemoveAt(at);
                }

                Step(one, hasFaults);
                foreach (Sharer writer in Sharers.Where(sharer => sharer.Facts.Stage != TurnStage.Standby))
                {
                    // Otherwise its partner would fence it, and its clients would get errors.
                    Assert.True(
                        Volume is { Sharing: not null, Attachment: { } now } &&
                        (now.Node, now.Epoch) == (writer.Facts.Node, writer.Epoch),
                        $"seed {_seed}: {Volume}");
                }
            }
        }

        private void Step(Sharer one, bool hasFaults)
        {
            TurnFacts facts = one.Facts with
            {
                HoldsRequests = !hasFaults || _random.Next(2) == 0,
                IsWriterReady = one.Facts.HasWriter && _random.Next(2) == 0,
                TurnAge = HandoverRules.ShortestTurn * _random.Next(2),
            };
            switch (HandoverRules.Next(one.Seen, facts))
            {
                case TurnStep.Ask:
                    Propose(new WantTurn("v", facts.Node, facts.Nonce), hasFaults);
                    break;
                case TurnStep.Take:
                    Take(one, one.Seen.Attachment!.Epoch);
                    break;
                case TurnStep.Renew:
                    var renew = new AttachVolume("v", facts.Node, facts.Nonce, one.Seen.Epoch, 0);
                    if (Cluster.Try(renew with { TakesOver = true }) is { Status: CommandStatus.Done } done)
                    {
                        Take(one, done.Epoch);
                    }

                    break;
                case TurnStep.Claim:
                    one.Facts = facts with { HasWriter = true };
                    break;
                case TurnStep.Open:
                    one.Facts = facts with { Stage = TurnStage.Serving };
                    one.Turns++;
                    break;
                case TurnStep.Yield:
                    one.Facts = facts with { Stage = TurnStage.Standby, HasWriter = false };
                    Propose(new PassTurn("v", one.Epoch), hasFaults);
                    break;
                case var other:
                    Assert.Equal(TurnStep.Wait, other);
                    break;
            }
        }

        private static void Take(Sharer one, ulong epoch)
        {
            one.Epoch = epoch;
            one.Facts = one.Facts with
            {
                Stage = TurnStage.Claiming, KnownEpoch = epoch + ClusterRules.EpochsAtOnce - 1,
            };
        }

        private void Propose(ClusterCommand command, bool hasFaults)
        {
            int fate = hasFaults ? _random.Next(3) : 0;
            if (fate == 0)
            {
                _ = Cluster.Try(command);
            }
            else if (fate == 1)
            {
                _late.Add(command);
            }
        }
    }
}
