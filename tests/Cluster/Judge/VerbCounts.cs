using System.Collections.Concurrent;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>How often each verb has succeeded among faults, over all seeds. Any thread may call it.</summary>
internal sealed class VerbCounts
{
    /// <summary>A verb that succeeds one time in four fails so often in one run of 100,000.</summary>
    public const int EnoughAttempts = 40;

    private readonly ConcurrentQueue<(string Verb, bool IsDone)> _attempts = new();

    /// <summary>A verb that has had enough attempts and no success; null for none.</summary>
    public string? Hopeless =>
        ByVerb.FirstOrDefault(verb => verb.Count() >= EnoughAttempts && !verb.Contains(true))?.Key;

    private ILookup<string, bool> ByVerb =>
        _attempts.ToLookup(one => one.Verb, one => one.IsDone, StringComparer.Ordinal);

    public void Add(JudgeVerb verb, bool isDone) => _attempts.Enqueue((verb.Name, isDone));

    public override string ToString() => string.Join(
        ", ", ByVerb.Select(verb => $"{verb.Key} {verb.Count(isDone => isDone)} of {verb.Count()}"));
}
