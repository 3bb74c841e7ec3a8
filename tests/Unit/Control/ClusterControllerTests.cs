using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>What the controller decides, case by case. Node 1 decides, and volume v is attached to node 3.
/// </summary>
public sealed class ClusterControllerTests
{
    private const long Begin = 100_000;
    private static readonly uint[] s_voters = [1, 2, 3];

    private readonly ClusterWorld _cluster = ClusterWorld.WithVolume(5);
    private readonly ControlOptions _options = new();
    private readonly ClusterController _controller;
    private readonly Dictionary<uint, HashSet<string>> _paths = [];
    private long _nowMs = Begin;

    public ClusterControllerTests()
    {
        _controller = new ClusterController(1, _options);
        _cluster.Done(new ChangeVolume("v", _cluster.Version("v")) { Failover = FailoverPolicy.Auto });
        _cluster.Done(new AttachVolume("v", 3, 30, 0, 0) { IsDevice = true, Nbd = "c.example:10809" });
    }

    private AttachmentRecord Attachment => _cluster.State.Volume("v")!.Attachment!;

    [Fact]
    public void ASilentHostLosesItsVolumeAndNoOther()
    {
        Assert.Empty(Pass(5000, 1, 2, 3).Actions);
        ControlPlan plan = Pass(2000, 1, 2);
        var taken = Assert.IsType<TakeOverAction>(Assert.Single(plan.Actions));
        Assert.Equal("node c, which has volume v, is silent; node a takes over", taken.Reason);
        Assert.Contains(plan.Notes, note => note is { Kind.Name: "node-silent", Subject: "c" });
        Assert.Contains(plan.Notes, note => note is { Kind.Name: "failover", Subject: "v" });
        _cluster.Done(taken.Command);
        _controller.End(taken, null, _nowMs);
        Assert.Equal((1u, true), (Attachment.Node, Attachment.IsDevice));
        Assert.Equal("a.example:10809", Attachment.Nbd);
        Assert.Equal("node c was silent", Attachment.Reason);
        Assert.Empty(Pass(5000, 1, 2).Actions);
        Assert.Contains(Pass(1000, 1, 2, 3).Notes, note => note.Kind == EventKinds.NodeHeard);
    }

    [Fact]
    public void AFailoverLastsFromTheLastHeartbeatUntilClientsAreServed()
    {
        _ = Pass(5000, 1, 2, 3);
        long heardMs = _nowMs - 100;
        var taken = (TakeOverAction)Assert.Single(Pass(2000, 1, 2).Actions);
        _cluster.Done(taken.Command);
        VolumeRecord volume = _cluster.State.Volume("v")!;
        var times = new FailoverTimes();
        times.Begin(volume.Id, taken.HeardMs);
        times.Begin(volume.Id, _nowMs); // The new host is lost too.
        var served = new AttachmentReport
        {
            Volume = "v", Epoch = 17, Stage = PrimaryStage.Serving, Configuration = 1, IsSettled = true,
            SizeBytes = 1, Places = [], Device = "/dev/ublkb0", Nbd = "nbd://a.example/v",
        };
        times.See(volume, null, heardMs + 2100);
        times.See(volume, served with { Stage = PrimaryStage.Claiming }, heardMs + 2200);
        times.See(volume, served with { Device = null }, heardMs + 2300);
        times.See(volume, served with { Nbd = null }, heardMs + 2400);
        Assert.Equal([volume], times.OpenIn(_cluster.State));
        times.See(volume, served, heardMs + 2500);
        times.See(volume, served, heardMs + 2600);
        Assert.Equal((1, 2.5, false), (times.Durations.Count(), times.Durations.SumSeconds, times.IsAnyOpen));

        // One that ends in a detach is forgotten.
        times.Begin(volume.Id, _nowMs);
        _cluster.Done(new DetachVolume("v", Attachment.Epoch));
        Assert.Empty(times.OpenIn(_cluster.State));
        Assert.Equal((1, false), (times.Durations.Count(), times.IsAnyOpen));
    }

    [Fact]
    public void ALeaderThatDiesBeforeItsFirstHeartbeatIsNotTakenForBooting()
    {
        _ = _controller.Decide(new ControlMoment(_cluster.State, [3], false, _nowMs, _nowMs) { Leader = 3 });
        Assert.IsType<TakeOverAction>(Assert.Single(Pass(2000, 1, 2).Actions));
    }

    [Fact]
    public void TheControllerIsAlertAHeartbeatBeforeTheSilenceLimit()
    {
        _ = Pass(5000, 1, 2, 3);
        Assert.False(_controller.IsAlert(_nowMs));
        Assert.Empty(Pass(_options.SilenceMs - ControlOptions.PeriodMs - 200, 1, 2).Actions);
        Assert.True(_controller.IsAlert(_nowMs));
        _ = Pass(1000, 1, 2, 3);
        Assert.False(_controller.IsAlert(_nowMs));
    }

