using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Explain;

/// <summary>Where a volume is in its life.</summary>
internal enum VolumePhase
{
    Creating,
    Deleting,
    Detached,
    /// <summary>Attached, and the node does not answer.</summary>
    Silent,
    /// <summary>Attached, the node answers, and has no writer for it.</summary>
    NotRunning,
    /// <summary>A writer asks for promises, or makes replicas agree, or is between two attempts.</summary>
    Beginning,
    Serving,
    /// <summary>Its writer has ended, and it is still attached by the metadata.</summary>
    Ended,
}

/// <summary>What may be said of replacing a replica.</summary>
internal enum Replacement
{
    /// <summary>It is safe, and can come into force.</summary>
    Safe,
    /// <summary>The others are fewer than R: they may lack acknowledged writes.</summary>
    LosesWrites,
    /// <summary>The last scrub left bytes of which nobody knows who has the right ones.</summary>
    InDoubt,
    /// <summary>The others have all writes, and are fewer than W: it could not come into force.</summary>
    LacksQuorum,
    /// <summary>Another change is under way, the metadata do not answer, or nobody serves it.</summary>
    NotNow,
}

/// <summary>What follows from the facts, worked out once for all causes.</summary>
internal sealed class VolumeSituation
{
    /// <summary>Works it out.</summary>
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
        Replicas = [.. ids.Select(id =>
            new ReplicaStanding(facts, id, groups.Any(group => group.Replicas.Contains(id)), isSeen))];
        Groups = [.. groups.Select(group => new GroupStanding(group, Replicas))];
    }

    public VolumeFacts Facts { get; }

    /// <summary>By rising number.</summary>
    public IReadOnlyList<ReplicaStanding> Replicas { get; }

    /// <summary>The group that decides; two during a change of it.</summary>
    public IReadOnlyList<GroupStanding> Groups { get; }

    public VolumePhase Phase { get; }

    /// <summary>Name of the node that has the volume attached; null for none.</summary>
    public string? AttachedNode { get; }

    public string Volume => Facts.Record.Name;

    public WriterFacts? Writer => Phase is VolumePhase.Beginning or VolumePhase.Serving or VolumePhase.Ended
        ? Facts.Writer : null;

    public IEnumerable<ReplicaStanding> Deciding => Replicas.Where(replica => replica.Decides);

    /// <summary>Whether the metadata can be changed, and are known as they are.</summary>
    public bool IsCurrent => Facts.MetadataAnswer;

    /// <summary>Whether enough answer for a new writer: max(R, W), during a change of both groups.</summary>
    public bool CanPromise => Groups.All(group => group.Answering >= group.PromiseQuorum);

    /// <summary>Whether a new writer may begin, and is sure to find every acknowledged write.</summary>
    public bool HasEveryWrite =>
        CanPromise && Groups.All(group => group.Sound >= group.RecoveryQuorum);

    /// <summary>
    /// Whether what answers has every write that is owed: R that kept their memory, or everybody, or all has
    /// been lost at once but what was flushed.
    /// </summary>
    public bool CanRecover => HasEveryWrite || CanPromise && (
        Groups.All(group => group.Answering == group.Replicas) ||
        Groups.All(group => group.Voided >= group.WriteQuorum));

    /// <summary>Replicas in sync beyond W; negative where fewer are.</summary>
    public int Spare => Groups.Min(group => group.Spare);

    /// <summary>
    /// Whether I/O goes on: with W in sync, or with some that lag and count where they miss nothing.
    /// </summary>
    public bool CanServe => Groups.All(group => group.Serving >= group.WriteQuorum);

    /// <summary>What the loss of one replica more would do; null while it is not served.</summary>
    public NextLoss? NextLoss => field ??= NextLoss.Of(this);

    /// <summary>Nodes that have to do with the volume: those of replicas, and where it is attached.</summary>
    public IEnumerable<NodeView> Nodes => Facts.Nodes.Where(node =>
        node.Standing != NodeStanding.Removed && (node.Name == AttachedNode ||
        Replicas.Any(replica => replica.Node == node.Name)));

    /// <summary>A node by its name; null where the cluster has none.</summary>
    public NodeView? Node(string? name) => Facts.Nodes.FirstOrDefault(
        node => node.Name == name && node.Standing != NodeStanding.Removed);

    /// <summary>
    /// Where the volume could be attached: a node with a replica that answers before one without; null where
    /// none is known.
    /// </summary>
    public string? NodeToAttach => Facts.Nodes
        .Where(node => node is { IsReachable: true, Standing: NodeStanding.Active } &&
            node.Name != AttachedNode)
        .OrderByDescending(node => Replicas.Any(
            replica => replica.Node == node.Name && replica is { CanAnswer: true, IsVoided: false }))
        .ThenByDescending(node => node.Name == Facts.AskedNode).ThenBy(node => node.Id)
        .FirstOrDefault()?.Name;

    /// <summary>A node that could have another replica; null for none.</summary>
    /// <param name="isWanted">Which ones are looked for.</param>
    public string? NodeForReplica(Func<NodeView, bool> isWanted) => Facts.Nodes
        .Where(node => node is { IsReachable: true, Standing: NodeStanding.Active } &&
            Replicas.All(replica => replica.Node != node.Name) && isWanted(node))
        .OrderByDescending(node => node.FreeBytes).ThenBy(node => node.Id).FirstOrDefault()?.Name;

    /// <summary>What may be said of replacing a replica.</summary>
    public Replacement ReplacementOf(ReplicaStanding replica)
    {
        List<GroupStanding> groups = [.. Groups.Where(group => group.Members.Contains(replica))];
        bool isSettled = Facts.Record.Configuration.Next is null &&
            Facts.Record.InForce == Facts.Record.Configuration.Number;
        return Phase != VolumePhase.Serving || !IsCurrent || !isSettled || groups.Count == 0
            ? Replacement.NotNow
            : groups.Any(group => group.SoundWithout(replica) < group.RecoveryQuorum)
            ? Replacement.LosesWrites
            : Facts.Writer?.Scrub is { BlocksNotRepaired: > 0 } ? Replacement.InDoubt
            : groups.Any(group => group.SoundWithout(replica) < group.WriteQuorum)
            ? Replacement.LacksQuorum : Replacement.Safe;
    }

    /// <summary>
    /// Who is to come back first: somebody whose node is only away, before somebody whose disk has to be
    /// looked at; null where nobody else is away.
    /// </summary>
    /// <param name="except">Not this one.</param>
    public ReplicaStanding? FirstToReturn(ReplicaStanding? except = null) => Deciding
        .Where(replica => replica != except &&
            !(Phase == VolumePhase.Serving ? replica.IsInSync : replica.CanAnswer))
        .OrderBy(replica => !replica.IsNodeReachable ? 0 : replica.IsOpen ? 1
            : replica.Fault == ReplicaFault.None ? 2 : 3)
        .FirstOrDefault();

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
