using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Membership;
using Ublk.Replication.Runtime;
using Xunit;

namespace Ublk.Tests.Unit.Csi;

/// <summary>Of the nodes a to d, the first three vote and have the replicas of volume v.</summary>
public sealed class DrainPlanTests
{
    private const string Goes = "goes";

    private readonly Dictionary<char, Member> _members = "abcd".ToDictionary(name => name, name => new Member(
        FailoverPlanTests.NodeOf($"{name}", isReachable: true) with { Id = name, IsVoter = name != 'd' },
        new KubeNode(new($"{name}"), null, null)) { Guard = GuardState.Holding });

    private readonly HashSet<string> _staying = [];
    private readonly List<JobView> _jobs = [];
    private SnapshotView[] _snapshots = [];
    private VolumeView _volume = VolumeOn("abc", quorum: 2);
    private string? _leader = "a";

    [Fact]
    public void ANodeGoesOnceItServesNothingAndTakesNoReplicas()
    {
        Assert.Equal("", Plan('a'));
        _volume = _volume with { Attachment = new() { Node = "a", Epoch = 1, Stage = null } };
        Cordon('a', NodeStanding.Active);
        Assert.Equal("volume v is still attached to it", Plan('a'));
        _ = _staying.Add("v");
        Assert.Equal("Cordon", Plan('a'));
        Cordon('a');
        Assert.Equal(Goes, Plan('a'));
        _leader = null;
        Assert.Equal("the metadata has no leader", Plan('a'));
    }

    [Theory]
    [InlineData((int)GuardState.Holding)]
    [InlineData((int)GuardState.Yielding)]
    [InlineData((int)GuardState.None)]
    [InlineData((int)GuardState.Late)]
    public void ASecondDrainWaits(int first)
    {
        Cordon('a');
        Cordon('b');
        _members['a'] = _members['a'] with { Guard = (GuardState)first };
        Assert.EndsWith("quorum, because node a may be switched off until it is uncordoned", Plan('b'));
        _volume = VolumeOn("d", quorum: 1);
        Assert.StartsWith("the metadata would lose its majority, because node a", Plan('b'));
    }

    [Fact]
    public void ANodeThatIsOnlyCordonedGivesUpItsTurn()
    {
        Cordon('a');
        Cordon('b');
        _members['a'] = _members['a'] with { Guard = GuardState.Yielding, SinceTurn = TimeSpan.Zero };
        Assert.Equal("a", Going());
        _members['a'] = _members['a'] with { SinceTurn = TimeSpan.FromSeconds(31) };
        Assert.Equal("", Going());
        _members['a'] = _members['a'] with { Guard = GuardState.Holding };
        Assert.Equal("b", Going());
    }

    [Fact]
    public void ADrainWaitsForResyncsChangesAndSnapshots()
    {
        Cordon('a');
        VolumeView well = _volume;
        ReplicaView last = well.Replicas[2];
        foreach (ReplicaView unfit in (ReplicaView[])
            [last with { Stage = ReplicaStage.Resyncing }, last with { Damage = "a bad block" }])
        {
            _volume = well with { Replicas = [.. well.Replicas.Take(2), unfit] };
            Assert.EndsWith("its replica on node c is not in sync", Plan('a'));
        }

        _volume = well with { Replicas = [.. well.Replicas, last with { Node = "d", Decides = false }] };
        Assert.EndsWith("are being changed", Plan('a'));
        _volume = well with { Snapshots = new(1, AtRisk: 1, 0, default, 0) };
        Assert.StartsWith("a snapshot of volume v has too few copies", Plan('a'));
    }

    [Theory]
    [InlineData("a", 1, false, "MoveReplica")]
    [InlineData("a", 1, true, "MoveReplica")]
    [InlineData("ab", 2, false, "MoveReplica")]
    [InlineData("ab", 2, true, Goes)]
    [InlineData("abc", 1, false, "MoveReplica")]
    [InlineData("abcd", 4, false, "add a node")]
    public void AReplicaThatCannotBeSparedMovesFirst(string nodes, int quorum, bool degrades, string expected)
    {
        Cordon('a');
        _volume = VolumeOn(nodes, quorum) with { Degrade = degrades ? DegradePolicy.Auto : null };
        Assert.EndsWith(expected, Plan('a'));
    }

