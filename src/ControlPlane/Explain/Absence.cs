using Ublk.ControlPlane.Contracts;
using QuorumRule = Ublk.Replication.State.QuorumRule;

namespace Ublk.ControlPlane.Explain;

/// <summary>What an absence does to a volume's present writer, most severe last.</summary>
internal enum AbsenceEffect
{
    None,
    /// <summary>A write to a region that a replica misses waits until the region is copied.</summary>
    Slower,
    /// <summary>I/O pauses until the absent replicas are excluded.</summary>
    Exclusion,
    Standstill,
}

/// <summary>Why the metadata would have no majority.</summary>
/// <param name="Away">The other voters that do not count.</param>
/// <param name="Links">Says of each broken link between the rest that it is broken.</param>
internal sealed record MajorityLoss(IReadOnlyList<NodeView> Away, IReadOnlyList<string> Links)
{
    /// <summary>Whether it has fewer than three voters, although nothing else is wrong.</summary>
    public bool IsUnavoidable => Away.Count == 0 && Links.Count == 0;
}

/// <summary>Why a volume would stop.</summary>
/// <param name="Away">The other replicas that do not count.</param>
/// <param name="Links">Says of each broken link that its next host would need that it is broken.</param>
internal sealed record QuorumLoss(IReadOnlyList<ReplicaStanding> Away, IReadOnlyList<string> Links)
{
    /// <summary>Set if its present writer could go on, but no other could begin.</summary>
    public (int Needed, int Answering)? OfNextWriter { get; init; }

    /// <summary>Whether it would stop even if all other nodes were well.</summary>
    public bool IsUnavoidable => OfNextWriter is null && Away.Count == 0 && Links.Count == 0;
}

