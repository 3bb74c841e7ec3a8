using System.Diagnostics;

namespace Ublk.ControlSim;

/// <summary>The program behind 'eng/sim --control', which checks the options.</summary>
internal static class Program
{
    private static Task<int> Main(string[] args) => Task.Run(async () =>
    {
        string? Text(string option) => args.SkipWhile(word => word != option).ElementAtOrDefault(1);
        int? Number(string option) => Text(option) is { } text ? int.Parse(text) : null;
        int first = Number("--seed") ?? Number("--first") ?? 1;
        int seeds = Number("--seed") is null ? Number("--seeds") ?? int.MaxValue - first : 1;
        Action<string>? print = args.Contains("--seed") || args.Contains("--trace") ? Console.WriteLine : null;
        string? mistake = Text("--mistake");
        AppContext.SetData("mistake", mistake);

        List<(int Seed, Failure Failure)> failures = [];
        List<string> reached = [];
        (int count, long virtualMs, long began) = (0, 0, Stopwatch.GetTimestamp());
        foreach (int seed in Enumerable.Range(first, seeds)
            .Where(seed => Text("--profile")?.Split(',').Contains(History.ProfileOf(seed).Name) != false))
        {
            print?.Invoke($"seed {seed}, profile {History.ProfileOf(seed).Name}");
            World world = await History.RunAsync(seed, print);
            print?.Invoke($"seed {seed} has ended after {world.Clock.Events} events");
            (count, virtualMs) = (count + 1, virtualMs + world.NowMs);
            reached.AddRange(args.Contains("--coverage") ? world.Reached : []);
            if (world.Failure is { } failure)
            {
                failures.Add((seed, failure));
                if (Text("--traces") is { } folder && failures.Count(one => one.Failure.Check == failure.Check) <= 4)
                {
                    using var file = new StreamWriter(Path.Combine(folder, $"{seed}"));
                    _ = await History.RunAsync(seed, file.WriteLine);
                }
            }

            if (Stopwatch.GetElapsedTime(began).TotalSeconds > Number("--seconds") ||
                (mistake is not null && failures.Count > 0))
            {
                break;
            }
        }

        Print(failures, reached);
        double usedMs = Environment.CpuUsage.TotalTime.TotalMilliseconds;
        Console.WriteLine($"{count} histories from seed {first}, {failures.Count} failed; each simulated " +
            $"{virtualMs / 1000.0 / count:F0} s in {usedMs / count:F1} ms of processor time");
        return failures.Count == 0 ? 0 : 1;
    });

    private static void Print(List<(int Seed, Failure Failure)> failures, List<string> reached)
    {
        foreach ((string name, int count) in reached.Order(StringComparer.Ordinal)
            .CountBy(name => name, StringComparer.Ordinal))
        {
            Console.WriteLine($"{count,7} {name}");
        }

        foreach (var same in failures.GroupBy(one => one.Failure.Check, StringComparer.Ordinal))
        {
            Console.WriteLine($"{same.Key}: {same.Count()} times, with the seeds " +
                string.Join(' ', same.Take(8).Select(one => one.Seed)));
            Console.WriteLine($"  eng/sim --control --seed {same.First().Seed}  # {same.First().Failure.Text}");
        }
    }
}