    [Fact]
    public void AFailoverIsDecidedWithinTheLeaseTime()
    {
        Pass(5000, 1, 2, 3);
        long silentMs = _nowMs;
        while (Pass(100, 1, 2).Actions.Count == 0)
        {
            Assert.InRange(_nowMs - silentMs, 0, 1700);
        }

        Assert.InRange(_nowMs - silentMs, _options.SilenceMs - ControlOptions.PeriodMs, 1700);
    }

    [Fact]
    public void AHostThatOthersHearKeepsItsVolume()
    {
        Pass(5000, 1, 2, 3);
        for (int i = 0; i < 50; i++)
        {
            _controller.Hear(BeatOf(2) with { Heard = [new HeardNode(3, 100)] }, _nowMs);
            Assert.Empty(Pass(100, 1).Actions);
        }
    }

    [Fact]
    public void AnIsolatedOrPausedLeaderDecidesNothing()
    {
        Pass(5000, 1, 2, 3);
        Assert.Empty(Pass(10_000, 1).Actions);
        Assert.Empty(Pass(1000, 1, 2).Actions);
        Pass(5000, 1, 2, 3);
        _nowMs += 30_000;
        Assert.Empty(Pass(1000, 1, 2).Actions);
        Assert.Single(Pass(1000, 1, 2).Actions);
    }

    [Fact]
    public void AFollowerTracksHeartbeatsButDecidesNothing()
    {
        Pass(5000, 1, 2, 3);
        Assert.Empty(Pass(3000, leads: false, 1, 2).Actions);
        Assert.Single(Pass(100, 1, 2).Actions);
    }

    [Fact]
    public void ASlowRestartHasAsLongAsABootButOnlyOnce()
    {
        Pass(5000, 1, 2, 3);
        _controller.Hear(BeatOf(3) with { IsPausing = true, IsRestartSlow = true }, _nowMs);
        Assert.Empty(Pass(_options.UnheardMs / 2, 1, 2).Actions);
        _controller.Hear(BeatOf(3) with { IsPausing = true, Nonce = 0 }, _nowMs);
        Assert.Empty(Pass(_options.UnheardMs / 2 - 200, 1, 2).Actions);

        Pass(5000, 1, 2, 3);
        Assert.Single(Pass(_options.SilenceMs + 200, 1, 2).Actions);
    }

    [Fact]
    public void ADaemonThatIsStoppedInOrderHasLonger()
    {
        Pass(5000, 1, 2, 3);
        _controller.Hear(BeatOf(3) with { IsPausing = true }, _nowMs);
        Assert.Empty(Pass(_options.PausingMs / 2, 1, 2).Actions);

        // Once it has started, it gets no extra time.
        _controller.Hear(BeatOf(3) with { IsPausing = true, Nonce = 0 }, _nowMs);
        Assert.Empty(Pass(_options.PausingMs / 2 - 200, 1, 2).Actions);
        Assert.Single(Pass(400, 1, 2).Actions);
    }

    [Theory]
    [InlineData(true, false, false, null)]
    [InlineData(false, true, false, "1 of its 3 replicas are reachable, and 2 are needed")]
    [InlineData(false, false, true, "no other node can take over")]
    public void AVolumeThatCannotFailOverStaysAndTheReasonIsNoted(
        bool isManual, bool lacksReplicas, bool lacksDevices, string? why)
    {
        _cluster.Done(new ChangeVolume("v", _cluster.Version("v"))
        {
            Failover = isManual ? FailoverPolicy.Manual : FailoverPolicy.Auto,
        });
        Pass(5000, 1, 2, 3, 4);
        var plan = new List<ControlNote>();
        for (int i = 0; i < 40; i++)
        {
            foreach (uint node in lacksReplicas ? new uint[] { 1, 4 } : [1, 2])
            {
                _controller.Hear(BeatOf(node) with { HasDevices = !lacksDevices }, _nowMs);
            }

            ControlPlan next = DecideAfter(100, leads: true, lacksReplicas ? [1u, 4u] : s_voters);
            Assert.Empty(next.Actions);
            plan.AddRange(next.Notes.Where(note => note.Subject == "v"));
        }

        Assert.Equal(why is null ? 0 : 1, plan.Count);
        Assert.All(plan, note => Assert.Contains(why!, note.Text));
        Assert.Equal(why is not null, _controller.Notes.Any(note => note.Kind == EventKinds.FailoverWaits));
    }

    [Fact]
    public void AReplicaThatIsInSyncGoesBeforeAllElse()
    {
        _cluster.Done(new ChangeNode(1, _cluster.State.Node(1)!.Version)
        {
            Standing = NodeStanding.Cordoned,
        });
        Pass(5000, 1, 2, 3, 4, 5);
        var taken = (TakeOverAction)Assert.Single(Pass(2000, 1, 2, 4, 5).Actions);
        Assert.Equal(2u, taken.Command.Node);
    }