/// <summary>
/// Answers whether a node may go. Maintenance, upgrades, removals, drains, drills and forecasts ask this, and
/// only word its answer. Pure.
/// </summary>
/// <param name="going">Name of the node in question; null to judge the present.</param>
/// <param name="isAway">Whether another node, by its name, may be switched off at any moment.</param>
/// <param name="returns">
/// Whether its data will be back. If not, each volume must be attachable from undamaged replicas alone.
/// </param>
internal sealed class Absence(
    IReadOnlyList<NodeView> nodes, string? going, Func<string, bool> isAway, bool returns)
{
    // Nobody decides on a failure, so a voter that is about to catch up need not hold it up.
    private bool IsSudden { get; init; }

    /// <summary>The voter that would lead; null if the metadata would have no majority.</summary>
    public NodeView? Leader => Candidates()
        .OrderBy(voter => (voter.Unreached?.Count(other => other != going) ?? 0, !voter.IsLeader))
        .FirstOrDefault();

    /// <summary>A failure. Nodes in maintenance count for as long as they work.</summary>
    public static Absence Sudden(IReadOnlyList<NodeView> nodes, string? going) =>
        new(nodes, going, _ => false, returns: true) { IsSudden = true };

    /// <summary>A restart. Nodes in maintenance do not count.</summary>
    public static Absence Planned(IReadOnlyList<NodeView> nodes, string going) => new(
        nodes, going, name => nodes.Any(node => node.Name == name && node.MaintenanceSince is not null),
        returns: true);

    /// <summary>Null if the metadata does not need the node.</summary>
    public MajorityLoss? OfMetadata()
    {
        if (!nodes.Any(node => node.IsVoter && node.Name == going) || Candidates().Any())
        {
            return null;
        }

        NodeView[] left = WorkingVoters();
        return new MajorityLoss(
            [.. nodes.Where(node => node.IsVoter && node.Name != going).Except(left)],
            [.. BrokenLinks.Among(left)]);
    }

    /// <summary>Null if a volume does not need the node, provided that another may become its host.</summary>
    public QuorumLoss? Of(VolumeQuorum volume)
    {
        ReplicaStanding[] away =
        [
            .. volume.Replicas.Where(one =>
                one.Node != going && (one.Decides ? !Counts(one) : one.IsExcluded)),
        ];

        // Even an excluded replica is data that a node takes with it for good.
        if (volume.Replicas.Any(one => one.Node == going && (one.Decides || !returns)) &&
            !AreEnough(volume, Counts))
        {
            return new QuorumLoss(away, []);
        }

        if (returns && volume.Host != going)
        {
            return null;
        }

        if (returns && ShortageOfNextWriter(volume) is { } shortage)
        {
            return new QuorumLoss(away, []) { OfNextWriter = shortage };
        }

        // A writer's reports tell what it reaches itself, but nothing of the node that gets the volume next.
        bool hasHost = Hosts().Any(host => AreEnough(volume, one => Counts(one) && host.Reaches(one.Node)));
        return !hasHost && LinksOf(volume) is [_, ..] links ? new QuorumLoss(away, links) : null;
    }

    /// <summary>What happens to the I/O of a volume whose host stays.</summary>
    public AbsenceEffect EffectOn(VolumeQuorum volume)
    {
        AbsenceEffect worst = volume.Groups.Max(EffectOn);
        return worst == AbsenceEffect.Standstill && SurvivalOf(volume).GoesOn
            ? AbsenceEffect.Exclusion : worst;
    }

    /// <summary>Whether a volume's writer could exclude the replicas that are absent.</summary>
    public Survival SurvivalOf(VolumeQuorum volume) =>
        Survival.Of(volume, one => Stays(one.Node), () => going is null || Candidates().Any());

    private bool Stays(string node) => node != going && !isAway(node);

    // An idle writer does not notice a disk that has failed.
    private bool Counts(ReplicaStanding replica) => Stays(replica.Node) && replica.Disk?.IsDead() != true &&
        (returns ? replica.IsInSync : replica.View?.IsSound() == true);

    private NodeView[] WorkingVoters() =>
        [.. nodes.Where(node => node.Votes() && Stays(node.Name) && (IsSudden || node.IsCatchingUp is null))];

    private IEnumerable<NodeView> Candidates()
    {
        NodeView[] working = WorkingVoters();
        int majority = QuorumRule.MajorityOf(nodes.Count(node => node.IsVoter));
        return working.Where(voter => working.Count(other => voter.Reaches(other.Name)) >= majority);
    }

    // Nodes that are only cordoned now will be needed if this one never returns.
    private IEnumerable<NodeView> Hosts() => nodes.Where(node => Stays(node.Name) &&
        (returns ? node.TakesWork() : node is { IsReachable: true, IsWitness: false }));

    private string[] LinksOf(VolumeQuorum volume) =>
    [
        .. BrokenLinks.Between(
            Hosts(), volume.Replicas.Where(one => one.Decides && Counts(one)).Select(one => one.Node)),
    ];

    private AbsenceEffect EffectOn(GroupStanding group)
    {
        int inSync = group.Members.Count(one => one.IsInSync && Stays(one.Node));
        if (inSync >= group.WriteQuorum)
        {
            return AbsenceEffect.None;
        }

        // Copying needs at least one replica in sync as its source.
        return inSync > 0 && group.Members.Count(one => one.Serves && Stays(one.Node)) >= group.WriteQuorum
            ? AbsenceEffect.Slower : AbsenceEffect.Standstill;
    }

    private bool AreEnough(VolumeQuorum volume, Func<ReplicaStanding, bool> counts) =>
        volume.Groups.All(
            group => group.Members.Count(counts) >= (returns ? group.WriteQuorum : group.PromiseQuorum)) ||
        CanExcludeOthers(volume, counts);

    // A majority that only a fault of other voters costs is an obstacle of its own, which will pass.
    private bool CanExcludeOthers(VolumeQuorum volume, Func<ReplicaStanding, bool> counts) =>
        Survival.Of(volume, counts, () => OfMetadata() is not { IsUnavoidable: true }).GoesOn;

    // It needs more replicas than the present writer if W is less than a majority. It begins while the node
    // is still there, or is back.
    private (int Needed, int Answering)? ShortageOfNextWriter(VolumeQuorum volume)
    {
        foreach (GroupStanding group in volume.Groups)
        {
            int answering =
                group.Members.Count(one => one.CanAnswer && (one.Node == going || Stays(one.Node)));
            if (answering < group.PromiseQuorum && !CanExcludeOthers(volume, Counts))
            {
                return (group.PromiseQuorum, answering);
            }
        }

        return null;
    }
}
