using Ublk.ControlPlane;
using Xunit;

namespace Ublk.Tests.Control.Snapshots;

/// <summary>Snapshots, their copies and rollbacks in simulated clusters.</summary>
public sealed class SnapshotHistoryTests
{
    private const int Seeds = 1000, MostSeeds = 5000;

    public static TheoryData<string> Mistakes => [.. Enum.GetNames<SnapshotMistake>().Skip(1)];

    [Fact]
    public void NoHistoryHarmsASnapshot()
    {
        (int first, int count) = HistorySeeds.Choose(Seeds);
        (long snapshots, long rollbacks) = (0, 0);
        for (int seed = first; seed < first + count; seed++)
        {
            try
            {
                (int taken, int ended) = SnapshotHistory.Run(seed);
                (snapshots, rollbacks) = (snapshots + taken, rollbacks + ended);
            }
            catch (ControlHarmException harm)
            {
                Assert.Fail($"seed {seed}: {harm.Message}\nreplay it with QUBLK_CONTROL_SEED={seed}");
            }
        }

        string done = $"{count} histories, {snapshots} confirmed snapshots, {rollbacks} rollbacks";
        TestContext.Current.TestOutputHelper?.WriteLine(done);
        Assert.True(count < Seeds || (snapshots > count && rollbacks > count / 2), done);
    }

    [Theory]
    [Trait("Kind", "Exhaustive")]
    [MemberData(nameof(Mistakes))]
    public void AMistakeIsSeen(string mistake)
    {
        SnapshotMistakes.Made = Enum.Parse<SnapshotMistake>(mistake);
        try
        {
            _ = Assert.Throws<ControlHarmException>(
                () => Array.ForEach([.. Enumerable.Range(1, MostSeeds)], seed => SnapshotHistory.Run(seed)));
        }
        finally
        {
            SnapshotMistakes.Made = SnapshotMistake.None;
        }
    }
}
