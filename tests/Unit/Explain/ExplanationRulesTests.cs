using CsCheck;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;
using Xunit;

namespace Ublk.Tests.Unit.Explain;

/// <summary>Any facts yield a readable explanation, which suggests no command that loses data.</summary>
public sealed class ExplanationRulesTests
{
    [Fact]
    [Trait("Kind", "Exhaustive")]
    public void HoldForAnyFacts() => Gen.Int[0, 999].Array[0, 240].Sample(
        choices => ExplanationRules.AssertHold(new RandomFacts(choices).Make()), iter: 20_000);

    // Otherwise the rules could hold only because their cases never occur.
    [Fact]
    [Trait("Kind", "Exhaustive")]
    public void RandomFactsReachAlmostEverything()
    {
        var random = new Random(1);
        var codes = new HashSet<string>(StringComparer.Ordinal);
        var commands = new HashSet<string>(StringComparer.Ordinal);
        for (int i = 0; i < 20_000; i++)
        {
            int[] choices = [.. Enumerable.Range(0, 240)
                .Select(_ => random.Next(4) == 0 ? random.Next(1000) : 0)];
            foreach (var finding in VolumeExplainer.Explain(new RandomFacts(choices).Make()))
            {
                codes.Add(finding.Code);
                commands.UnionWith((finding.Command ?? "").Split(' '));
            }
        }

        // Random facts have neither hooks nor services, whose findings ServiceScenarios cover.
        Assert.All(
            ExplanationRules.Codes.Except(codes, StringComparer.Ordinal),
            code => Assert.Matches("^(hook|service)-", code));
        Assert.Superset(new HashSet<string>(StringComparer.Ordinal)
        {
            "--takeover", "replace-replica", "delete", "attach", "move", "detach", "scrub", "add-replica",
            "remove-replica",
        }, commands);
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 1)]
    [InlineData(2, 2)]
    [InlineData(3, 1)]
    [InlineData(3, 2)]
    [InlineData(3, 3)]
    [InlineData(4, 3)]
    [InlineData(5, 3)]
    [InlineData(7, 4)]
    public void HoldForEverySetOfReplicasThatAreAway(int replicas, int writeQuorum)
    {
        FactsBuilder story = FactsBuilder.Of(replicas, writeQuorum);
        string[] names = [.. story.Facts.View.Replicas.Select(replica => replica.Node)];
        for (int away = 0; away < 1 << replicas; away++)
        {
            FactsBuilder less = names.Where((_, i) => (away >> i & 1) != 0)
                .Aggregate(story, (before, name) => before.Away(name));
            int left = replicas - int.PopCount(away);
            int needed = Math.Max(writeQuorum, replicas + 1 - writeQuorum);
            ExplanationRules.AssertHold(less.Facts);
            ExplanationRules.AssertHold(less.Detached().Facts);
            ExplanationRules.AssertHold(less.Silent().Facts);
            Assert.Equal(left < writeQuorum, Has(less, FindingCode.QuorumLostSuspended));
            Assert.Equal(left < needed, Has(less.Detached(), FindingCode.DetachedTooFew));
            int withoutAlpha = left - ((away & 1) == 0 ? 1 : 0);
            Assert.Equal(withoutAlpha < needed, Has(less.Silent(), FindingCode.TakeoverImpossible));
        }
    }

    [Fact]
    public void ReplacementNeedsEveryAcknowledgedWriteElsewhere()
    {
        FactsBuilder story = FactsBuilder.Of(5).Closed(2, ReplicaFault.FileMissing, "no such file");
        Assert.Equal("qublk volume remove-replica db 2", Command(story));
        story = story.Joined("zeta", 6);
        Assert.Equal("qublk volume replace-replica db 2", Command(story));
        Assert.Equal("qublk volume replace-replica db 2", Command(story.Away("delta")));
        Assert.Equal("systemctl start qublk", Command(story.Away("delta").Away("epsilon")));
        Assert.Equal("qublk status", Command(story.NoLeader()));
        Assert.Equal("qublk node show beta", Command(story.Record(record => record with { InForce = 2 })));

        static string? Command(FactsBuilder story) => VolumeExplainer.Explain(story.Facts)
            .Single(finding => finding.Code == FindingCode.ReplicaFileMissing).Command;
    }

    [Fact]
    public void TheRecordCountsWhereTheViewLacksReplicas()
    {
        FactsBuilder story = FactsBuilder.Healthy.View(view => view with { Replicas = [] });
        Assert.True(Has(story, FindingCode.QuorumLostSuspended));
        Assert.Equal(VolumeHealth.Suspended, VolumeHealth.Of(story.Facts));
        ExplanationRules.AssertHold(story.Facts);
        ExplanationRules.AssertHold(story.Record(
            record => record with { Standing = VolumeStanding.Creating }).Facts);
    }

    private static bool Has(FactsBuilder story, string code) =>
        VolumeExplainer.Explain(story.Facts).Any(finding => finding.Code == code);
}
