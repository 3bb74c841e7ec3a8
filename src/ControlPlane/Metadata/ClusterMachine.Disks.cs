namespace Ublk.ControlPlane.Metadata;

/// <content>A node's disks, and which of them may get a replica.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, SetDisks set)
    {
        if ((Find(state, set.Node, set.Version, out _) ?? RefusalOf(state, set.Node, out _)) is { } refusal)
        {
            return refusal;
        }

        if (ProblemOf(set.Disks) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        // A volume that is being deleted holds nothing up: its files stay on the removed disk.
        NodeRecord node = state.Node(set.Node)!;
        foreach (DiskRecord gone in node.Disks.Where(disk => !set.Disks.Any(
            kept => kept.Name == disk.Name && (kept.Path == disk.Path || kept.Name == set.Moved))))
        {
            if (state.Volumes.FirstOrDefault(volume => volume.Standing != VolumeStanding.Deleting &&
                volume.Replicas.Any(replica => replica.IsOn(node.Id, gone.Name))) is { } holder)
            {
                return Change.Not(CommandStatus.Refused,
                    $"disk {gone.Name} of node {node.Name} has a replica of volume {holder.Name}; move it " +
                    $"away first: qublk disk drain {gone.Name} --node {node.Name}");
            }
        }

        return WithNode(
            state, node with { StoredDisks = set.Disks.SequenceEqual(DiskRecord.Usual) ? null : set.Disks });
    }

    private static string? ProblemOf(IReadOnlyList<DiskRecord>? disks)
    {
        if (disks is null || disks.Contains(null))
        {
            return "no disks";
        }

        if (disks.Count > DiskRecord.MaxOfNode)
        {
            return $"a node has at most {DiskRecord.MaxOfNode} disks";
        }

        if (disks.DistinctBy(disk => disk.Name, StringComparer.Ordinal).Count() < disks.Count)
        {
            return "two disks have the same name";
        }

        return disks.Select(ProblemOf).FirstOrDefault(problem => problem is not null);
    }

    private static string? ProblemOf(DiskRecord disk) =>
        ClusterRules.ProblemOfName(disk.Name) ?? DiskRecord.ProblemOfClass(disk.Class) ??
        (disk is { Name: DiskRecord.FirstName, Path: null } or
            { Name: not DiskRecord.FirstName, Path: ['/', ..] }
            ? null
            : $"'{DiskRecord.FirstName}' is the name of the data directory; any other disk needs a path");

    private static Change? RefusalOf(NodeRecord node, string name) => node.Disk(name) switch
    {
        null => Change.Not(CommandStatus.NotFound, $"node {node.Name} has no disk {name}"),
        { IsDraining: true } =>
            Change.Not(CommandStatus.Refused, $"disk {name} of node {node.Name} is being drained"),
        _ => null,
    };

    // A replica that moves between the disks of a node must not vote beside its original: one failure would
    // take two votes.
    private static string? ProblemOfNodes(VolumeRecord volume, GroupRecord? group)
    {
        ReplicaRecord[] members = [.. volume.Replicas.Where(one => group?.Replicas.Contains(one.Id) == true)];
        return members.Any(fresh => !volume.IsWanted(fresh.Id) &&
            members.Any(other => other != fresh && other.Node == fresh.Node))
                ? "two replicas on one node cannot vote together" : null;
    }
}
