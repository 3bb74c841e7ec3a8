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
    [InlineData("new replica of volume db", "replica-change;db;;")]
    [InlineData("removal of replica 2 of volume db", "replica-change;db;;2")]
    [InlineData("replacement of replica 12 of volume node", "replica-replacement;node;;12")]
    [InlineData("scrub of volume db", "scrub;db;;")]
    [InlineData("rollback of node to node@noon, after job 3", "rollback;;;")]
    [InlineData("clone of copy from db@noon", "clone;;;")]
    [InlineData("drain of node beta", "node-drain;;beta;")]
    [InlineData("drain of disk fast of node beta", "disk-drain;;beta;")]
    [InlineData("maintenance of node beta", "maintenance;;beta;")]
    [InlineData("replacement of node beta", "node-replacement;;beta;")]
    [InlineData("balance of the nodes", "balance;;;")]
    [InlineData("catch-up of volume db", "catch-up;db;;")]
    [InlineData("unfinished change of volume db", "unfinished-change;db;;")]
    [InlineData("rebuild of replica 3 of volume db", "rebuild;db;;3")]
    [InlineData("automatic rebuild of replica 3 of volume db", "rebuild;db;;3")]
    [InlineData("automatic scrub of volume db", "scheduled-scrub;db;;")]
    [InlineData("automatic addition of a replica of volume db", "policy;db;;")]
    public void AStoredJobIsDescribedByItsTitle(string title, string expected)
    {
        (string? node, string? volume, uint? replica) = ReleasedTexts.SubjectsOfJob(title);
        Assert.Equal(expected, $"{ValueWords.Of(ReleasedTexts.KindOfJob(title))};{volume};{node};{replica}");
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
            ReleasedTexts.ReasonOfRound(ScheduleRules.Fitted(ReleasedTexts.ProblemOfRound(failure)));
        var late = new CommandException(ExitCode.Failure, new string('x', 5000) + " no space")
        {
            Reason = Reasons.NoSpace,
        };
        Assert.Equal(Reasons.NoSpace, ReasonOf(late));
        Assert.Equal(Reasons.NoSpace, ReasonOf(new IOException("Disk quota exceeded", Errno.EDQUOT)));
        Assert.Equal(Reasons.NoSpace, ReleasedTexts.ReasonOfRound("No space left on device"));
        Assert.Null(ReasonOf(new CommandException(ExitCode.TimedOut, "the source does not answer")));
    }

    [Theory]
    [InlineData("it broke", null, "it broke")]
    [InlineData("it did not switch: db is in use", "db is in use", null)]
    [InlineData("it did not switch: db is in use. An earlier round failed: why", "db is in use", "why")]
    public void AStandbyStoresTwoProblemsInOneText(string stored, string? whyNoSwitch, string? failure)
    {
        Assert.Equal((whyNoSwitch, failure), ReleasedTexts.SplitProblems(stored));
        Assert.Equal(
            stored, whyNoSwitch is null ? failure : ReleasedTexts.JoinProblems(whyNoSwitch, failure));
    }
}
