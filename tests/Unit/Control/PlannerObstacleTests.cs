using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node;
using Ublk.Node.Operations;
using Ublk.Node.Upkeep;
using Ublk.Replication.Primary;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>
/// The planner finds a way around an obstacle, or names it. Nodes a to c vote, and a leads. Volume v is on
/// nodes c to e, of which e is lost.
/// </summary>
public sealed class PlannerObstacleTests
{
    private const string Rebuild = "beginning the automatic rebuild of replica 3 of volume v";

    private readonly ClusterWorld _world = ClusterWorld.Of(5);
    private readonly Planner _planner = new(new ControlOptions(), ClusterServices.PlanStep);
    private readonly List<NodeLink> _broken = [];
    private Func<VolumeRecord, VolumeRecord> _change = same => same;
    private AttachmentReport? _writer;
    private long _nowMs;

    public PlannerObstacleTests()
    {
        _world.Done(ClusterWorld.Volume("v", 3, 4, 5));
        _world.Done(new ChangeVolume("v", _world.Version("v")) { Standing = VolumeStanding.Ready });
    }

    [Fact]
    public void AVolumeOnCordonedNodesIsRebuilt()
    {
        Cordon(3, 4);
        Assert.Equal(Rebuild, Assert.Single(Decide().Actions).Act.Text);
    }

    [Fact]
    public void AVolumeWhoseRollbackWasCancelledIsRebuilt()
    {
        var restore = new RestoreRecord("1", default, "v@s") { Problem = RestoreRecord.Cancelled };
        _change = volume => volume with { Restore = restore };
        Assert.Equal(Rebuild, Assert.Single(Decide().Actions).Act.Text);
    }

    [Fact]
    public void ARebuildThatCanGetNoWriterSaysWhy()
    {
        Cordon(1, 2, 3, 4);
        Assert.EndsWith("no active node answers that could attach the volume", WhyItWaits());
        _broken.Add(new(1, 4));
        Assert.EndsWith("the link between nodes a and d is broken", WhyItWaits());
        _change = volume => volume with { IsPaused = true };
        Assert.EndsWith("the volume is paused", WhyItWaits());
        _change = volume => volume with { Filling = "an image" };
        Assert.EndsWith("the volume is not filled yet", WhyItWaits());
    }

    [Fact]
    public void AJobThatABrokenLinkHoldsUpDoesNotAdviseALoss()
    {
        _broken.Add(new(1, 4));
        Begin(JobStep.NewReplica(_world.V, _world.V.Replicas[2]));
        string step = Assert.Single(Decide().Progress).Step;
        Assert.Contains("the link between nodes a and d is broken", step);
        Assert.DoesNotContain("accept-loss", step);
    }

    [Fact]
    public void AfterAFailedAttachAVoterIsTriedAndAfterThreeTheJobEnds()
    {
        Begin(new JobStep(JobStepKind.Scrub, _world.V.Id));
        Cordon(3);
        foreach ((uint id, string name) in ((uint, string)[])[(4, "d"), (1, "a"), (2, "b")])
        {
            PlannedAction attach = JobActionOf(Decide());
            Assert.Equal($"attaching it to node {name} for this work", attach.Act.Text);
            Planner.Complete(attach, new HostFailure(id, new(ExitCode.Failure, "it has failed")), _nowMs);
        }

        Assert.Equal(ActionKind.EndJobStep, JobActionOf(Decide()).Act.Key.Kind);
    }

    [Fact]
    public void ATemporaryWriterThatIsCutOffIsGivenUp()
    {
        _world.Done(new AttachVolume("v", 4, 40, 0, 0));
        _writer = new AttachmentReport
        {
            Volume = "v", Epoch = 1, Stage = PrimaryStage.Claiming, Configuration = 0, IsSettled = false,
            SizeBytes = 0, Places = [],
        };
        Begin(new JobStep(JobStepKind.Scrub, _world.V.Id));
        Assert.Empty(Decide().Actions);
        _nowMs += Goal.ShortLimitMs;
        PlannedAction leave = JobActionOf(Decide());
        Assert.Equal("leaving node d, which does not reach enough replicas", leave.Act.Text);
        Assert.Equal([4u], leave.Memory.FailedHosts);
    }

    [Fact]
    public void AMaintenanceEndsOnlyWhenItsNodeCanBeStopped()
    {
        _world.Done(new BeginMaintenance(1, 0, []));
        JobStep last = new(JobStepKind.StepAside, _world.V.Id) { Leaving = new(1, "", Node: 1, Place: 0) };
        _world.Done(new BeginJob(new("a", "maintenance of node a", [last]) { ChecksStop = true }));
        _broken.Add(new(2, 3));
        Assert.Equal(
            "waiting, because without node a, the metadata would lose its majority: the link between nodes " +
            "b and c is broken", Assert.Single(Decide().Progress).Step);
        _broken.Clear();
        Assert.Equal(ActionKind.EndJobStep, JobActionOf(Decide()).Act.Key.Kind);
    }

    private static PlannedAction JobActionOf(Plan plan) =>
        Assert.Single(plan.Actions, one => one.Job is not null);

    private void Begin(JobStep step) => _world.Done(new BeginJob(new("v", "work", [step])));

    private void Cordon(params uint[] nodes) => Array.ForEach(nodes, node => _world.Done(
        new ChangeNode(node, _world.State.Node(node)!.Version) { Standing = NodeStanding.Cordoned }));

    private string WhyItWaits()
    {
        Assert.Empty(Decide().Actions);
        _nowMs += Goal.GoneMs;
        ControlNote note = Assert.Single(Decide().Notes);
        Assert.Equal(EventKinds.RebuildWaits, note.Kind);
        return note.Text;
    }

    private Plan Decide()
    {
        ClusterState state = _world.State with { Volumes = [_change(_world.V)] };
        var reports = new NodeReports(
            state.Nodes.Where(node => node.Id != 5 && !_broken.Contains(new(1, node.Id)))
                .ToDictionary(node => node.Id, node => ReportOf(node.Id)),
            new Dictionary<uint, string>());
        string[] voters = [.. state.Nodes.Take(3).Select(node => node.Address)];

        // While a job is tested, no rebuild competes with it.
        uint[] lost = state.Jobs.Count == 0 ? [5] : [];
        _planner.Collect(new UpkeepFacts(state, Leads: true, state.Jobs, lost, [], _nowMs, 0), state.Jobs);
        Plan plan = _planner.Decide(new(new(state, voters, voters[0], "a", default), reports), _nowMs, 0);
        Assert.Empty(plan.Defects);
        return plan;
    }

    private NodeReport ReportOf(uint node) => new()
    {
        Node = node, Version = "", Level = ClusterRules.Level, FreeBytes = 1L << 40, TotalBytes = 1L << 40,
        CertificateExpiresAt = default, Orphans = [], BrokenLinks = _broken,
        Attachments = _writer is not null && _world.V.Attachment?.Node == node ? [_writer] : [],
        Replicas =
        [
            .. _world.V.Replicas.Where(replica => replica.Node == node).Select(replica =>
                new ReplicaStatus { Name = new(_world.V.Id, replica.Id), Image = "", IsOpen = true }),
        ],
    };
}
