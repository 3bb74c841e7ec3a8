using Ublk.ControlPlane.Metadata;

namespace Ublk.Tests.Control;

/// <summary>
/// One history of a simulated cluster, determined by its seed: some minutes with faults, then none.
/// </summary>
internal static class ControlHistory
{
    /// <summary>From this seed on, clusters have a witness, and their volumes may degrade.</summary>
    public const int FirstWithWitness = 1_000_000;

    private const int StepMs = 100;
    private const int CoarseMs = 400;
    private const long PeaceMs = 20 * 60_000;

    /// <summary>Runs it.</summary>
    /// <returns>What was done in it, equal for two runs of one seed.</returns>
    /// <exception cref="ControlHarmException">A controller has done harm.</exception>
    public static (int Moves, ulong Revision, int MovesWithoutQuorum) Run(int seed)
    {
        var random = new Random(seed);
        var world = new ControlWorld(random, hasWitness: seed >= FirstWithWitness);
        if (seed % 4 == 0)
        {
            Flap(world);
        }
        else
        {
            Trouble(world, hasMaintenance: seed % 4 == 2);
        }

        Heal(world);
        for (long endMs = world.NowMs + PeaceMs; world.NowMs < endMs;)
        {
            world.Step(CoarseMs);
        }

        world.Judge.Settled();
        ControlJudge judge = world.Judge;
        return (judge.Moves, world.Truth.Revision, judge.MovesWithoutQuorum);
    }

    // The writer of the first volume dies repeatedly, for more than an hour.
    private static void Flap(ControlWorld world)
    {
        long nextMs = 5000;
        while (world.NowMs < 80 * 60_000)
        {
            world.Step(CoarseMs);
            if (world.NowMs >= nextMs && world.Truth.Volume("v0")!.Attachment is { } attachment)
            {
                world.Node(attachment.Node).Kill(world.NowMs + world.Random.Next(3000, 10_000));
                nextMs = world.NowMs + world.Random.Next(12_000, 30_000);
            }
        }
    }

    private static void Trouble(ControlWorld world, bool hasMaintenance)
    {
        Random random = world.Random;
        long nextMs = 5000;
        while (world.NowMs < 8 * 60_000)
        {
            world.Step(StepMs);
            if (world.NowMs >= nextMs)
            {
                ControlNode node = world.Nodes[random.Next(world.Nodes.Count)];
                if (hasMaintenance && random.Next(4) == 0)
                {
                    Maintain(world, node);
                }
                else
                {
                    Fault(world, node);
                }

                nextMs = world.NowMs + random.Next(100, random.Next(3) == 0 ? 60_000 : 8000);
            }
        }
    }

    private static void Fault(ControlWorld world, ControlNode node)
    {
        Random random = world.Random;
        VolumeRecord volume = world.Truth.Volumes[random.Next(world.Truth.Volumes.Count)];
        switch (random.Next(12))
        {
            case 0 or 1:
                node.Kill(world.NowMs + random.Next(200, 500));
                break;
            case 2 or 3:
                node.Kill(world.NowMs + random.Next(1000, random.Next(3) == 0 ? 300_000 : 20_000));
                break;
            case 4 or 5:
                node.Freeze(world.NowMs + random.Next(500, 12_000));
                break;
            case 6:
                world.Cut(node.Id, (uint)random.Next(1, world.Nodes.Count + 1));
                break;
            case 7:
                world.Nodes.ForEach(other => world.Cut(node.Id, other.Id));
                break;
            case 8:
                world.Apply(new ChangeNode(node.Id, world.Truth.Node(node.Id)!.Version)
                {
                    Standing = random.Next(3) == 0 ? NodeStanding.Cordoned : NodeStanding.Active,
                });
                break;
            case 9:
                TakeOver(world, volume);
                break;
            case 10:
                ClusterState before = world.Truth;
                world.Apply(new ChangeVolume(volume.Name, volume.Version)
                {
                    Failover = world.NextPolicy(),
                });
                if (random.Next(2) == 0)
                {
                    world.Forget(before);
                }

                break;
            default:
                world.HealLinks();
                break;
        }
    }

    // The node may stay away for longer than a rebuild waits, and the operator may end it before it is back.
    private static void Maintain(ControlWorld world, ControlNode node)
    {
        if (world.Truth.Node(node.Id)!.Maintenance is not null)
        {
            world.Apply(new EndMaintenance(node.Id));
        }
        else if (world.Apply(new BeginMaintenance(node.Id, world.NowMs, [])).Status == CommandStatus.Done &&
            world.Random.Next(4) > 0)
        {
            node.Kill(world.NowMs + world.Random.Next(10_000, 400_000));
        }
    }

    // An operator is sometimes faster.
    private static void TakeOver(ControlWorld world, VolumeRecord volume)
    {
        ControlNode? to = world.Nodes.FirstOrDefault(node => world.HearsMajority(node) &&
            !world.Truth.Node(node.Id)!.IsWitness &&
            node.Id != volume.Attachment?.Node && (volume.Attachment?.IsDevice != true || node.HasDevices));
        if (to is not null && world.Leader is not null)
        {
            world.Apply(new AttachVolume(volume.Name, to.Id, to.Nonce, volume.Epoch, 0)
            {
                TakesOver = true, IsDevice = volume.Attachment?.IsDevice ?? false, Nbd = "",
            });
        }
    }

    // One node may stay dead for good.
    private static void Heal(ControlWorld world)
    {
        world.HealLinks();
        world.Nodes.ForEach(node => world.Apply(new EndMaintenance(node.Id)));
        foreach (ControlNode node in world.Nodes.Where(node => !node.IsUp))
        {
            node.Kill(world.NowMs + 1000);
        }

        if (world.Random.Next(2) == 0)
        {
            world.Nodes[world.Random.Next(world.Nodes.Count)].Kill(long.MaxValue);
        }
    }
}
