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
    // On d390aba they find a spoilt image, a flush after lost writes, and a last copy that is deleted.
    private const string UsualSeeds = "3,101,3540";

    [Fact]
    public async Task NoHistoryLosesDataOrCallsItHealthy()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts and loop devices need root");
        TimeSpan time = TimeSpan.FromMinutes(Numbers("QUBLK_MINUTES", "0")[0]);
        long start = Stopwatch.GetTimestamp();
        string?[] failures = await Task.WhenAll(Numbers("QUBLK_SEEDS", UsualSeeds).Select(async seed =>
        {
            string? failure = await PlayAsync(seed);
            while (failure is null && Stopwatch.GetElapsedTime(start) < time)
            {
                failure = await PlayAsync(Random.Shared.Next());
            }

            return failure;
        }));
        Assert.True(failures.All(one => one is null), string.Join("\n\n", failures.OfType<string>()));
    }

    private static int[] Numbers(string variable, string usual) =>
    [
        .. (Environment.GetEnvironmentVariable(variable) ?? usual).Split(',')
            .Select(word => int.Parse(word, CultureInfo.InvariantCulture)),
    ];

    // Returns the failure, or null.
    private static async Task<string?> PlayAsync(int seed)
    {
        int nodes = 4 + (seed & 1);
        await using TestCluster daemons = await TestCluster.StartAsync(
            nodes, strangers: nodes - 1, diskMebibytes: JudgeRun.DiskMebibytes, isVolatile: true,
            set: node => node.Settings["polling"] = "off");
        var cluster = new JudgedCluster(daemons, seed);
        try
        {
            // A verb and its fault run at once and share their lists, so they take turns on one scheduler.
            await daemons.GuardAsync(() => Task.Factory.StartNew(
                new JudgeRun(cluster, seed).PlayAsync, default, TaskCreationOptions.None,
                new ConcurrentExclusiveSchedulerPair().ExclusiveScheduler).Unwrap());
            cluster.Note("PASSED");
            return null;
        }
        catch (InvalidOperationException failure)
        {
            cluster.Note($"FAILED: {failure.InnerException?.Message}");
            string program = Qublk.Command is [string binary] ? $"QUBLK_BINARY={binary} " : "";
            return $"Seed {seed} has failed. {failure.InnerException?.Message}\n" +
                $"Repeat it with: {program}QUBLK_SEEDS={seed} dotnet " +
                $"{typeof(JudgeTests).Assembly.Location} -trait Kind=Judge\n{cluster.Steps}\n{failure}";
        }
    }
}
