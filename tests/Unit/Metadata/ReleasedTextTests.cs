using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Admin;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>The sentences that released programs have stored or sent keep their meaning.</summary>
public sealed class ReleasedTextTests
{
    [Theory]
    [InlineData("new replica of volume db", "replica-change", null)]
    [InlineData("removal of replica 2 of volume db", "replica-change", 2u)]
    [InlineData("replacement of replica 12 of volume node", "replica-replacement", 12u)]
    [InlineData("scrub of volume db", "scrub", null)]
    [InlineData("rollback of node to node@noon, after job 3", "rollback", null)]
    [InlineData("clone of copy from db@noon", "clone", null)]
    [InlineData("drain of node beta", "node-drain", null)]
    [InlineData("drain of disk fast of node beta", "disk-drain", null)]
    [InlineData("maintenance of node beta", "maintenance", null)]
    [InlineData("replacement of node beta", "node-replacement", null)]
    [InlineData("balance of the nodes", "balance", null)]
    [InlineData("catch-up of volume db", "catch-up", null)]
    [InlineData("unfinished change of volume db", "unfinished-change", null)]
    [InlineData("rebuild of replica 3 of volume db", "rebuild", 3u)]
    [InlineData("automatic rebuild of replica 3 of volume db", "rebuild", 3u)]
    [InlineData("automatic scrub of volume db", "scheduled-scrub", null)]
    [InlineData("automatic addition of a replica of volume db", "policy", null)]
    public void AStoredJobIsDescribedByItsTitle(string title, string kind, uint? replica)
    {
        var job = new JobRecord("db", title, []);
        Assert.Equal((kind, replica), (ValueWords.Of(job.Kind), job.Replica));
        Assert.Equal(JobKind.Clone, (job with { StoredKind = JobKind.Clone }).Kind);
    }

    [Fact]
    public void TheKindThatADaemonNamesCountsMoreThanTheTitle()
    {
        JobView job = Samples.Job() with { Title = "drain of node beta" };
        Assert.Equal(JobKind.Scrub, (job with { Kind = "scrub" }).KnownKind());
        Assert.Null((job with { Kind = "of-a-newer-release" }).KnownKind());
    }

    [Fact]
    public void ARoundKeepsItsLackOfSpaceWhateverItsWords()
    {
        static string? ReasonOf(Exception failure) =>
            ReleasedTexts.TroubleOf(ScheduleRules.Fitted(ReleasedTexts.TextOf(StandbyTrouble.Of(failure))))
                .Reason;
        var late = new CommandException(ExitCode.Failure, new string('x', 5000) + " no space")
        {
            Reason = Reasons.NoSpace,
        };
        Assert.Equal(Reasons.NoSpace, ReasonOf(late));
        Assert.Equal(Reasons.NoSpace, ReasonOf(new IOException("Disk quota exceeded", Errno.EDQUOT)));
        Assert.Equal(Reasons.NoSpace, ReleasedTexts.TroubleOf("No space left on device").Reason);
        Assert.Null(ReasonOf(new CommandException(ExitCode.TimedOut, "the source does not answer")));
    }

    [Theory]
    [InlineData("it broke", null, "it broke")]
    [InlineData("it did not switch: db is in use", "db is in use", null)]
    [InlineData("it did not switch: db is in use. An earlier round failed: why", "db is in use", "why")]
    public void AStandbyStoresTwoProblemsInOneText(string stored, string? whyNoSwitch, string? failure)
    {
        var trouble = new StandbyTrouble(failure, Reason: null) { WhyNoSwitch = whyNoSwitch };
        Assert.Equal((trouble, stored), (ReleasedTexts.TroubleOf(stored), ReleasedTexts.TextOf(trouble)));
    }
}
