using Microsoft.Extensions.Logging.Abstractions;
using Ublk.Node.Volumes;

namespace Ublk.ControlSim;

/// <summary>Stands for <see cref="VolumeScrubber"/>.</summary>
internal sealed class ModelScrub(ModelAttachment attachment)
{
    public ScrubState? State { get; private set; }

    public bool IsStopped { get; set; }

    private Daemon Daemon => attachment.Daemon;

    public void Start()
    {
        if (State is { IsRunning: true } || attachment.Writer is null)
        {
            throw new CommandException(ExitCode.Busy, "a scrub is running, or the volume is not served");
        }

        IsStopped = false;
        State = new ScrubState
        {
            IsRunning = true, BeganAt = Daemon.Time.GetUtcNow(),
            BlocksNotRepaired = State?.BlocksNotRepaired ?? 0,
        };
        Daemon.World.Watch(RunAsync(attachment.Volume, State with { IsRunning = false }));
    }

    public void Forget() => State = State is { IsRunning: true } ? State : null;

    private async Task RunAsync(VolumeRecord before, ScrubState ended)
    {
        await Daemon.Time.DelayAsync(2 * Daemon.World.CopyMs);
        if (IsStopped || attachment.Writer is not { } writer || !writer.CanServe())
        {
            State = ended with { IsBrokenOff = true, Result = "was interrupted" };
            return;
        }

        VolumeRecord now = attachment.Volume;
        List<ModelReplica> compared = writer.Stream.FindAll(one => one.IsWhole);
        bool isAlone = compared.Count < 2;
        Block[] left = isAlone ? []
            : [.. Enumerable.Range(0, Block.Most).SelectMany(block => Repair(before, compared, block))];
        ended = ended with
        {
            IsClean = !isAlone && left.Length == 0, BlocksNotRepaired = left.Length,
            RegionsNotCompared = isAlone ? 1 : 0, Result = $"could not repair {left.Length} blocks",
        };
        if (ended.Finding() is { } found)
        {
            await Daemon.Log.ReportDamageAsync(NullLogger.Instance, now, [found], []);
            bool isStored = Daemon.Cluster.State.VolumeWithId(now.Id)?.Damage?.Contains(found) == true;
            Array.ForEach(left, block => block.FoundBy = isStored ? now.Id : block.FoundBy);
        }
        else if (ended.IsClean)
        {
            compared.ForEach(replica => replica.DamageSeenBy = null);
            if (compared.Count == now.Replicas.Count && (before.Wanted ?? now.Wanted) is null)
            {
                IEnumerable<DamageRecord> outdated = (now.HasChecksums ? now : before).Damage ?? [];
                await Daemon.Log.ReportDamageAsync(
                    NullLogger.Instance, now, [], outdated.Where(one => one.Snapshot is null));
            }
        }

        State = ended;
    }

    // Returns the rotten blocks that it notices and cannot repair. Without checksums, a majority may be
    // wrong.
    private static IEnumerable<Block> Repair(VolumeRecord volume, List<ModelReplica> replicas, int block)
    {
        List<ModelReplica> rotten = replicas.FindAll(one => one.Blocks[block] is { IsRotten: true });
        List<ModelReplica> right = [.. replicas.Except(rotten)];
        if (rotten.Count == 0 || (right.Count == 0 && !volume.HasChecksums))
        {
            return [];
        }

        int Votes(List<ModelReplica> side) => side.Select(one => one.Name.Replica)
            .Where(one => !volume.MayHaveCopiedDamage(one)).Sum(one => volume.DamageOf(one) is null ? 10 : 9);
        int lead = volume.HasChecksums ? right.Count : Votes(right) - Votes(rotten);
        if (lead == 0)
        {
            return rotten.Select(one => one.Blocks[block]!);
        }

        Block winner = (lead > 0 ? right : rotten)[0].Blocks[block]!;
        (lead > 0 ? rotten : right).ForEach(one => one.Put(block, winner.Copy(), one.Written[block]));
        return [];
    }
}
