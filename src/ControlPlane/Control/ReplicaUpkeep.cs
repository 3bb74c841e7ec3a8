using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>One change of a volume's replicas: one leaves, one is added, or both.</summary>
/// <param name="What">Names it in the title of its job.</param>
/// <param name="Node">The node of the new replica; null if none is added.</param>
/// <param name="WriteQuorum">The write quorum afterwards; 0 leaves that of a replacement as it is.</param>
internal sealed record UpkeepStep(string What, ReplicaRecord? Leaving, uint? Node, int WriteQuorum = 0)
{
    /// <inheritdoc cref="JobStep.IsLeavingLost"/>
    public bool IsLeavingLost { get; init; }
}

/// <summary>
/// Decides the next step towards the replicas that a volume should have. It never takes a replica with
/// snapshots from a disk that works, and never leaves fewer sound replicas than are wanted. No I/O.
/// </summary>
/// <param name="rooms">The disks of the nodes that answer.</param>
internal sealed class ReplicaUpkeep(
    ClusterState state, IReadOnlyList<NodeCapacity> rooms, VolumeRecord volume, VolumeView view)
{
    /// <summary>The nodes that have been away for longer than the setting 'rebuild'.</summary>
    public IReadOnlyCollection<uint> Lost { get; init; } = [];

    /// <summary>The disks that have not worked for as long.</summary>
    public IReadOnlyCollection<(uint Node, string Disk)> BadDisks { get; init; } = [];

    /// <summary>The replicas that have snapshots, or whose node answers and does not tell.</summary>
    public IReadOnlyCollection<uint> WithSnapshots { get; init; } = [];

    /// <summary>
    /// Whether the volume has been attached to its node for long enough that a replica follows.
    /// </summary>
    public bool IsSettled { get; init; }

    private IEnumerable<ReplicaRecord> Members =>
        volume.Replicas.Where(replica => volume.IsWanted(replica.Id));

    /// <summary>Whether the metadata alone says that a step may be due.</summary>
    public static bool MayBeDue(VolumeRecord volume, IReadOnlyCollection<uint> lost, bool isSettled) =>
        (volume.Policies.Goal is { } goal && goal.Replicas != volume.WholeGroup.Replicas.Count) ||
        (volume.Attachment is null && volume.Replicas.Any(replica => lost.Contains(replica.Node))) ||
        (isSettled && WantsLocal(volume));

    /// <summary>Whether a step may be due because of a replica's disk.</summary>
    public static bool MayLeaveDisk(
        ClusterState state, VolumeRecord volume, IReadOnlyCollection<(uint, string)> badDisks) =>
        volume.Replicas.Any(replica =>
            badDisks.Contains((replica.Node, replica.Disk)) ||
            DiskChoice.HasWrongClass(state, volume, replica));

    /// <summary>Whether a volume's policy asks for a replica on its attached node, which has none.</summary>
    public static bool WantsLocal(VolumeRecord volume) =>
        volume is { Policies.Local: LocalPolicy.Follow, Attachment.IsTemporary: false, Sharing: null } &&
        !volume.Replicas.Any(volume.IsFollowedBy);

    /// <summary>Null if nothing is due, or nothing can be done now.</summary>
    public UpkeepStep? Next()
    {
        int count = volume.WholeGroup.Replicas.Count;
        ReplicaGoal? goal = volume.Policies.Goal;
        if (volume.IsChanging || volume.IsInDoubt() || WriterNeeds.ShortageOf(volume, IsSound) is not null)
        {
            return null;
        }

        UpkeepStep? step = goal?.Replicas < count ? Removal(goal, count - 1)
            : Rebuild() ?? (goal?.Replicas > count ? Addition(goal, count + 1) : null) ?? Follow() ?? Move();
        return step is null || step.IsLeavingLost || volume.DamageObstacle(step.Leaving) is null
            ? step : null;
    }

    private UpkeepStep? Removal(ReplicaGoal goal, int count) => LeastUseful().FirstOrDefault(
        replica => Members.Count(other => other != replica && IsSound(other)) >= goal.Replicas) is { } leaving
        ? new UpkeepStep($"removal of replica {leaving.Id}", leaving, null, goal.QuorumAt(count)) : null;

    private UpkeepStep? Rebuild() =>
        Members.FirstOrDefault(IsGone) is { } gone && Place(rooms, gone) is { } node
            ? new UpkeepStep($"rebuild of replica {gone.Id}", gone, node) { IsLeavingLost = true } : null;

    // If the volume is attached, the controller sees to a lost node.
    private bool IsGone(ReplicaRecord replica) => Answers(replica)
        ? BadDisks.Contains((replica.Node, replica.Disk)) && !IsSound(replica)
        : volume.Attachment is null && Lost.Contains(replica.Node);

    private UpkeepStep? Addition(ReplicaGoal goal, int count) =>
        Members.Count(IsSound) + 1 >= goal.QuorumAt(count) && Place(rooms, null) is { } node
            ? new UpkeepStep("addition of a replica", null, node, goal.QuorumAt(count)) : null;

    private UpkeepStep? Follow()
    {
        uint? host = volume.Attachment?.Node;
        return IsSettled && WantsLocal(volume) &&
            LeastUseful().FirstOrDefault(replica =>
                Members.All(other => other == replica || IsSound(other)) &&
                Placement.KeepsDomains(state, volume, replica, host!.Value)) is { } leaving &&
            Place([.. rooms.Where(room => room.Node == host)], leaving) == host
                ? new UpkeepStep($"move of replica {leaving.Id}", leaving, host) : null;
    }

    private UpkeepStep? Move() => Members.All(IsSound)
        ? Members
            .Where(one => DiskChoice.HasWrongClass(state, volume, one) && !WithSnapshots.Contains(one.Id))
            .Select(one => new UpkeepStep($"move of replica {one.Id}", one, Place(rooms, one)))
            .FirstOrDefault(step => step.Node is not null)
        : null;

    // A replica that was begun and never finished is used first. A replica that leaves frees its domain.
    private uint? Place(IReadOnlyList<NodeCapacity> candidates, ReplicaRecord? leaving)
    {
        var disks = DiskChoice.For(state, candidates, volume);
        if (volume.Replicas.Except(Members).FirstOrDefault(Answers) is { } learner)
        {
            return learner.Node;
        }

        if (leaving is not null && disks.HasRoomBeside(volume, leaving))
        {
            return leaving.Node;
        }

        string? problem = Placement.Choose(
            state,
            [.. disks.Best.Where(room => volume.Replicas.All(replica => replica.Node != room.Node))],
            [.. Members.Where(replica => replica != leaving).Select(replica => replica.Node)], 1,
            volume.Configuration.SizeBytes,
            volume.Policies.Goal is { RequiresDomains: true } ? DomainSpread.Require : DomainSpread.Prefer,
            out IReadOnlyList<uint> nodes);
        return problem is null ? nodes[0] : null;
    }

    private IEnumerable<ReplicaRecord> LeastUseful() => Members
        .Where(replica => !WithSnapshots.Contains(replica.Id) &&
            !(volume.IsFollowedBy(replica) && IsSound(replica)))
        .OrderBy(IsSound)
        .ThenBy(replica => state.Node(replica.Node)?.TakesData == true)
        .ThenBy(replica => replica.Node == volume.Attachment?.Node)
        .ThenByDescending(replica => Members.Count(
            other => Placement.DomainOf(state, other.Node) == Placement.DomainOf(state, replica.Node)))
        .ThenByDescending(replica => replica.Id);

    private bool Answers(ReplicaRecord replica) => rooms.Any(room => room.Node == replica.Node);

    private bool IsSound(ReplicaRecord replica) => view.Replicas.Any(
        seen => seen.Id == replica.Id && seen.IsWell() && seen is { Damage: null, Decides: true });
}
