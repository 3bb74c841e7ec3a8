using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Explain;

/// <summary>The phase of a volume's life cycle.</summary>
internal enum VolumePhase
{
    Creating,
    Deleting,
    Detached,
    /// <summary>Attached, and the node does not answer.</summary>
    Silent,
    /// <summary>Attached, and the node answers but has no writer for it.</summary>
    NotRunning,
    /// <summary>A writer asks for promises, or makes replicas agree, or is between two attempts.</summary>
    Beginning,
    Serving,
    /// <summary>Its writer has ended, but the metadata still lists it as attached.</summary>
    Ended,
}

/// <summary>Whether a replica can be replaced.</summary>
internal enum Replacement
{
    /// <summary>Replacement is safe and can take effect.</summary>
    Safe,
    /// <summary>Fewer than R other replicas are sound: they may lack acknowledged writes.</summary>
    LosesWrites,
    /// <summary>The last scrub left differing blocks, and the correct copy is unknown.</summary>
    InDoubt,
    /// <summary>The others have all writes but are fewer than W: the change cannot take effect.</summary>
    LacksQuorum,
    /// <summary>Another change is in progress, the metadata is unavailable, or no node serves it.</summary>
    NotNow,
}

/// <summary>Conclusions from the facts, computed once for all causes.</summary>
internal sealed class VolumeSituation
{
    /// <summary>Evaluates the facts.</summary>
    public VolumeSituation(VolumeFacts facts)
    {
        Facts = facts;
        ConfigurationRecord configuration = facts.Record.Configuration;
        List<GroupRecord> groups = configuration.Next is { } next
            ? [configuration.Group, next] : [configuration.Group];
        IEnumerable<uint> ids = facts.Record.Replicas.Select(replica => replica.Id)
            .Concat(facts.View.Replicas.Select(replica => replica.Id))
            .Concat(groups.SelectMany(group => group.Replicas)).Distinct().Order();
        AttachedNode = facts.View.Attachment?.Node ?? (facts.Record.Attachment is { } attachment
            ? NameOf(attachment.Node) : null);
        Phase = PhaseOf();
        bool isSeen = Phase is VolumePhase.Beginning or VolumePhase.Serving;

        // LINQ searches an array without allocating, and every cause searches these.
        Replicas = (ReplicaStanding[])[.. ids.Select(id =>
            new ReplicaStanding(facts, id, groups.Any(group => group.Replicas.Contains(id)), isSeen))];
        Groups = (GroupStanding[])[.. groups.Select(group => new GroupStanding(
            [.. Replicas.Where(replica => group.Replicas.Contains(replica.Id))], group.WriteQuorum))];
    }

    public VolumeFacts Facts { get; }

    /// <summary>The replicas, ordered by number.</summary>
    public IReadOnlyList<ReplicaStanding> Replicas { get; }

    /// <summary>The quorum group; two during a membership change.</summary>
    public IReadOnlyList<GroupStanding> Groups { get; }

    public VolumePhase Phase { get; }

    /// <summary>Name of the node that has the volume attached; null for none.</summary>
    public string? AttachedNode { get; }

    public string Volume => Facts.Record.Name;

    public WriterFacts? Writer => Phase is VolumePhase.Beginning or VolumePhase.Serving or VolumePhase.Ended
        ? Facts.Writer : null;

    public IEnumerable<ReplicaStanding> Deciding =>
        field ??= (ReplicaStanding[])[.. Replicas.Where(replica => replica.Decides)];

    public IEnumerable<ReplicaStanding> Excluded => Replicas.Where(replica => replica.IsExcluded);

    /// <summary>The one replica that is left while the others are excluded; otherwise null.</summary>
    public ReplicaStanding? Lone =>
        Excluded.Any() && Deciding.Where(one => !one.IsExcluded).ToArray() is [{ } only] ? only : null;

    /// <summary>The replicas beyond the wanted number; negative if some are missing.</summary>
    public int Surplus => Facts.Record.WholeGroup.Replicas.Count - Facts.Record.Policies.Goal?.Replicas ?? 0;

    /// <summary>The metadata voters.</summary>
    public IReadOnlyList<NodeView> Voters => field ??= [.. Facts.Nodes.Where(node => node.IsVoter)];

