using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Tests.Control.Snapshots;

/// <summary>The files of a copy.</summary>
internal sealed record SimulatedCopy(SnapshotRecord Record, uint Replica, Contents Contents)
{
    public bool IsNew { get; set; }
}

internal sealed class SimulatedNode(uint id, ClusterState view)
{
    public uint Id => id;

    public bool IsUp { get; set; } = true;

    public bool IsDiskReadable { get; set; } = true;

    public bool IsDestroyed { get; set; }

    /// <summary>Its copy of the metadata, which may lag.</summary>
    public ClusterState View { get; set; } = view;

    public List<SimulatedCopy> Copies { get; } = [];

    /// <summary>The rest of the step that it has begun; a crash ends it.</summary>
    public Action? Rest { get; set; }

    public bool Works => IsUp && IsDiskReadable;
}

/// <summary>
/// Nodes that keep the snapshots of one volume by the production rules, with the production metadata. A step
/// is decided on a node's own copy of the metadata, and takes effect later, or never.
/// </summary>
internal sealed class SnapshotWorld
{
    public const string VolumeId = "0000000000000000000000000000000a";

    private readonly Random _random;

    public SnapshotWorld(Random random)
    {
        _random = random;
        int replicas = random.Next(2, 5);
        State = new ClusterState
        {
            Cluster = VolumeId,
            Volumes =
            [
                new VolumeRecord
                {
                    Name = "db", Id = VolumeId, BlockBytes = 4096, Standing = VolumeStanding.Ready,
                    Replicas = [],
                    LastReplica = 0, InForce = 1, Version = 1,
                    Configuration = new()
                    {
                        Number = 1, Group = new([], (replicas / 2) + 1), SizeBytes = 4096,
                    },
                },
            ],
        };
        for (int count = 0; count < replicas; count++)
        {
            AddReplica();
        }
    }

    public ClusterState State { get; private set; }

    public VolumeRecord Volume => State.Volumes[0];

    public List<SimulatedNode> Nodes { get; } = [];

    public List<string> Trace { get; } = [];

    /// <summary>The nodes of the volume's replicas. A replica has its node's number.</summary>
    public IEnumerable<SimulatedNode> Members =>
        Volume.Replicas.Select(replica => Nodes[(int)replica.Node - 1]);

    public IEnumerable<SimulatedCopy> CopiesOf(string snapshot) =>
        Nodes.SelectMany(node => node.Copies).Where(copy => copy.Record.Id == snapshot);

    /// <summary>A copy that can be read now, by somebody who knows that state; null for none.</summary>
    public SimulatedCopy? Readable(ClusterState state, string snapshot) =>
        state.Snapshot(new(VolumeId, snapshot))?
        .CopiesIn(state).Select(place => Nodes[(int)place.Node - 1]).Where(node => node.Works)
        .SelectMany(node => node.Copies).FirstOrDefault(copy => copy.Record.Id == snapshot);

    public bool Execute(ClusterCommand command)
    {
        (State, CommandAnswer answer) = ClusterMachine.Apply(State, command);
        Trace.Add(answer.Problem ?? $"{command.GetType().Name} {Summary()}");
        return answer.Status == CommandStatus.Done;
    }

    /// <summary>Changes the volume's record without commands, whose rules are not under test.</summary>
    public void Change(Func<VolumeRecord, VolumeRecord> change) =>
        State = State with { Volumes = [change(Volume)] };

    public void AddReplica()
    {
        uint id = (uint)Nodes.Count + 1;
        State = State with
        {
            Nodes =
            [
                .. State.Nodes, new() { Id = id, Name = $"n{id}", Address = "a:1", Keys = [""], Version = 1 },
            ],
        };
        Change(volume => volume with { Replicas = [.. volume.Replicas, new(id, VolumeId, id, 0)] });
        Nodes.Add(new SimulatedNode(id, State));
    }

    public void Replace(SimulatedNode leaving)
    {
        AddReplica();
        Change(
            volume => volume with { Replicas = [.. volume.Replicas.Where(one => one.Node != leaving.Id)] });
        State = State with
        {
            Nodes = [.. State.Nodes.Select(
                node => node.Id == leaving.Id && leaving.IsDestroyed ? node with { Keys = [] } : node)],
        };
    }

    /// <summary>
    /// A node ends the step that it has begun, or begins the next. False if it has nothing to do.
    /// </summary>
    public bool Step(SimulatedNode node)
    {
        if (node.Rest is { } rest)
        {
            node.Rest = null;
            rest();
            return true;
        }

        LocalCopy[] known = !node.IsDiskReadable ? []
            : [.. node.Copies.Select(copy => new LocalCopy(copy.Record.Id, copy.Replica, copy.IsNew))];
        node.Rest = new CopyUpkeep(
            node.View, node.View.Volumes[0], node.Id, known) { IsKnown = _ => node.IsDiskReadable }
            .Steps().Select(step => Begin(node, step)).FirstOrDefault(begun => begun is not null);
        return node.Rest is not null;
    }

    // Null if the step cannot be done now.
    private Action? Begin(SimulatedNode node, CopyAction step)
    {
        SimulatedCopy? source = step is CopyAction.Fetch { Snapshot.Id: var id }
            ? Readable(node.View, id) : null;
        return step switch
        {
            CopyAction.Delete delete => () =>
                node.Copies.RemoveAll(copy => copy.Record.Id == delete.Copy.Snapshot),
            CopyAction.Report report => () => Tell(node, report.Command),
            CopyAction.Adopt { Copy.Snapshot: var found } when
                node.Copies.Find(copy => copy.Record.Id == found)!.Record with
                {
                    Copies = [new(node.Id, node.Id)],
                } is var record =>
                () => Tell(node, new RecordSnapshots([new(VolumeId, record)], IsAdoption: true)),
            _ when source is not null && node.IsDiskReadable => () => node.Copies.AddRange(
                Members.Contains(node) ? [source with { Replica = node.Id, IsNew = false }] : []),
            _ => null,
        };
    }

    // The answer may be lost, and the node then does not see the effect.
    private void Tell(SimulatedNode node, ClusterCommand command)
    {
        _ = Execute(command);
        node.View = _random.Next(10) == 0 ? node.View : State;
    }

    private string Summary() => string.Concat(Volume.AllSnapshots.Select(one =>
        $"[{one.Name}{(one.IsDeleted ? " deleted" : "")} on " +
        $"{string.Concat(one.Copies.Select(at => at.Node))}]"));
}
