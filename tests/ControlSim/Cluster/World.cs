namespace Ublk.ControlSim;

/// <summary>What a check has found.</summary>
internal sealed record Failure(string Check, string Text);

/// <summary>Everything that exists in one history.</summary>
internal sealed class World
{
    private long _stamp;

    public World(int seed, Action<string>? print = null)
    {
        Random = new Random(seed);
        Time = new LocalTime(Clock, OnDefect);
        Trace = print is null ? null : text => print($"{NowMs / 1000.0,8:F3} {text}");
        UsesJson = Random.OneIn(20);
        CopyMs = Random.Pick([20, 300, 1000]);
    }

    public Clock Clock { get; } = new();

    /// <summary>The time of operators and faults, which never stops.</summary>
    public LocalTime Time { get; }

    public long NowMs => Clock.NowMs;

    public Random Random { get; }

    /// <summary>Null unless the history is replayed, so that no text is built.</summary>
    public Action<string>? Trace { get; }

    /// <summary>Whether requests and commands are encoded on their way, which is slow.</summary>
    public bool UsesJson { get; }

    /// <summary>How long a resync takes for a block.</summary>
    public int CopyMs { get; }

    /// <summary>False if the daemons only answer requests.</summary>
    public bool RunsLoops { get; set; } = true;

    public List<Cluster> Clusters { get; } = [];

    public List<Check> Checks { get; } = [];

    /// <summary>The verbs and routes that have succeeded.</summary>
    public HashSet<string> Reached { get; } = new(StringComparer.Ordinal);

    public Failure? Failure { get; private set; }

    /// <summary>Until then, a fault may keep a correct node from knowing the present.</summary>
    public long ConfusedUntilMs { get; set; }

    public long ConfusedSinceMs { get; set; }

    /// <summary>How many faults last, or wait for their moment.</summary>
    public int Faults { get; set; }

    public long NextStamp() => ++_stamp;

    public T Check<T>() => Checks.OfType<T>().Single();

    /// <summary>Ends the history.</summary>
    public void Fail(string check, string text)
    {
        Trace?.Invoke($"FAILED {check}: {text}");
        Failure ??= new Failure(check, text);
        Clock.Stop();
    }

    public void OnDefect(Exception defect) => Fail($"defect {defect.GetType().Name}", $"{defect}");

    /// <summary>Lets work run beside its caller. If it throws, the history fails.</summary>
    public void Watch(Task work) => _ = work.ContinueWith(
        ended => OnDefect(ended.Exception!.GetBaseException()), CancellationToken.None,
        TaskContinuationOptions.OnlyOnFaulted, TaskScheduler.Default);
}

internal static class Choices
{
    public static bool OneIn(this Random random, int count) => random.Next(count) == 0;

    /// <exception cref="CommandException">There is none, which ends a verb as a refusal does.</exception>
    public static T Pick<T>(this Random random, IEnumerable<T> items) => items.ToArray() is [_, ..] all
        ? all[random.Next(all.Length)] : throw new CommandException(ExitCode.NotFound, "nothing to choose");
}