    [Theory]
    [InlineData(true, 5u)]
    [InlineData(false, 2u)]
    public void AnNvmeVolumeGoesToANodeThatItsHostReaches(bool isConnected, uint next)
    {
        _cluster.Done(new AttachVolume("v", 3, 30, _cluster.State.Volume("v")!.Epoch, 0)
        {
            TakesOver = true, Nvme = new("nqn.host") { MayBegin = true },
        });
        (_paths[2], _paths[3], _paths[5]) = ([], ["v"], isConnected ? ["v"] : []);
        Pass(5000, 1, 2, 3, 4, 5);
        Assert.Equal(next, ((TakeOverAction)Assert.Single(Pass(2000, 1, 2, 4, 5).Actions)).Command.Node);
    }

    [Fact]
    public void ASilentNodeGetsNothing()
    {
        foreach (uint node in (uint[])[1, 2])
        {
            _cluster.Done(new ChangeNode(node, _cluster.State.Node(node)!.Version)
            {
                Standing = NodeStanding.Cordoned,
            });
        }

        Pass(5000, 1, 2, 3, 4, 5);
        Pass(3000, 1, 2, 3, 5);
        Assert.Equal(5u, ((TakeOverAction)Assert.Single(Pass(2000, 1, 2, 5).Actions)).Command.Node);
    }

    [Fact]
    public void AFailedActionIsRetriedAfterADelay()
    {
        Pass(5000, 1, 2, 3);
        ControlAction first = Assert.Single(Pass(2000, 1, 2).Actions);
        Assert.Empty(Pass(5000, 1, 2).Actions);
        _controller.End(first, "nobody led", _nowMs);
        Assert.Empty(Pass(_options.RetryMs - 200, 1, 2).Actions);
        Assert.Single(Pass(400, 1, 2).Actions);
    }

    [Fact]
    public void RepeatedFailoversBackOff()
    {
        FailoverHistory? history = null;
        long nowMs = 1_000_000;
        var times = new List<long>();
        while (times.Count < 30)
        {
            VolumeRecord volume = _cluster.State.Volume("v")! with { Failovers = history };
            if (FailoverRules.ProblemOf(volume, nowMs) is null)
            {
                history = FailoverRules.After(history, nowMs);
                times.Add(nowMs);
            }

            nowMs += 1000;
        }

        Assert.All(times, from => Assert.InRange(
            times.Count(at => at >= from && at < from + FailoverRules.QuietMs), 1, 9));
        Assert.Equal(15_000, times[1] - times[0]);
        Assert.Equal(1, FailoverRules.After(history, nowMs + FailoverRules.QuietMs).Count);
    }

    [Fact]
    public void TheLogItselfRefusesWhatComesTooEarlyOrIsNotAskedFor()
    {
        ulong epoch = _cluster.State.Volume("v")!.Epoch;
        var again = new AttachVolume("v", 2, 20, epoch, 0) { TakesOver = true, Reason = "so", NowMs = 5000 };
        _cluster.Done(again);
        epoch = _cluster.State.Volume("v")!.Epoch;
        _cluster.Not(CommandStatus.Refused, "15 s", again with { Node = 1, After = epoch, NowMs = 19_999 });
        _cluster.Done(again with { Node = 1, After = epoch, NowMs = 20_000 });
        _cluster.Done(new ChangeVolume("v", _cluster.Version("v")) { Failover = FailoverPolicy.Manual });
        epoch = _cluster.State.Volume("v")!.Epoch;
        _cluster.Not(
            CommandStatus.Refused, "--failover auto", again with { After = epoch, NowMs = 9_000_000 });
    }

    private void AttachToDecider() => _cluster.Done(
        new AttachVolume("v", 1, 10, _cluster.State.Volume("v")!.Epoch, 0) { TakesOver = true });

    // Time passes, and the given nodes send heartbeats.
    private ControlPlan Pass(long ms, params uint[] heard) => Pass(ms, leads: true, heard);

    private ControlPlan Pass(long ms, bool leads, params uint[] heard)
    {
        var actions = new List<ControlAction>();
        var notes = new List<ControlNote>();
        for (long endMs = _nowMs + ms; _nowMs < endMs;)
        {
            foreach (uint node in heard)
            {
                _controller.Hear(BeatOf(node), _nowMs);
            }

            ControlPlan plan = DecideAfter(Math.Min(100, ms), leads, s_voters);
            actions.AddRange(plan.Actions);
            notes.AddRange(plan.Notes);
        }

        return new ControlPlan(actions, notes);
    }

    private ControlPlan DecideAfter(long ms, bool leads, uint[] voters)
    {
        _nowMs += ms;
        return _controller.Decide(new ControlMoment(_cluster.State, voters, leads, _nowMs, _nowMs));
    }

    private Heartbeat BeatOf(uint node) => new()
    {
        Node = node, Nonce = node * 10, HasDevices = true, IsPausing = false, Heard = [],
        NvmePaths = _paths.GetValueOrDefault(node),
        Volumes = _cluster.State.Volume("v")!.Attachment?.Node == node
            ? [new HeldVolume("v", true, [0, 1, 2])] : [],
    };
}
