using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Tests.Unit.Csi;
using Xunit;

namespace Ublk.Tests.Unit.Explain;

/// <summary>Of the nodes a to d, the first three vote, and a leads.</summary>
public sealed class AbsenceTests
{
    private readonly Dictionary<char, NodeView> _nodes = "abcd".ToDictionary(
        name => name, name => FailoverPlanTests.NodeOf($"{name}", isReachable: true) with
        {
            Id = name, IsVoter = name != 'd', IsLeader = name == 'a',
        });

    [Fact]
    public void TheLeadStaysOrGoesToTheVoterWithTheFewestBrokenLinks()
    {
        Assert.Equal("a", LeaderWithout("b"));
        Break('b', 'd');
        Assert.Equal("c", LeaderWithout("a"));
        Break('b', 'c');
        Assert.Null(LeaderWithout("a"));
        Assert.Equal("a", LeaderWithout("b"));
    }

    [Fact]
    public void AVoterThatIsDownOrHasNoLogDoesNotCount()
    {
        NodeView well = _nodes['b'];
        foreach (NodeView failed in (NodeView[])
            [well with { IsReachable = false }, well with { LogProblem = "x" }])
        {
            _nodes['b'] = failed;
            Assert.Null(LeaderWithout("c"));
            Assert.Equal([failed], Absence.Sudden([.. _nodes.Values], "c").OfMetadata()!.Away);
            Assert.Null(Absence.Sudden([.. _nodes.Values], "d").OfMetadata());
        }
    }

    [Fact]
    public void OnlyAPlannedAbsenceExpectsANodeInMaintenanceToGo()
    {
        _nodes['b'] = _nodes['b'] with { MaintenanceSince = DateTimeOffset.UnixEpoch };
        VolumeQuorum volume = VolumeOn("abc", quorum: 2, DegradePolicy.Never);
        Assert.Null(Absence.Sudden([.. _nodes.Values], "c").Of(volume));
        QuorumLoss loss = Absence.Planned([.. _nodes.Values], "c").Of(volume)!;
        Assert.Equal("b", Assert.Single(loss.Away).Node);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AnExclusionNeedsTheMetadata(bool returns)
    {
        VolumeQuorum pair = VolumeOn("ab", quorum: 2, DegradePolicy.Auto);
        Absence WithoutB() => new([.. _nodes.Values], "b", _ => false, returns);
        Assert.Equal(AbsenceEffect.Exclusion, WithoutB().EffectOn(pair));
        Assert.Null(WithoutB().Of(pair));

        Assert.True(_nodes.Remove('c'));
        Assert.Equal(AbsenceEffect.Standstill, WithoutB().EffectOn(pair));
        Assert.True(WithoutB().Of(pair)!.IsUnavoidable);
    }

    [Fact]
    public void ANodeThatNeverReturnsMustLeaveEnoughForTheNextAttach()
    {
        VolumeQuorum volume = VolumeOn("abc", quorum: 1, DegradePolicy.Never);
        Assert.Null(new Absence([.. _nodes.Values], "b", _ => false, returns: true).Of(volume));
        Assert.NotNull(new Absence([.. _nodes.Values], "b", _ => false, returns: false).Of(volume));
    }

    private string? LeaderWithout(string node) => Absence.Sudden([.. _nodes.Values], node).Leader?.Name;

    private void Break(char one, char other)
    {
        _nodes[one] = _nodes[one] with { Unreached = [.. _nodes[one].Unreached ?? [], $"{other}"] };
        _nodes[other] = _nodes[other] with { Unreached = [.. _nodes[other].Unreached ?? [], $"{one}"] };
    }

    private VolumeQuorum VolumeOn(string nodes, int quorum, DegradePolicy degrade) => VolumeQuorum.Of(
        Admin.Samples.Volume() with
        {
            Attachment = new() { Node = "a", Epoch = 1, Stage = null }, WriteQuorum = quorum,
            Degrade = degrade, IsLatched = null,
            Replicas = [.. nodes.Select(node => new ReplicaView
            {
                Id = node, Node = $"{node}", Decides = true, Stage = ReplicaStage.InSync, MissingRegions = 0,
            })],
        },
        FailoverPlanTests.ClusterOf([]) with { Leader = "a", Nodes = [.. _nodes.Values] });
}