    [Fact]
    public void ANodeThatLeavesHandsOverItsReplicasAndThenItsVote()
    {
        Cordon('a');
        _members['a'] = _members['a'] with { IsLeaving = true };
        Assert.Equal("Drain", Plan('a'));
        _jobs.Add(new()
        {
            Id = 1, Title = "drain of node a", Stage = JobStage.Failed, Step = "no space", ExitCode = 1,
            Kind = "node-drain", Node = "a",
            Version = 1, BeganAt = DateTimeOffset.UnixEpoch,
        });
        Assert.EndsWith("will be repeated: no space", Plan('a'));
        _jobs[0] = _jobs[0] with { BeganAt = DateTimeOffset.UnixEpoch.AddMinutes(-1) };
        Assert.Equal("Drain", Plan('a'));
        _jobs[0] = _jobs[0] with { EndedAt = DateTimeOffset.UnixEpoch.AddSeconds(-59) };
        Assert.EndsWith("will be repeated: no space", Plan('a'));
        _jobs[0] = _jobs[0] with { EndedAt = DateTimeOffset.UnixEpoch.AddSeconds(-60) };
        Assert.Equal("Drain", Plan('a'));

        _volume = VolumeOn("c", quorum: 1);
        _jobs[0] = _jobs[0] with { Stage = JobStage.Running };
        Assert.StartsWith("the drain of node a runs", Plan('a'));
        _jobs.Clear();
        Assert.Equal("Remove", Plan('a'));
        Cordon('b');
        Assert.Equal("", Going());
        _ = _members.Remove('d');
        Assert.StartsWith("no other node can take its vote", Plan('a'));
    }

    [Fact]
    public void ADeletedNodeWhoseDaemonAnswersStaysButIsNotCountedOn()
    {
        _members['a'] = _members['a'] with { Host = null, IsDeleted = true };
        Cordon('b');
        Assert.Equal("", Plan('a'));
        Assert.EndsWith("node a is deleted", Plan('b'));
    }

    [Fact]
    public void OnlyADeletedAndSilentNodeLosesTheVolumesOfClaims()
    {
        VolumeView operators = _volume with
        {
            Attachment = new() { Node = "a", Epoch = 1, Stage = null, Requested = new() { Ublk = true } },
        };
        _volume = operators with
        {
            Labels = new Dictionary<string, string>(StringComparer.Ordinal)
            {
                [DriverNames.RequestLabel] = "digest",
            },
        };
        _members['a'] = _members['a'] with { IsLeaving = true };
        Assert.EndsWith("still attached to it", Plan('a'));
        _members['a'] = _members['a'] with { Host = null, IsDeleted = true, IsLeaving = false };
        Assert.Equal("", Plan('a'));
        _members['a'] = _members['a'] with { IsLeaving = true };
        Assert.Equal("Detach", Plan('a'));
        _volume = operators;
        Assert.EndsWith("still attached to it", Plan('a'));
    }

    [Fact]
    public void ANewHostTakesAMembersPlaceOnlyIfNothingNeedsTheOldFiles()
    {
        NodeView silent = _members['a'].View with { IsReachable = false };
        _members['a'] = _members['a'] with { View = silent };
        Assert.Equal("", Plan('a'));
        _members['a'] = _members['a'] with { HasNewHost = true };
        Assert.Equal("AllowReplacement", Plan('a'));

        VolumeView well = _volume;
        foreach (VolumeView needy in (VolumeView[])[
            VolumeOn("a", quorum: 1), VolumeOn("ab", quorum: 2), well with { IsChanging = true },
            well with { Snapshots = new(1, AtRisk: 1, 0, default, 0) }])
        {
            _volume = needy;
            Assert.StartsWith("volume v may need its old files", Plan('a'));
        }

        _volume = well with { Attachment = new() { Node = "a", Epoch = 1, Stage = null } };
        Assert.Equal("volume v is still attached to it", Plan('a'));
        _volume = well;
        _members['a'] = _members['a'] with
        {
            View = silent with { Disks = [new() { Node = "a", Name = "pool" }] },
        };
        Assert.StartsWith("it had added disks", Plan('a'));
    }

