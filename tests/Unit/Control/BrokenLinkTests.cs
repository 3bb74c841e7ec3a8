using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>
/// Five controllers exchange heartbeats. Nodes a to c vote, and a leads even after it has resigned.
/// </summary>
public sealed class BrokenLinkTests
{
    private readonly ClusterWorld _cluster = ClusterWorld.Of(5);
    private readonly Dictionary<uint, ClusterController> _nodes = Enumerable.Range(1, 5)
        .ToDictionary(id => (uint)id, id => new ClusterController((uint)id, new ControlOptions()));

    private readonly HashSet<NodeLink> _broken = [];
    private readonly HashSet<uint> _dead = [];
    private readonly List<ControlNote> _notes = [];
    private readonly List<ControlAction> _actions = [];
    private readonly List<long> _resignedMs = [];
    private Func<Heartbeat, Heartbeat> _change = same => same;
    private uint[] _voters = [1, 2, 3];
    private long _nowMs;

    public BrokenLinkTests() => Pass(6000);

    [Fact]
    public void ADeafLeaderWaitsOnlyAWhileForVotersThatHaveAnnouncedARestart()
    {
        _change = beat => beat with { IsPausing = beat.Node != 1 };
        Pass(ControlOptions.PeriodMs);
        _change = same => same;
        _broken.UnionWith(_nodes.Keys.Where(id => id != 1).Select(id => NodeLink.Of(1, id)));
        Pass(12_000);
        Assert.Empty(_resignedMs);
        Pass(8000);
        _ = Assert.Single(_resignedMs);
    }

    [Theory]
    [InlineData(4, "d")]
    [InlineData(3, "c")]
    public void ALeaderWithABrokenLinkNamesItAndResigns(uint other, string name)
    {
        _ = _broken.Add(new(1, other));
        Pass(6000);
        Assert.All(_voters, voter => Assert.Equal([new(1, other)], _nodes[voter].BrokenLinks));
        Assert.Empty(_notes);

        Pass(3000);
        _ = Assert.Single(_resignedMs);
        Assert.Equal(
            ["link-broken", "metadata-resigned"], _notes.Select(note => note.Kind.Name),
            StringComparer.Ordinal);
        Assert.All(_notes, note => Assert.Contains($"the link between nodes a and {name} is", note.Text));

        _broken.Clear();
        Pass(1800);
        Assert.Equal(EventKinds.LinkRestored, _notes[^1].Kind);
        Assert.All(_nodes.Values, node => Assert.Empty(node.BrokenLinks));
    }

    [Fact]
    public void ALinkOfOtherNodesIsNamedOnceAndMovesNoLead()
    {
        _ = _broken.Add(new(2, 3));
        Pass(60_000);
        Assert.Contains("nodes b and c", Assert.Single(_notes).Text);
        Assert.Empty(_resignedMs);
    }