    /// <summary>Whether it can go on without the replicas that are away now.</summary>
    public Survival Survival => field ??= Absence.Sudden(Facts.Nodes, going: null).SurvivalOf(Quorum);

    public VolumeQuorum Quorum => field ??= new(Replicas, Groups, AttachedNode)
    {
        IsServed = Phase == VolumePhase.Serving, Degrade = Facts.Record.Degrade,
        IsLatched = Facts.Record.IsLatched, HasLeader = IsCurrent,
    };

    /// <summary>Whether the metadata is current and can be changed.</summary>
    public bool IsCurrent => Facts.MetadataAnswer;

    /// <summary>Whether enough replicas answer for a new writer: max(R, W) in each group.</summary>
    public bool CanPromise => Groups.All(group => group.Answering >= group.PromiseQuorum);

    /// <summary>Whether a new writer may begin, and is sure to find every acknowledged write.</summary>
    public bool HasEveryWrite =>
        CanPromise && Groups.All(group => group.Sound >= group.RecoveryQuorum) || Survival.GoesOn;

    /// <summary>
    /// Whether the reachable replicas have every write that is guaranteed to survive: R are not voided, or
    /// all answer, or W are voided, in which case only flushed writes are guaranteed.
    /// </summary>
    public bool CanRecover => HasEveryWrite || CanPromise && (
        Groups.All(group => group.Answering == group.Replicas) ||
        Groups.All(group => group.Voided >= group.WriteQuorum));

    /// <summary>Replicas in sync beyond W; negative if fewer than W are in sync.</summary>
    public int Spare => Groups.Min(group => group.Spare);

    /// <summary>
    /// Whether I/O continues: W replicas are in sync, or resyncing and usable for the regions they have.
    /// </summary>
    public bool CanServe => Groups.All(group => group.Serving >= group.WriteQuorum);

    /// <summary>Whether a scrub can start, has two replicas to compare, and can write its repairs.</summary>
    public bool CanScrub => Phase == VolumePhase.Serving && IsCurrent && Spare >= 0 &&
        Deciding.Count(replica => replica.IsInSync) >= Math.Min(2, Deciding.Count());

    /// <summary>The effect of losing one more replica; null while the volume is not served.</summary>
    public NextLoss? NextLoss => field ??= NextLoss.Of(this);

    /// <summary>The nodes of the volume's replicas, and the node it is attached to.</summary>
    public IReadOnlyList<NodeView> Nodes => field ??= [.. Facts.Nodes.Where(node =>
        node.Standing != NodeStanding.Removed && (node.Name == AttachedNode || HasReplicaOn(node.Name)))];

    /// <summary>Whether it could go on by an exclusion if it also lost a replica with its node.</summary>
    public Survival SurvivalWithout(ReplicaStanding lost) =>
        Absence.Sudden(Facts.Nodes, lost.Node).SurvivalOf(Quorum);

    /// <summary>What happens to its I/O if it loses a node that is not its host; null for none.</summary>
    public AbsenceEffect EffectOfLosing(string? node) => Absence.Sudden(Facts.Nodes, node).EffectOn(Quorum);

    /// <summary>Finds a node by name; null if the cluster has no such node.</summary>
    public NodeView? Node(string? name) => Facts.Nodes.FirstOrDefault(
        node => node.Name == name && node.Standing != NodeStanding.Removed);

    /// <summary>
    /// A node to attach the volume to, preferably one with a reachable replica; null if there is none.
    /// </summary>
    public string? NodeToAttach => Facts.Nodes
        .Where(node => node.TakesWork() &&
            node.Name != AttachedNode &&
            Facts.View.Attachment?.Nvme?.Paths.Any(path => path.Node == node.Name) != false)
        .OrderByDescending(node =>
            Facts.View.Attachment?.Nvme?.Paths.Any(path => path.Node == node.Name && path.IsConnected()))
        .ThenByDescending(node => Replicas.Any(replica => replica.Node == node.Name &&
            replica is { CanAnswer: true, IsVoided: false, IsExcluded: false }))
        .ThenByDescending(node => node.Name == Facts.AskedNode).ThenBy(node => node.Id)
        .FirstOrDefault()?.Name;

