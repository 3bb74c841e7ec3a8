using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

internal readonly record struct CopyTarget(uint Node, string Disk);

/// <summary>
/// Chooses what a step leaves open of the place of its new replica. A replacement stays on its node if
/// another disk there will do. No I/O.
/// </summary>
/// <param name="isAutomatic">
/// Whether no operator has asked for it, so that it costs no failure domain.
/// </param>
/// <param name="capacities">The disks of the nodes that answer.</param>
internal sealed class ReplicaPlacement(
    ClusterState state, VolumeRecord volume, JobStep step, bool isAutomatic,
    IReadOnlyList<NodeCapacity> capacities)
{
    private uint[] Staying => [.. volume.Replicas.Where(one => one != step.Leaving).Select(one => one.Node)];

    /// <summary>Returns why there is no place; null if there is one.</summary>
    public CommandException? TryChoose(out CopyTarget target)
    {
        try
        {
            target = Choose();
            return null;
        }
        catch (CommandException refusal)
        {
            target = default;
            return refusal;
        }
    }

    /// <exception cref="CommandException">There is no place.</exception>
    public CopyTarget Choose()
    {
        var disks = DiskChoice.For(state, capacities, volume);
        if (step.Node is { } named && !isAutomatic)
        {
            return Staying.Contains(named)
                ? throw new CommandException(
                    ExitCode.Busy, $"node {state.Node(named)?.Name} has a replica of this volume already")
                : new CopyTarget(named, step.Disk ?? disks.On(named, step.Leaving));
        }

        uint node = step.Leaving is { } leaving && (step.Node ?? leaving.Node) == leaving.Node &&
            disks.HasRoomBeside(volume, leaving) ? leaving.Node : OtherNode(disks);
        if (isAutomatic && step is { IsLeavingLost: false, Leaving: { } moved } &&
            !Placement.KeepsDomains(state, volume, moved, node))
        {
            throw new CommandException(ExitCode.Failure, "the volume would be in fewer failure domains");
        }

        return new CopyTarget(node, disks.On(node, step.Leaving));
    }

    public bool IsAsGood(uint node, uint best) =>
        node == best || (best != step.Leaving?.Node && (SharesDomain(best) || !SharesDomain(node)));

    private bool SharesDomain(uint node) =>
        Staying.Any(other => Placement.DomainOf(state, other) == Placement.DomainOf(state, node));

    // The replica that leaves frees its failure domain, but not its node.
    private uint OtherNode(DiskChoice disks)
    {
        NodeCapacity Offered(NodeCapacity disk) => disk.Node switch
        {
            var node when node == step.Leaving?.Node => disk with
            {
                Refusal = $"has a replica already (you can add a disk to node {state.Node(node)?.Name})",
            },
            var node when node != (step.Node ?? node) => disk with { Refusal = "is not the chosen node" },
            _ => disk,
        };

        bool needsDomain =
            isAutomatic && !step.IsLeavingLost && volume.Policies.Goal is { RequiresDomains: true };
        return Placement.Require(
            state, [.. disks.Best.Select(Offered)], Staying, 1, least: 1, volume.Configuration.SizeBytes,
            needsDomain ? DomainSpread.Require : DomainSpread.Prefer)[0];
    }
}
