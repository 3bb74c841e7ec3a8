using System.Buffers;
using System.Text;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Nothing enters the log that a member could not follow, and no program skips a command.</summary>
public sealed class CommandLevelTests
{
    private static readonly byte[] s_future =
        Encoding.UTF8.GetBytes($$"""{"command":"fly","level":{{ClusterRules.Level + 1}}}""");

    private readonly ClusterWorld _world = ClusterWorld.WithVolume();

    [Fact]
    public void TheManualHasTheLevelOfThisRelease()
    {
        string release = Version.Parse(ProgramVersion.Text.Split('+')[0]).ToString(2);
        string page = File.ReadAllText(Repository.Full("docs/reference/compatibility.md"));
        Assert.Contains($"{release} has level {ClusterRules.Level}", page);
    }

    [Fact]
    public void ANewCommandIsRefusedUntilTheLevelHasRisen()
    {
        var begin = new BeginStandby(
            new()
            {
                Id = "", Members = [], Access = "", SourceCluster = "", Policy = new(),
                StoredTrouble = new("why", null),
            },
            []);
        CommandAnswer? AnswerAt(int level) =>
            LevelGate.RefusalOf(_world.State, CommandLevels.At(level, begin));

        Assert.Equal(Reasons.OldProgram, AnswerAt(ClusterRules.PreviousLevel)!.Reason);
        Assert.Null(AnswerAt(ClusterRules.Level));
    }

    [Theory]
    [InlineData(ClusterRules.PreviousLevel, 2)]
    [InlineData(ClusterRules.Level, 1)]
    public void AJobHasTheSameKindAndEndInBothForms(int level, int commands)
    {
        JobStep step = JobStep.NewReplica(_world.V, _world.V.Replicas[1]);
        var job = JobRecord.Of(JobKind.Rebuild, _world.V, "automatic rebuild of replica 2", step);
        _world.Done(CommandLevels.At(level, new BeginJob(job with { Steps = [step, step] })));
        for (int ended = 0; ended < commands; ended++)
        {
            Assert.True(_world.State.Jobs[0].IsRunning);
            _world.Done(CommandLevels.At(level, new EndJobStep(1, ended, "cancelled", 1) { Cancels = true }));
        }

        job = _world.State.Jobs[0];
        Assert.Equal(
            (JobKind.Rebuild, 2u, true, false), (job.Kind, job.Replica, job.IsCancelled, job.IsRunning));
        Assert.Equal(level == ClusterRules.Level, job is { StoredKind: not null, WasCancelled: true });
    }

    [Theory]
    [InlineData(ClusterRules.PreviousLevel, 4u)]
    [InlineData(ClusterRules.Level, 1004u)]
    public void ARecoverySkipsTheNumbersThatLostCommandsMayHaveGivenOut(int level, uint next)
    {
        _world.Done(new AdmitNode("t", ClusterWorld.Hash("secret"), 1, ClusterWorld.Candidate("d")));
        _world.Done(CommandLevels.At(level, new SkipRevisions(1000)));
        var add = new AddReplica("v", _world.V.Version, new(4, ClusterWorld.Id(9)));
        Assert.Equal(next, _world.Done(add).Number);
        Assert.Equal(
            [false, next != 4, false, true], new[] { 3u, 4u, next, next + 1 }.Select(_world.V.HasForgotten));
    }

    // A stored command of release 0.5 has passed the leader's comparison, and is replayed as it was.
    [Theory]
    [InlineData(ClusterRules.PreviousLevel, false)]
    [InlineData(ClusterRules.Level, true)]
    public void ACommandForAnEarlierVolumeOfThatNameIsRefused(int level, bool isRefused)
    {
        ClusterCommand attach = new AttachVolume("v", 1, 1, 0, 0).For(ClusterWorld.Id(77));
        Assert.Equal(isRefused, _world.Try(CommandLevels.At(level, attach)).Status == CommandStatus.NotFound);
    }

    [Fact]
    public void EveryCommandThatHasOnlyAVolumesNameIsCompared() => Assert.Empty(
        from kind in typeof(ClusterCommand).Assembly.GetTypes()
        where kind.IsSubclassOf(typeof(ClusterCommand)) && !kind.IsAssignableTo(typeof(INamesVolume))
        where kind.GetProperty("Volume") is not null && kind.GetProperty("Version") is null
        select kind.Name);

    [Theory]
    [InlineData(ClusterRules.Level, false, true)]
    [InlineData(ClusterRules.Level, true, false)]
    [InlineData(ClusterRules.PreviousLevel, false, false)]
    public void TheLevelRisesOnlyWhileAllMembersRunThisRelease(int level, bool isStopped, bool rises)
    {
        var controller = new ClusterController(1, new ControlOptions());
        ControlPlan plan = ControlPlan.Empty;
        for (long nowMs = 0; nowMs < 5000; nowMs += ControlOptions.PeriodMs)
        {
            foreach (uint node in (uint[])[1, 2, 3])
            {
                var beat = new Heartbeat
                {
                    Node = node, Nonce = node, HasDevices = true, IsPausing = node == 3 && isStopped,
                    Level = node == 3 ? level : ClusterRules.Level, Heard = [], Volumes = [],
                };
                controller.Hear(beat, nowMs);
            }

            plan = controller.Decide(new ControlMoment(_world.State, [1, 2, 3], Leads: true, nowMs, nowMs));
        }

        Assert.Equal(rises ? new RaiseLevel() : LevelGate.RaiseToPrevious, plan.Raise);
    }

    [Theory]
    [InlineData("")]
    [InlineData("[9]")]
    [InlineData("""{"level":"9"}""")]
    [InlineData("""{"level":1e99}""")]
    public void RubbishNamesNoLevel(string command) =>
        Assert.Equal(0, CommandLevels.NamedBy(Encoding.UTF8.GetBytes(command)));

    [Fact]
    public void AVoterStopsAtACommandOfALaterProgram()
    {
        int reached = 0;
        var log = new ClusterLog(new NewestState(ClusterState.Empty, level => reached = level));
        log.Publish();
        _ = Assert.Throws<InvalidDataException>(() => log.Apply(1, new ReadOnlySequence<byte>(s_future)));
        Assert.Equal(ClusterRules.Level + 1, reached);
    }

    [Fact]
    [Trait("Kind", "Integration")]
    public async Task ARunningNodeBeforeThePreviousReleaseIsRefusedWithTheWayToUpgrade()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(3, isOld: true);
        TestNode leader = await cluster.LeaderAsync();
        Assert.Equal(CommandStatus.Refused, (await leader.Metadata.ProposeHereAsync(s_future)).Status);
        TestNode[] others = [.. cluster.Nodes.Where(node => node != leader)];
        (TestNode old, TestNode upgraded) = (others[0], others[1]);
        Array.ForEach([leader, upgraded], node => node.OnReply = reply => reply with { Level = 17 });
        string way = "Upgrade all nodes to 0.5 first";

        Assert.Contains(way, (await leader.Metadata.ExecuteAsync(new ChangeCluster(2))).Problem);
        await upgraded.StopAsync();
        Assert.Contains(
            way, (await Assert.ThrowsAsync<CommandException>(() => upgraded.StartAsync())).Message);
        Assert.Equal(0, leader.Metadata.State.Level);

        // One that is down holds nothing back.
        await old.StopAsync();
        Array.ForEach([leader, upgraded], node => node.OnReply = reply => reply);
        await upgraded.StartAsync();
        _ = await leader.DoneAsync(new ChangeCluster(2));
        Assert.Equal(ClusterRules.PreviousLevel, leader.Metadata.State.Level);
    }
}