    /// <summary>A node that can hold another replica; null if there is none.</summary>
    /// <param name="isWanted">Filters the candidates.</param>
    public string? NodeForReplica(Func<NodeView, bool> isWanted) => Facts.Nodes
        .Where(node => node.TakesWork() &&
            !HasReplicaOn(node.Name) && node.AllDisks().Any(MayGet) && isWanted(node))
        .OrderByDescending(node => node.FreeBytes).ThenBy(node => node.Id).FirstOrDefault()?.Name;

    /// <summary>Whether a replacement has a place: a free node, or a replica that was begun.</summary>
    public bool HasSpareNode => NodeForReplica(_ => true) is not null ||
        Replicas.Any(replica => replica is { Decides: false, CanAnswer: true, IsExcluded: false });

    /// <summary>Whether a replica's replacement has a place, which may be another disk of its node.</summary>
    public bool HasPlaceFor(ReplicaStanding replica) => HasSpareNode ||
        (replica.NodeView is { IsReachable: true, Standing: NodeStanding.Active } node &&
            node.AllDisks().Any(disk => disk.Name != replica.Disk?.Name && MayGet(disk)));

    /// <summary>Determines whether a replica can be replaced.</summary>
    public Replacement ReplacementOf(ReplicaStanding replica)
    {
        List<GroupStanding> groups =
            [.. Groups.Where(group => replica.IsExcluded || group.Members.Contains(replica))];
        bool isSettled = Facts.Record.Configuration.Next is null &&
            Facts.Record.InForce == Facts.Record.Configuration.Number;
        if (Phase != VolumePhase.Serving || !IsCurrent || !isSettled || groups.Count == 0)
        {
            return Replacement.NotNow;
        }

        if (groups.Any(group => group.SoundWithout(replica) < group.RecoveryQuorum))
        {
            return Replacement.LosesWrites;
        }

        if (Facts.Writer?.Scrub is { BlocksNotRepaired: > 0 } || Facts.Record.IsInDoubt())
        {
            return Replacement.InDoubt;
        }

        if (groups.Any(group => group.SoundWithout(replica) < group.WriteQuorum))
        {
            return Replacement.LacksQuorum;
        }

        return Replacement.Safe;
    }

    /// <summary>
    /// The replica to restore first: one whose node is only unreachable comes before one with a disk fault.
    /// Null if no other replica is unavailable.
    /// </summary>
    public ReplicaStanding? FirstToReturn(ReplicaStanding? except = null) => Deciding
        .Where(replica => replica != except &&
            !(Phase == VolumePhase.Serving ? replica.IsInSync : replica.CanAnswer))
        .OrderBy(replica => replica.IsNodeReplaced).ThenBy(ReturnRank)
        .FirstOrDefault();

    private static int ReturnRank(ReplicaStanding replica)
    {
        if (!replica.IsNodeReachable)
        {
            return 0;
        }

        if (replica.IsOpen)
        {
            return 1;
        }

        return replica.Fault == ReplicaFault.None ? 2 : 3;
    }

    private bool MayGet(DiskView disk) =>
        disk is { Problem: null, IsDraining: false } &&
        DiskRecord.Suits(disk.Class, Facts.Record.Policies.Class);

    // Asked for each node of the cluster, so it allocates nothing.
    private bool HasReplicaOn(string node)
    {
        for (int i = 0; i < Replicas.Count; i++)
        {
            if (Replicas[i].Node == node)
            {
                return true;
            }
        }

        return false;
    }

    private string NameOf(uint node) =>
        Facts.Nodes.FirstOrDefault(other => other.Id == node)?.Name ?? $"number {node}";

    private VolumePhase PhaseOf() => Facts.Record.Standing switch
    {
        VolumeStanding.Creating => VolumePhase.Creating,
        VolumeStanding.Deleting => VolumePhase.Deleting,
        _ when AttachedNode is null => VolumePhase.Detached,
        _ => Facts.Writer switch
        {
            null => Node(AttachedNode) is { IsReachable: true } ? VolumePhase.NotRunning : VolumePhase.Silent,
            { Stage: PrimaryStage.Serving } => VolumePhase.Serving,
            { Stage: PrimaryStage.Ended } => VolumePhase.Ended,
            _ => VolumePhase.Beginning,
        },
    };
}