    [Fact]
    public void NeitherADeathNorAShortBreakIsABrokenLink()
    {
        _ = _broken.Add(new(1, 4));
        Pass(1200);
        _ = _dead.Add(4);
        for (int round = 0; round < 10; round++)
        {
            _ = _broken.Add(new(1, 5));
            Pass(6000);
            _ = _broken.Remove(new(1, 5));
            Pass(1200);
        }

        Assert.Equal(EventKinds.NodeSilent, Assert.Single(_notes).Kind);
        Assert.Empty(_nodes[1].BrokenLinks);
    }

    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5)]
    public void AShortAbsenceBreaksNoLink(int beats)
    {
        foreach (uint node in _nodes.Keys)
        {
            _ = _dead.Add(node);
            Pass(beats * ControlOptions.PeriodMs);
            _dead.Clear();
            PassWithoutBrokenLinks();
        }
    }

    [Fact]
    public void ANodeThatReturnsAsAnotherDiesBreaksNoLink()
    {
        _ = _dead.Add(2);
        Pass(4 * ControlOptions.PeriodMs);
        _dead.SymmetricExceptWith([1, 2]);
        _nodes[2] = new ClusterController(2, new ControlOptions());
        PassWithoutBrokenLinks();
    }

    [Fact]
    public void LostHeartbeatsHideNoOtherLink()
    {
        _ = _broken.Add(new(2, 4));
        for (int round = 0; round < 10; round++)
        {
            _ = _broken.Add(new(1, 4));
            Pass(2 * ControlOptions.PeriodMs);
            _ = _broken.Remove(new(1, 4));
            Pass(ControlOptions.PeriodMs);
        }

        Assert.Contains("nodes b and d", Assert.Single(_notes).Text);
    }

    [Fact]
    public void ALinkIsStillBrokenAtTheFirstHeartbeatsAfterARestart()
    {
        _ = _broken.Add(new(2, 3));
        Pass(6000);
        _ = _dead.Add(2);
        Pass(12_000);
        Assert.Empty(_nodes[1].BrokenLinks);

        _dead.Clear();
        _nodes[2] = new ClusterController(2, new ControlOptions());
        Pass(2 * ControlOptions.PeriodMs);
        Assert.Equal([new(2, 3)], _nodes[1].BrokenLinks);
    }

    [Fact]
    public void TheLeadStaysIfNoVoterReachesMore()
    {
        _broken.UnionWith([new(1, 4), new(2, 4), new(3, 5)]);
        Pass(60_000);
        Assert.Equal(3, _notes.Count(note => note.Kind == EventKinds.LinkBroken));
        Assert.Empty(_resignedMs);
    }

    [Fact]
    public void AVoterWithoutALogIsNoSuccessor()
    {
        _change = beat => beat with { LogFault = beat.Node == 3 ? LogFault.Missing("log") : null };
        _broken.UnionWith([new(1, 4), new(2, 4)]);
        Pass(60_000);
        Assert.Empty(_resignedMs);
        _change = same => same;
        Pass(1200);
        _ = Assert.Single(_resignedMs);
    }

    [Fact]
    public void ALeaderThatIsElectedAgainResignsEverMoreRarely()
    {
        _ = _broken.Add(new(1, 4));
        Pass(200_000);
        Assert.Equal(
            [10, 20, 40, 80], _resignedMs.Zip(_resignedMs.Skip(1), (one, next) => (next - one) / 1000));
    }

    [Fact]
    public void ANewVoterGetsAMinuteToHearAllNodes()
    {
        _voters = [1, 2, 4];
        _ = _broken.Add(new(4, 5));
        Pass(58_000);
        Assert.Empty(_nodes[1].BrokenLinks);
        Pass(6000);
        Assert.Equal([new(4, 5)], _nodes[1].BrokenLinks);
    }

    [Fact]
    public void AFailoverPassesOverANodeThatIsCutOffFromAReplica()
    {
        Attach("v", 5, nbd: "", 2, 3, 5);
        _ = _broken.Add(new(2, 3));
        Pass(6000);
        Assert.Equal(1u, ForecastWithout(5).TakeOvers["v"].Node);
        Assert.Equal(1u, FailOver(5));
    }

    [Theory]
    [InlineData("127.0.0.1:10809", "127.0.0.1:10809", 2)]
    [InlineData("a.example:10809", "e.example:10809", 2)]
    [InlineData("0.0.0.0:10809", "e.example:10809", 2)]
    [InlineData("127.0.0.1:10809", "[::]:10809", 2)]
    [InlineData("/run/db.nbd", "/run/db.nbd", 2)]
    [InlineData("127.0.0.1:10809", "e.example:10809", 1)]
    [InlineData("0.0.0.0:10810", "0.0.0.0:10809", 1)]
    [InlineData("", "", 1)]
    public void AFailoverPassesOverATakenAddress(string taken, string wanted, uint host)
    {
        Attach("other", 1, taken, 1);
        Attach("v", 5, wanted, 1);
        Assert.Equal(host, ForecastWithout(5).TakeOvers["v"].Node);
        Assert.Equal(host, FailOver(5));
    }

    [Fact]
    public void AVolumeWhosePortIsTakenEverywhereSaysSo()
    {
        foreach (uint node in _nodes.Keys)
        {
            Attach($"v{node}", node, "0.0.0.0:10809", 1);
        }

        _ = _dead.Add(5);
        Pass(6000);
        Assert.Empty(_actions);
        Assert.EndsWith("taken its port or socket on each", _notes[^1].Text, StringComparison.Ordinal);
    }

    [Fact]
    public void AHostThatCannotServeItsFailoverLosesItButOnlyThreeAreTried()
    {
        Attach("v", 5, nbd: "", 1, 2, 3);
        _change = beat => beat with
        {
            Volumes = _cluster.V.Attachment!.Node == beat.Node
                ? [new("v", false, []) { IsStuck = true }] : [],
        };
        Assert.Equal(1u, FailOver(5));
        Pass(12_000);
        Assert.Single(_actions);
        Pass(300_000);
        Assert.Equal([1u, 2u, 3u], _actions.Cast<TakeOverAction>().Select(action => action.Command.Node));
        Assert.Equal("node b was unable to serve it", _cluster.V.Attachment!.Reason);
        Assert.Contains("no further node is tried", _notes[^1].Text);
        Assert.InRange(_notes.Count(note => note.Kind == EventKinds.FailoverWaits), 1, 4);
    }

    private void Attach(string name, uint host, string nbd, params uint[] replicas)
    {
        _cluster.Done(ClusterWorld.Volume(name, replicas) with { Failover = FailoverPolicy.Auto });
        _cluster.Done(new ChangeVolume(name, _cluster.Version(name)) { Standing = VolumeStanding.Ready });
        _cluster.Done(new AttachVolume(name, host, host, 0, 0) { Nbd = nbd });
    }

    private uint FailOver(uint host)
    {
        _ = _dead.Add(host);
        Pass(3000);
        return Assert.IsType<TakeOverAction>(Assert.Single(_actions)).Command.Node;
    }

    private FailoverForecast ForecastWithout(uint lost) => FailoverForecast.Of(
        new ControlMoment(_cluster.State, _voters, Leads: true, _nowMs, _nowMs)
        {
            Leader = 1, BrokenLinks = _nodes[1].BrokenLinks,
        },
        _nodes[1].LiveAt(_nowMs), new ControlOptions(), lost, nextLeader: 1);

    private void Pass(long ms)
    {
        for (long endMs = _nowMs + ms; _nowMs < endMs;)
        {
            _nowMs += ControlOptions.PeriodMs;
            foreach ((uint id, ClusterController node) in _nodes.Where(one => !_dead.Contains(one.Key)))
            {
                Heartbeat beat = _change(new Heartbeat
                {
                    Node = id, Nonce = id, HasDevices = true, IsPausing = false, Level = ClusterRules.Level,
                    Heard = node.HeardAt(_nowMs), Volumes = [],
                });
                foreach (uint to in _voters.Union([id]).Where(to => !_broken.Contains(NodeLink.Of(id, to))))
                {
                    _nodes[to].Hear(beat, _nowMs);
                }

                CarryOut(node.Decide(new ControlMoment(_cluster.State, _voters, id == 1, _nowMs, _nowMs)));
            }
        }
    }

    private void PassWithoutBrokenLinks()
    {
        for (int beat = 0; beat < 10; beat++)
        {
            Pass(ControlOptions.PeriodMs);
            Assert.All(_nodes.Values, node => Assert.Empty(node.BrokenLinks));
        }
    }

    private void CarryOut(ControlPlan plan)
    {
        _notes.AddRange(plan.Notes);
        _actions.AddRange(plan.Actions);
        _resignedMs.AddRange(plan.Resigns ? [_nowMs] : []);
        foreach (TakeOverAction action in plan.Actions.Cast<TakeOverAction>())
        {
            _cluster.Done(action.Command);
            _nodes[1].End(action, problem: null, _nowMs);
        }
    }
}
