using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Csi.Membership;

internal enum MemberAction { None, Cordon, Uncordon, Detach, MoveReplica, Drain, Remove, AllowReplacement }

/// <summary>What is to happen to a node now.</summary>
/// <param name="Obstacle">Why its drain, removal or replacement waits; null if none does.</param>
internal sealed record MemberStep(Member Member, string? Obstacle, MemberAction Action = MemberAction.None)
{
    /// <summary>The replica that is to move.</summary>
    public (string Volume, uint Id) Replica { get; init; }

    /// <summary>The volume that is to be taken from it.</summary>
    public string? Attached { get; init; }

    /// <summary>Whether it waits for a node that somebody has yet to add.</summary>
    public bool LacksNode { get; init; }

    /// <summary>Whether an autoscaler must leave its Node alone.</summary>
    public bool IsNeeded { get; init; }

    public bool MayGo => Member.IsCordoned && Obstacle is null;
}

/// <summary>
/// Decides which Nodes may be drained, and what they hand over first. A drain does not tell whether its Node
/// will return, so volumes must survive if it never does, detached ones too. No threads, clocks or I/O.
/// </summary>
/// <param name="staying">The volumes of DaemonSets' pods, which no drain detaches.</param>
/// <param name="snapshots">Those of all volumes; needed only if a member is going or may be spare.</param>
internal sealed class DrainPlan(
    ClusterView cluster, IReadOnlyList<Member> members, IReadOnlySet<string> staying,
    IReadOnlyList<SnapshotView> snapshots, DateTimeOffset now)
{
    // A cordon does not tell whether a drain follows, so cordoned Nodes take turns. kubectl repeats a refused
    // eviction every 5 s.
    private static readonly TimeSpan s_turn = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_jobRetry = TimeSpan.FromMinutes(1);

    private readonly HashSet<string> _away = [.. members.Where(one => one.IsAway).Select(one => one.Name)];

    /// <summary>
    /// A node that is off gets nothing new. It may go once it has no vote, no replica and no needed snapshot.
    /// </summary>
    public static bool MayBeSpare(Member member, ClusterView cluster) =>
        member.View is { IsReachable: false, IsVoter: false } && cluster.Leader is not null &&
        !cluster.Volumes.Any(volume => Stores(member, volume));

    /// <summary>A step for each member. It may be called once.</summary>
    public List<MemberStep> Steps()
    {
        List<MemberStep> steps = [];
        foreach (Member member in members.OrderByDescending(one => one.SinceTurn).ThenBy(one => one.View.Id))
        {
            MemberStep step = StepOf(member);
            steps.Add(step with { IsNeeded = !step.MayGo && IsNeeded(member) });
            if (step.MayGo || step.Action == MemberAction.Remove)
            {
                _ = _away.Add(member.Name);
            }
        }

        return steps;
    }

    private Absence AbsenceOf(Member member) =>
        new(cluster.Nodes, member.Name, _away.Contains, returns: false);

    private QuorumLoss? LossOf(VolumeView volume, Member member) =>
        AbsenceOf(member).Of(VolumeQuorum.Of(volume, cluster));

    private bool IsNeeded(Member member) => member.NeedsGuard && (!MayBeSpare(member, cluster) ||
        SnapshotsOn(member).Any(one => one.State == SnapshotState.AtRisk || HasLastCopyOn(one, member)));

    private MemberStep StepOf(Member member)
    {
        NodeView node = member.View;
        if (!member.IsGoing)
        {
            bool isBack = member is { HasOurCordon: true, IsAway: false };
            return new(member, null, isBack ? MemberAction.Uncordon : MemberAction.None);
        }

        if (cluster.Leader is null)
        {
            return new(member, "the metadata has no leader");
        }

        if (cluster.Volumes.FirstOrDefault(volume => IsUsedOn(volume, member)) is { } used)
        {
            // No kubelet is left to unstage it, and no pod may ever ask for it.
            bool isAbandoned = (member.HasNewHost || member is { IsDeleted: true, IsLeaving: true }) &&
                used is { Sharing: null, Attachment.Requested.Ublk: true } &&
                used.Label(DriverNames.RequestLabel) is not null;
            MemberAction action = isAbandoned ? MemberAction.Detach : MemberAction.None;
            return new(member, $"volume {used.Name} is still attached to it", action)
            {
                Attached = used.Name,
            };
        }

        if (member.HasNewHost)
        {
            return ReplacementObstacle(member) is { } obstacle ? new(member, obstacle)
                : new(member, null, MemberAction.AllowReplacement);
        }

        // Otherwise it could get a volume's only replica after its drain has returned.
        if (node.Standing == NodeStanding.Active && (member.NeedsGuard || member.IsLeaving))
        {
            return new(member, "it still takes new replicas", MemberAction.Cordon);
        }

        if (member.IsLeaving)
        {
            return HandOver(member);
        }

        MemberStep[] waits = [.. VolumesOn(member).Select(one => WaitFor(one, member)).OfType<MemberStep>()];
        return waits.MaxBy(one => one.Action) ?? WaitForLastCopy(member) ??
            new(member, MajorityObstacle(member) ?? SnapshotObstacle(member) ?? TurnObstacle(member));
    }

    private bool IsUsedOn(VolumeView volume, Member member) => volume.IsAttachedTo(member.Name) &&
        (member.IsLeaving || member.HasNewHost ||
            (member.View.IsRunning() && !staying.Contains(volume.Name)));

    private static bool Stores(Member member, VolumeView volume) =>
        volume.Standing != VolumeStanding.Deleting && volume.Replicas.Any(one => one.Node == member.Name);

    private IEnumerable<VolumeView> VolumesOn(Member member) =>
        cluster.Volumes.Where(volume => Stores(member, volume));

    private MemberStep HandOver(Member member)
    {
        if (VolumesOn(member).Any(HasSpareNode) || IsDraining(member))
        {
            return WithJob(
                member, DrainsOf(member), JobRecord.NodeDrainTitle + member.Name, MemberAction.Drain);
        }

        if (VolumesOn(member).FirstOrDefault() is { } stuck)
        {
            return new(member, $"no other node can take its replica of volume {stuck.Name}; add a node")
            {
                LacksNode = true,
            };
        }

        if (member.View.IsVoter && !members.Any(one => !one.View.IsVoter && !one.IsAway && !one.IsLeaving))
        {
            return new(member, "no other node can take its vote; add a node") { LacksNode = true };
        }

        return (LastCopyObstacle(member) ?? MajorityObstacle(member)) is { } obstacle ? new(member, obstacle)
            : new(member, "it is being removed from the storage cluster", MemberAction.Remove);
    }

    // A replacement shuts the old files out for good, and they may only be on a disk that is not mounted.
    private string? ReplacementObstacle(Member member)
    {
        if (IsDraining(member))
        {
            return "its replicas are being rebuilt on other nodes";
        }

        string advice = $"if its files are lost, run 'qublk node join - --replaces {member.Name}' in " +
            "its daemon's pod";
        if (VolumesOn(member).FirstOrDefault(volume => volume.IsChanging || volume.Snapshots?.AtRisk > 0 ||
            LossOf(volume, member) is not null) is { } needy)
        {
            return $"volume {needy.Name} may need its old files; {advice}";
        }

        // A replica that was rebuilt elsewhere has left its snapshots with the old files.
        if (SnapshotsOn(member).FirstOrDefault(
            one => one.State == SnapshotState.AtRisk || HasLastCopyOn(one, member)) is { } snapshot)
        {
            return $"snapshot {snapshot.Volume}@{snapshot.Name} may need its old files; {advice}";
        }

        return member.View.AllDisks().Any(disk => disk.Name != DiskRecord.FirstName)
            ? $"it had added disks; {advice}" : null;
    }

    private IEnumerable<JobView> DrainsOf(Member member) =>
        cluster.Jobs.Where(job => job.KnownKind() == JobKind.NodeDrain && job.Node == member.Name);

    private bool IsDraining(Member member) => DrainsOf(member).Any(job => job.Stage == JobStage.Running);

    private MemberStep? WaitFor(VolumeView volume, Member member)
    {
        if (volume.IsChanging || volume.Replicas.Any(one => !one.IsWanted()))
        {
            return new(member, $"the replicas of volume {volume.Name} are being changed");
        }

        if (LossOf(volume, member) is not { } loss)
        {
            return null;
        }

        if (!loss.IsUnavoidable)
        {
            string[] faults = [.. loss.Away.Select(one => WhyUnfit(one.Node)), .. loss.Links];
            return new(member, $"volume {volume.Name} would lose its quorum, because {Phrase.And(faults)}");
        }

        if (!HasSpareNode(volume))
        {
            return new(member,
                $"volume {volume.Name} needs its replica here, and no other node can take that; add a node");
        }

        return MoveReplica(volume, member);
    }

    // A replica takes its snapshots along.
    private MemberStep? WaitForLastCopy(Member member)
    {
        HashSet<string> needy =
            [.. from one in SnapshotsOn(member) where HasLastCopyOn(one, member) select one.Volume];
        if (member.View.IsReachable && VolumesOn(member).FirstOrDefault(
            one => needy.Contains(one.Name) && HasSpareNode(one)) is { } volume)
        {
            return MoveReplica(volume, member);
        }

        return LastCopyObstacle(member) is { } obstacle ? new(member, obstacle) : null;
    }

    private string? LastCopyObstacle(Member member) =>
        SnapshotsOn(member).FirstOrDefault(one => HasLastCopyOn(one, member)) is { } last
            ? $"no node that stays has a copy of snapshot {last.Volume}@{last.Name}; unless it is being " +
                $"copied, add a node, or give it up: qublk snapshot delete {last.Volume}@{last.Name}"
            : null;

    private IEnumerable<SnapshotView> SnapshotsOn(Member member) => snapshots.Where(
        one => one.Copies?.Any(copy => copy.Node == member.Name) ?? one.Node == member.Name);

    private bool HasLastCopyOn(SnapshotView snapshot, Member member) => (snapshot.Copies ?? []).All(
        copy => copy.Node == member.Name || copy.IsDamaged == true || _away.Contains(copy.Node));

    private MemberStep MoveReplica(VolumeView volume, Member member)
    {
        uint replica = volume.Replicas.First(one => one.Node == member.Name).Id;
        IEnumerable<JobView> jobs = cluster.Jobs.Where(job =>
            job.KnownKind() == JobKind.ReplicaReplacement && job.Replica == replica &&
            job.Volumes?.Contains(volume.Name, StringComparer.Ordinal) == true);
        string what = $"replacement of replica {replica} of volume {volume.Name}";
        MemberStep step = WithJob(member, jobs, what, MemberAction.MoveReplica);
        return step with { Replica = (volume.Name, replica) };
    }

    private MemberStep WithJob(Member member, IEnumerable<JobView> jobs, string what, MemberAction begin) =>
        jobs.MaxBy(job => job.BeganAt) switch
        {
            { Stage: JobStage.Running } job => new(member, $"the {what} runs; see 'qublk job {job.Id}'"),
            { Stage: JobStage.Failed } job when now - (job.EndedAt ?? job.BeganAt) < s_jobRetry =>
                new(member, $"the {what} has failed, and will be repeated: {job.Step}"),
            _ => new(member, $"the {what} begins", begin),
        };

    private bool HasSpareNode(VolumeView volume) => members.Any(one =>
        !one.IsAway && one.View.TakesWork() &&
        one.View.AllDisks().Any(disk => !disk.IsDraining) &&
        volume.Replicas.All(had => had.Node != one.Name || !had.IsWanted()));

    private string? MajorityObstacle(Member member)
    {
        if (AbsenceOf(member).OfMetadata() is not { } loss)
        {
            return null;
        }

        string[] faults = [.. loss.Away.Select(WhyAway), .. loss.Links];
        if (faults.Length == 0 && members.Count >= VoterPlan.Three)
        {
            return "the metadata is still getting its third voter";
        }

        return "the metadata would lose its majority, because " +
            (faults.Length > 0 ? Phrase.And(faults)
                : "it has fewer than three voters; add nodes, or set the chart's drainGuard=false");
    }

    // Of any volume, because a replica that has just left this node hands its snapshots over afterwards.
    private string? SnapshotObstacle(Member member) =>
        member.NeedsGuard && member.View.IsRunning() &&
        cluster.Volumes.FirstOrDefault(one => one.Snapshots?.AtRisk > 0) is { } volume
            ? $"a snapshot of volume {volume.Name} has too few copies; see 'qublk snapshot list'" : null;

    // It still counts as away in this round, because its eviction may be under way.
    private string? TurnObstacle(Member member) =>
        member.Guard == GuardState.Yielding && member.SinceTurn > s_turn &&
        members.Any(one => one is { IsCordoned: true, Guard: GuardState.Holding })
            ? "the cordoned nodes take turns" : null;

    private string WhyAway(NodeView voter) => voter switch
    {
        { LogProblem: not null } => $"node {voter.Name} has no working log",
        { IsCatchingUp: true } when !_away.Contains(voter.Name) =>
            $"node {voter.Name} has not caught up with the leader",
        _ => WhyUnfit(voter.Name),
    };

    private string WhyUnfit(string node) => members.FirstOrDefault(one => one.Name == node) switch
    {
        null or { IsDeleted: true } => $"node {node} is deleted",
        { View.IsReachable: false } => $"node {node} does not answer",
        { View.MaintenanceSince: not null } => $"node {node} is in maintenance",
        _ when _away.Contains(node) => $"node {node} may be switched off until it is uncordoned",
        _ => $"its replica on node {node} is not in sync",
    };
}
