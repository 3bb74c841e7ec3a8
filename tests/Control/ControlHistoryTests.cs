using Ublk.ControlPlane;
using Xunit;

namespace Ublk.Tests.Control;

/// <summary>
/// Controllers in simulated clusters: none does harm, each volume ends up on a node that can serve it, and
/// planted mistakes are detected.
/// </summary>
public sealed class ControlHistoryTests
{
    private const int Seeds = 60;
    private const int MostSeeds = 400;

    // Seeds that expose mistakes that took many histories to find. The search starts there.
    private static readonly Dictionary<ControlMistake, int> s_met = new()
    {
        [ControlMistake.EpochNotCompared] = 570, [ControlMistake.RestartIsDeath] = 105,
        [ControlMistake.SuccessorReleased] = 242,
        [ControlMistake.WitnessChosen] = ControlHistory.FirstWithWitness + 173,
    };

    // Mistakes that hundreds of histories may miss; ClusterControllerTests covers them. They are searched for
    // only if QUBLK_CONTROL_MISTAKES is set.
    private static readonly ControlMistake[] s_rare =
    [
        ControlMistake.StandstillIgnored, ControlMistake.SilentNodeChosen, ControlMistake.NeverTriedAgain,
        ControlMistake.MinorityDecides,
    ];

    [Fact]
    public void NoHistoryEndsInHarm()
    {
        (int first, int count) = HistorySeeds.Choose(Seeds);
        int moves = 0;
        for (int seed = first; seed < first + count; seed++)
        {
            try
            {
                moves += ControlHistory.Run(seed).Moves;
            }
            catch (ControlHarmException harm)
            {
                Assert.Fail($"seed {seed}: {harm.Message}\nreplay it with QUBLK_CONTROL_SEED={seed}");
            }
        }

        // Histories without failovers would prove nothing. Other seeds may have few by chance.
        if (first == 1 && count >= Seeds)
        {
            Assert.True(moves > Seeds, $"only {moves} failovers");
        }
    }

    [Fact]
    public void NoHistoryWithAWitnessEndsInHarm()
    {
        int alone = 0;
        int first = ControlHistory.FirstWithWitness + (HistorySeeds.Fresh ?? 0);
        foreach (int seed in Enumerable.Range(first, Seeds / 2))
        {
            try
            {
                alone += ControlHistory.Run(seed).MovesWithoutQuorum;
            }
            catch (ControlHarmException harm)
            {
                Assert.Fail($"seed {seed}: {harm.Message}\nreplay it with QUBLK_CONTROL_SEED={seed}");
            }
        }

        Assert.True(
            HistorySeeds.Fresh.HasValue || alone > Seeds, $"only {alone} failovers needed an exclusion");
    }

    // The leader hears the host only through one voter, which is then cut off or restarts.
    [Theory]
    [InlineData(498038)]
    [InlineData(301215)]
    public void AVoterThatCannotKnowConfirmsNoSilence(int seed) =>
        Assert.Null(TryFail(seed, ControlMistake.None));

    // Before the failover is committed, its target dies, or an operator attaches the volume there.
    [Theory]
    [InlineData(300086)]
    [InlineData(301587)]
    public void ALateFailoverDoesNoHarm(int seed) => Assert.Null(TryFail(seed, ControlMistake.None));

    [Fact]
    public void OneSeedIsOneHistory() => Assert.Equal(ControlHistory.Run(7), ControlHistory.Run(7));

    public static TheoryData<string> Mistakes =>
    [
        .. Enum.GetValues<ControlMistake>().Skip(1).Except(
            Environment.GetEnvironmentVariable("QUBLK_CONTROL_MISTAKES") is null ? s_rare : [])
            .Select(mistake => $"{mistake}"),
    ];

    [Theory]
    [Trait("Kind", "Exhaustive")]
    [MemberData(nameof(Mistakes))]
    public void AMistakeIsSeen(string mistake)
    {
        ControlMistake made = Enum.Parse<ControlMistake>(mistake);
        int first = s_met.GetValueOrDefault(made, 1);
        for (int seed = first; seed < first + MostSeeds; seed++)
        {
            if (TryFail(seed, made) is { } found &&
                TryFail(seed, ControlMistake.None) is null)
            {
                TestContext.Current.TestOutputHelper?.WriteLine($"{mistake}: seed {seed}: {found}");
                return;
            }
        }

        Assert.Fail($"{mistake} was not seen in {MostSeeds} histories from {first} on");
    }

    private static string? TryFail(int seed, ControlMistake mistake)
    {
        ControlMistakes.Made = mistake;
        try
        {
            ControlHistory.Run(seed);
            return null;
        }
        catch (ControlHarmException harm)
        {
            return harm.Message;
        }
        finally
        {
            ControlMistakes.Made = ControlMistake.None;
        }
    }
}
