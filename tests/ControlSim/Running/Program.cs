using Ublk.Node;
using Ublk.Tests.Unit.Operations;
using Ublk.Tests.Unit.Snapshots;

namespace Ublk.ControlSim;

/// <summary>The program behind 'eng/sim --control', which describes and checks the options.</summary>
internal sealed class Program(string[] args)
{
    private const int TracesOfCheck = 20;

    private static double UsedSeconds => Tally.UsedSeconds;

    private Action<string>? Print =>
        args.Contains("--seed") || args.Contains("--trace") ? Console.WriteLine : null;

    private static async Task<int> Main(string[] args) => await Task.Run(new Program(args).RunAsync) ? 0 : 1;

    private static async Task<bool> CheckContractAsync()
    {
        var world = new World(seed: 1);
        var cluster = new Cluster(world, "a", nodes: 3);
        var other = new Cluster(world, "b", nodes: 3);
        async Task AskAsync()
        {
            await new StoreContract(other.Hosts[0].Daemon!, world.Time).CheckAsync();
            await NodeContract.CheckAsync(cluster.Hosts[0].Daemon!, world.Time, () =>
            {
                cluster.Hosts[1].Kill();
                cluster.Stir();
                return Task.CompletedTask;
            });
            world.Clock.Stop();
        }

        world.RunsLoops = false;
        cluster.Start();
        other.Start();
        world.Time.After(100, () => world.Watch(AskAsync()));
        world.Time.After(600_000, () => world.Fail("contract", "a request is not answered"));
        await world.Clock.RunAsync();
        Console.WriteLine(world.Failure?.Text);
        return world.Failure is null;
    }

    // Every verb, and every route that is not a GET.
    private static IEnumerable<string> Reachable() => new[] { typeof(Endpoint), typeof(ClusterServices) }
        .SelectMany(type => type.Assembly.GetTypes()).SelectMany(type => type.GetProperties())
        .Where(one => one.GetMethod is { IsStatic: true } && one.PropertyType.IsSubclassOf(typeof(Endpoint)))
        .Select(one => (Endpoint)one.GetValue(null)!).Where(route => route.Method != "GET")
        .Select(route => route.Name).Append(SnapshotCheck.Expiry).Concat(MetadataCheck.Paths)
        .Concat(FailoverCheck.Paths).Concat(ServiceCheck.Paths).Append(DrainCheck.Judged)
        .Append(SafetyTrial.Stopped).Append(SafetyTrial.Unwarned).Append(ZeroedLogTrial.Played)
        .Concat(EncryptionCheck.Paths)
        .Union(
            Profile.All.SelectMany(one => one.Verbs.Concat(one.OwnVerbs)).Select(verb => verb.Name),
            StringComparer.Ordinal);

    private string? Text(string option) => args.SkipWhile(word => word != option).ElementAtOrDefault(1);

    private int? Number(string option) => Text(option) is { } text ? int.Parse(text) : null;

    private async Task<bool> RunAsync()
    {
        if (Text("--profile")?.Split(',').All(name => Profile.All.Any(one => one.Name == name)) == false)
        {
            Console.WriteLine($"the profiles are {Phrase.And(Profile.All.Select(one => one.Name))}");
            return false;
        }

        if (Text("--mistakes") is not { } mistakes)
        {
            return args switch
            {
                ["--contract"] => await CheckContractAsync(),
                ["--service-scenarios"] => await ServiceScenarios.RunAllAsync(),
                _ => await RunBatchAsync(),
            };
        }

        bool areAllFound = true;
        foreach (string mistake in mistakes.Split(','))
        {
            areAllFound &= await SearchAsync(subject: mistake.Split(':')[0], mistake.Split(':')[1]);
        }

        return areAllFound;
    }

    private IEnumerable<int> Seeds(int? seconds)
    {
        double? end = UsedSeconds + seconds;
        int count = Number("--seeds") ?? (seconds is null ? 1000 : 1_000_000_000);
        return Number("--seed") is { } only ? [only] : Enumerable.Range(Number("--first") ?? 1, count)
            .Where(seed => Text("--profile")?.Split(',').Contains(History.ProfileOf(seed).Name) != false)
            .TakeWhile(_ => end is null || UsedSeconds < end);
    }

    // A history counts only if a check fails, and not without the mistake.
    private async Task<bool> SearchAsync(string subject, string mistake)
    {
        double began = UsedSeconds;
        foreach (int seed in
            Seeds(Number("--seconds") ?? 300).Where(seed => History.ProfileOf(seed).Subject == subject))
        {
            AppContext.SetData("mistake", mistake);
            Failure? failure = (await History.RunAsync(seed, Print)).Failure;
            AppContext.SetData("mistake", null);
            if (failure?.Check.StartsWith("defect", StringComparison.Ordinal) == false &&
                (await History.RunAsync(seed, print: null)).Failure is null)
            {
                Console.WriteLine($"{mistake}: seed {seed}, {UsedSeconds - began:F1} s, {failure.Check}");
                return true;
            }
        }

        Console.WriteLine($"{mistake}: NOT FOUND");
        return false;
    }

    private async Task<bool> RunBatchAsync()
    {
        using var tally = new Tally(args.Contains("--coverage") ? Reachable() : []);
        foreach (int seed in Seeds(Number("--seconds")))
        {
            tally.Seed = seed;
            Print?.Invoke($"seed {seed}, profile {History.ProfileOf(seed).Name}");
            World world = await History.RunAsync(seed, Print);
            tally.Add(world);
            Print?.Invoke($"seed {seed} has ended after {world.Clock.Events} events");
            if (world.Failure is { } failure && Text("--traces") is { } path &&
                tally.FailuresOf(failure.Check) <= TracesOfCheck)
            {
                await using var file = new StreamWriter($"{Directory.CreateDirectory(path)}/{seed}");
                _ = await History.RunAsync(seed, file.WriteLine);
            }
        }

        tally.Print(stop: null);
        return tally.IsClean;
    }
}
