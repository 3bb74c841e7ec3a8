using System.Diagnostics;
using System.Globalization;
using Xunit;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>
/// Random verbs and faults on real daemons, judged by a model. QUBLK_SEEDS names seeds, with commas, to run
/// side by side. With QUBLK_MINUTES, each of them is followed by fresh seeds for that long.
/// </summary>
[Trait("Kind", "Judge")]
public sealed class JudgeTests
{
    // The tour, a history with a full disk, and the seed that eng/test takes from the commit.
    private static readonly string s_usualSeeds = $"0,6352,{Numbers("QUBLK_FRESH_SEED", "3")[0]}";

    private readonly VerbCounts _counts = new();

    [Fact]
    public async Task NoHistoryLosesDataOrCallsItHealthy()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts and loop devices need root");
        TimeSpan time = TimeSpan.FromMinutes(Numbers("QUBLK_MINUTES", "0")[0]);
        long start = Stopwatch.GetTimestamp();
        string?[] failures = await Task.WhenAll(Numbers("QUBLK_SEEDS", s_usualSeeds).Select(async seed =>
        {
            string? failure = await PlayAsync(seed);
            while (failure is null && Stopwatch.GetElapsedTime(start) < time)
            {
                failure = await PlayAsync(Random.Shared.Next());
            }

            return failure;
        }));
        TestContext.Current.TestOutputHelper?.WriteLine($"Successes among faults: {_counts}");
        Assert.True(failures.All(one => one is null), string.Join("\n\n", failures.OfType<string>()));
        Assert.True(_counts.Hopeless is null, $"The verb '{_counts.Hopeless}' never succeeds: {_counts}");
    }

    private static int[] Numbers(string variable, string usual) =>
    [
        .. (Environment.GetEnvironmentVariable(variable) ?? usual).Split(',')
            .Select(word => int.Parse(word, CultureInfo.InvariantCulture)),
    ];

    // Returns the failure, or null.
    private async Task<string?> PlayAsync(int seed)
    {
        int nodes = 4 + (seed & 1);
        await using TestCluster daemons = await TestCluster.StartAsync(
            nodes, strangers: nodes - 1, isApart: true, diskMebibytes: JudgedDisks.Mebibytes,
            isVolatile: true, set: node =>
            {
                node.Settings["polling"] = "off";
                node.HasDefaultStatusTimeout = true;
            });
        await using var disks = new JudgedDisks(daemons);
        var cluster = new JudgedCluster(daemons, disks, seed);
        try
        {
            // A verb and its fault run at once and share their lists, so they take turns on one scheduler.
            await Task.Factory.StartNew(
                new JudgeRun(cluster, seed, _counts).PlayAsync, default, TaskCreationOptions.None,
                new ConcurrentExclusiveSchedulerPair().ExclusiveScheduler).Unwrap();
            cluster.Note("PASSED");
            return null;
        }
        catch (Exception failure)
        {
            cluster.Note($"FAILED: {failure.Message}");
            string program = Qublk.Command is [string binary] ? $"QUBLK_BINARY={binary} " : "";
            return $"Seed {seed} has failed. {failure.Message}\n" +
                $"Repeat it with: {program}QUBLK_SEEDS={seed} dotnet " +
                $"{typeof(JudgeTests).Assembly.Location} -trait Kind=Judge\n{cluster.Steps}\n{failure}\n" +
                await cluster.EvidenceAsync(Path.Combine(AppContext.BaseDirectory, $"judge-{seed}"));
        }
    }
}