    [Fact]
    public void ASnapshotsLastCopyMovesOrHoldsItsNode()
    {
        Cordon('a');
        _snapshots = [SnapshotOn("ad")];
        Assert.Equal(Goes, Plan('a'));
        _snapshots = [SnapshotOn("a") with { Copies = [new("a", 1), new("b", 2) { IsDamaged = true }] }];
        Assert.Equal("MoveReplica", Plan('a'));

        _snapshots = [SnapshotOn("ad")];
        _members['d'] = _members['d'] with { IsDeleted = true };
        Assert.EndsWith("qublk snapshot delete v@s", Plan('a'));
        _volume = VolumeOn("bc", quorum: 1);
        _members['d'] = _members['d'] with { IsDeleted = false };
        _members['a'] = _members['a'] with { IsLeaving = true };
        Assert.Equal("Remove", Plan('a'));
        _snapshots = [SnapshotOn("a")];
        Assert.EndsWith("qublk snapshot delete v@s", Plan('a'));
    }

    [Fact]
    public void ANewHostWaitsForTheSnapshotsThatAFormerReplicaHasLeft()
    {
        _volume = VolumeOn("bcd", quorum: 2);
        _members['a'] = _members['a'] with { HasNewHost = true };
        _snapshots = [SnapshotOn("abc"), SnapshotOn("b") with { State = SnapshotState.AtRisk }];
        Assert.Equal("AllowReplacement", Plan('a'));
        _snapshots = [SnapshotOn("ab") with { State = SnapshotState.AtRisk }];
        Assert.StartsWith("snapshot v@s may need its old files", Plan('a'));
    }

    [Fact]
    public void ANodeWhoseDisksDrainIsNoSpare()
    {
        Cordon('a');
        _members['a'] = _members['a'] with { IsLeaving = true };
        _members['d'] = _members['d'] with
        {
            View = _members['d'].View with
            {
                Disks = [new() { Node = "d", Name = "data", IsDraining = true }],
            },
        };
        Assert.EndsWith("add a node", Plan('a'));
    }

    [Fact]
    public void ANodeThatLagsIsNoSpare()
    {
        Cordon('a');
        _volume = VolumeOn("abc", quorum: 3);
        _members['d'] = _members['d'] with { View = _members['d'].View with { IsLagging = true } };
        Assert.EndsWith("add a node", Plan('a'));
    }

    [Fact]
    public void ABrokenLinkBetweenTheOthersHoldsADrain()
    {
        const string Link = "because the link between nodes b and c is broken";
        _members['b'] = _members['b'] with { View = _members['b'].View with { Unreached = ["c"] } };
        _members['c'] = _members['c'] with { View = _members['c'].View with { Unreached = ["b"] } };
        Cordon('a');
        Assert.Equal($"the metadata would lose its majority, {Link}", Plan('a'));

        // Only node d could attach the volume.
        _members['d'] = _members['d'] with { IsDeleted = true };
        Assert.Equal($"volume v would lose its quorum, {Link}", Plan('a'));
    }

    [Fact]
    public void ANodeBehindABrokenLinkStillServesItsVolume()
    {
        _volume = _volume with { Attachment = new() { Node = "d", Epoch = 1, Stage = null } };
        Cordon('d');
        _members['d'] = _members['d'] with { View = _members['d'].View with { IsReachable = false } };
        Assert.Equal(Goes, Plan('d'));
        _members['d'] = _members['d'] with { View = _members['d'].View with { Unreached = ["a"] } };
        Assert.Equal("volume v is still attached to it", Plan('d'));
    }

    [Fact]
    public void AVoterWithoutALogHoldsTheDrainOfAnother()
    {
        _members['b'] = _members['b'] with { View = _members['b'].View with { LogProblem = "no space" } };
        Cordon('a');
        Assert.Equal("the metadata would lose its majority, because node b has no working log", Plan('a'));
    }

