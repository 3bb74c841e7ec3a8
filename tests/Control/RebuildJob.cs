using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;

namespace Ublk.Tests.Control;

/// <summary>
/// Models the steps of a rebuild: a learner is added, both groups decide, then only the new one, and the old
/// replica is removed. The job dies with its daemon.
/// </summary>
internal sealed class RebuildJob(ControlWorld world, ControlNode by, ControlAction action)
{
    private GroupRecord? _wanted;
    private uint _fresh;

    public ControlNode By => by;

    /// <summary>Does what can be done now; true when it has ended.</summary>
    public bool Go()
    {
        if (!by.IsAwake(world.NowMs) || !world.HearsMajority(by) || world.Leader is null ||
            world.Random.Next(10) > 0)
        {
            return false;
        }

        VolumeRecord volume = world.Truth.Volume(action.Volume)!;
        string? problem = action is RebuildAction rebuild && _wanted is null
            ? Learn(volume, rebuild.Replica) : Decide(volume, out bool isOver) ?? (isOver ? "" : null);
        if (problem is not null)
        {
            by.Controller.End(action, problem.Length == 0 ? null : problem, world.NowMs);
        }

        return problem is not null;
    }

    private string? Learn(VolumeRecord volume, uint leaving)
    {
        GroupRecord group = volume.WholeGroup;
        ReplicaRecord? fresh = volume.Replicas.FirstOrDefault(one => _fresh > 0 ? one.Id == _fresh
            : !volume.IsWanted(one.Id));
        if (fresh is null)
        {
            ControlNode? place = world.Nodes.FirstOrDefault(node => world.AreJoined(by, node) &&
                world.Truth.Node(node.Id)!.TakesData &&
                volume.Replicas.All(one => one.Node != node.Id));
            if (_fresh > 0)
            {
                return "the replica is no more";
            }

            if (place is null)
            {
                return "there is no space";
            }

            return world.Apply(new AddReplica(volume.Name, volume.Version, new ReplicaSpecification(
                place.Id, ClusterWorld.Id((uint)world.Random.Next(1, int.MaxValue))))).Problem;
        }

        _fresh = fresh.Id;
        if (world.IsInSync(volume, fresh))
        {
            _wanted = new GroupRecord(
                [.. group.Replicas.Where(one => one != leaving).Append(fresh.Id).Order()], group.WriteQuorum);
        }

        return null;
    }

    private string? Decide(VolumeRecord volume, out bool isOver)
    {
        ConfigurationRecord now = volume.Configuration;
        _wanted ??= volume.Wanted ?? now.Next ?? now.Group;
        isOver = now.Next is null && volume.WholeGroup.Equals(_wanted) && volume.InForce == now.Number;
        bool isServed = volume.Attachment is { } attachment &&
            world.AreJoined(by, world.Node(attachment.Node));
        if (isOver || !isServed)
        {
            return null;
        }

        if (volume.Degrade == DegradePolicy.Auto && volume.InForce == now.Number)
        {
            return GroupChange.Next(volume, _ => _wanted, out Configure? step) ?? world.Apply(step!).Problem;
        }

        return volume.InForce < now.Number
            ? world.Apply(new ConfirmConfiguration(volume.Name, now.Number)).Problem
            : world.Apply(new Configure(volume.Name, volume.Version, now with
            {
                Number = now.Number + 1,
                Group = now.Next?.Equals(_wanted) == true ? _wanted : now.Group,
                Next = now.Next is null ? _wanted : null,
            })).Problem;
    }
}
