using Ublk.ControlPlane;
using Xunit;

namespace Ublk.Tests.Control.Standbys;

/// <summary>Simulated standbys.</summary>
public sealed class StandbyHistoryTests
{
    private const int Seeds = 100, MostSeeds = 1000;

    public static TheoryData<string> Mistakes => [.. Enum.GetNames<StandbyMistake>().Skip(1)];

    [Fact]
    public void APromotionGivesOneMomentOfTheSource()
    {
        (int first, int count) = HistorySeeds.Choose(Seeds);
        foreach (int seed in Enumerable.Range(first, count))
        {
            Exception? harm = Record.Exception(() => StandbyHistory.Run(seed));
            Assert.True(harm is null, $"{harm}\nreplay it with QUBLK_CONTROL_SEED={seed}");
        }
    }

    [Theory]
    [Trait("Kind", "Exhaustive")]
    [MemberData(nameof(Mistakes))]
    public void AMistakeIsSeen(string mistake)
    {
        StandbyMistakes.Made = Enum.Parse<StandbyMistake>(mistake);
        try
        {
            _ = Assert.Throws<ControlHarmException>(
                () => Array.ForEach([.. Enumerable.Range(1, MostSeeds)], StandbyHistory.Run));
        }
        finally
        {
            StandbyMistakes.Made = StandbyMistake.None;
        }
    }
}
