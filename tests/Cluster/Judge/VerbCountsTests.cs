using Xunit;

namespace Ublk.Tests.Cluster.Judge;

public sealed class VerbCountsTests
{
    [Fact]
    public void AVerbIsHopelessAfterManyAttemptsWithoutASuccess()
    {
        (VerbCounts counts, JudgeVerb verb) = (new VerbCounts(), JudgeVerb.All[0]);
        for (int attempt = 0; attempt < VerbCounts.EnoughAttempts; attempt++)
        {
            Assert.Null(counts.Hopeless);
            counts.Add(verb, isDone: false);
        }

        Assert.Equal(verb.Name, counts.Hopeless);
        counts.Add(verb, isDone: true);
        Assert.Null(counts.Hopeless);
    }
}