    [Fact]
    public void TheOnlyVoterIsToldTheWayOut()
    {
        Assert.True(_members.Remove('b') && _members.Remove('c'));
        _volume = VolumeOn("d", quorum: 1);
        Cordon('a');
        Assert.EndsWith("drainGuard=false", Plan('a'));
    }

    [Fact]
    public void AVoteOnItsWayIsNoReasonToGiveUpTheGuard()
    {
        Assert.True(_members.Remove('b'));
        _volume = VolumeOn("d", quorum: 1);
        Cordon('a');
        Assert.Equal("the metadata is still getting its third voter", Plan('a'));
    }

    [Fact]
    public void AnOperatorsCordonIsNotUndone()
    {
        Cordon('a');
        _members['a'] = _members['a'] with { Host = new(new("a"), null, null) };
        Assert.Equal("", Plan('a'));
        _members['a'] = _members['a'] with { HasOurCordon = true };
        Assert.Equal("Uncordon", Plan('a'));
    }

    [Fact]
    public void AutoscalersMayTakeADrainedNodeAndASilentOneThatHasNothing()
    {
        _members['d'] = _members['d'] with
        {
            View = _members['d'].View with { Disks = [new() { Node = "d", Name = "data" }] },
        };
        Assert.Equal("abcd", Needed());
        Cordon('a');
        Assert.Equal("bcd", Needed());
        foreach (char name in "bd")
        {
            _members[name] = _members[name] with
            {
                View = _members[name].View with { IsReachable = false }, Guard = GuardState.None,
            };
        }

        Assert.Equal("abc", Needed());
        _snapshots = [SnapshotOn("d")];
        Assert.Equal("abcd", Needed());
        (_snapshots, _volume) = ([], VolumeOn("d", quorum: 1));
        Assert.Equal("abcd", Needed());

        string Needed() => string.Concat(from step in Steps() where step.IsNeeded select step.Member.Name);
    }

    [Fact]
    public void ALeavingNodeTellsThatNoneCanTakeOver()
    {
        Cordon('a');
        _members['a'] = _members['a'] with { IsLeaving = true };
        Assert.DoesNotContain(Steps(), step => step.LacksNode);
        Assert.True(_members.Remove('d'));
        Assert.Equal("a", Assert.Single(Steps(), step => step.LacksNode).Member.Name);
    }

    private static VolumeView VolumeOn(string nodes, int quorum) => Admin.Samples.Volume() with
    {
        Name = "v", Attachment = null, Sharing = null, WriteQuorum = quorum, IsChanging = false,
        Replicas = [.. nodes.Select(node => new ReplicaView
        {
            Id = node, Node = $"{node}", Decides = true, Stage = ReplicaStage.Open, MissingRegions = 0,
        })],
    };

    private static SnapshotView SnapshotOn(string nodes) => new()
    {
        Volume = "v", Name = "s", Node = nodes[..1], TakenAt = default, SizeBytes = 0, Mark = "",
        Method = default, Consistency = default, OwnBytes = 0, IsScheduled = false,
        State = SnapshotState.Safe, Copies = [.. nodes.Select(node => new SnapshotCopyView($"{node}", node))],
    };

    private void Cordon(char name, NodeStanding standing = NodeStanding.Cordoned) =>
        _members[name] = _members[name] with
        {
            View = _members[name].View with { Standing = standing },
            Host = new(new($"{name}"), new(null, Unschedulable: true), null),
        };

    private List<MemberStep> Steps() => new DrainPlan(
        FailoverPlanTests.ClusterOf([]) with
        {
            Leader = _leader, Nodes = [.. _members.Values.Select(one => one.View)], Volumes = [_volume],
            Jobs = _jobs,
        },
        [.. _members.Values], _staying, _snapshots, DateTimeOffset.UnixEpoch).Steps();

    private string Going() => string.Concat(from step in Steps() where step.MayGo select step.Member.Name);

    private string Plan(char name) => Steps().Single(step => step.Member.View.Id == name) switch
    {
        { MayGo: true } => Goes,
        { Action: MemberAction.None } step => step.Obstacle ?? "",
        var step => $"{step.Action}",
    };
}
