using System.Globalization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Apply;

/// <summary>
/// The values of some known keys, by their types. A value that is wrong is noted as a problem and read as
/// null, so that one run reports all of them. A key without a value counts as omitted.
/// </summary>
internal sealed class FileFields
{
    private readonly Dictionary<string, FileEntry> _entries = new(StringComparer.Ordinal);
    private readonly FileProblems _problems;
    private readonly int _line;

    /// <summary>Sorts the entries of a mapping to their keys.</summary>
    /// <param name="keys">The keys that it may have.</param>
    public FileFields(FileValue.Mapping mapping, string[] keys, FileProblems problems)
    {
        (_problems, _line) = (problems, mapping.Line);
        foreach (FileEntry entry in mapping.Entries)
        {
            if (KeyOf(entry.Key, keys) is not { } key)
            {
                string advice = Spelling.Suggest(entry.Key, keys) ?? $"use {string.Join(", ", keys)}";
                problems.Add(new(entry.Line, $"there is no key '{entry.Key}' here; {advice}"));
            }
            else if (!_entries.TryAdd(key, entry))
            {
                problems.Add(
                    new(entry.Line, $"{key} is given in line {_entries[key].Line} already; remove one"));
            }
        }
    }

    /// <summary>The line of each key that is there.</summary>
    public IReadOnlyDictionary<string, int> Lines =>
        _entries.ToDictionary(pair => pair.Key, pair => pair.Value.Line, StringComparer.Ordinal);

    /// <summary>The value of a key; null if it is omitted.</summary>
    public FileValue? this[string key] =>
        _entries.GetValueOrDefault(key)?.Value is { } value and not FileValue.Scalar { Text: null }
            ? value : null;

    /// <summary>Notes a problem of a key, if there is one.</summary>
    public void Refuse(string key, string? problem)
    {
        if (problem is not null)
        {
            _problems.Add(
                new FileProblem(_entries.GetValueOrDefault(key)?.Line ?? _line, $"{key}: {problem}"));
        }
    }

    public string? Text(string key)
    {
        Refuse(key, this[key] is null or FileValue.Scalar ? null : "write a single value");
        return (this[key] as FileValue.Scalar)?.Text?.Trim();
    }

    /// <summary>The name of a volume or node, which must be there.</summary>
    public string? Name(string key)
    {
        string? name = Text(key);
        string? problem = null;
        if (this[key] is null)
        {
            problem = "it is missing; add this key";
        }
        else if (name is not null)
        {
            problem = ClusterRules.ProblemOfName(name);
        }

        Refuse(key, problem);
        return problem is null ? name : null;
    }

    /// <summary>A list of names, each of which is there once.</summary>
    public IReadOnlyList<string>? Names(string key)
    {
        if (this[key] is not { } value)
        {
            return null;
        }

        string?[] names = [.. ((value as FileValue.Sequence)?.Items ?? [])
            .Select(item => (item as FileValue.Scalar)?.Text?.Trim())];
        string? problem = names.Length == 0 || names.Any(name => name is null)
            ? "write a list of names, such as [alpha, beta]"
            : names.Select(ClusterRules.ProblemOfName).FirstOrDefault(wrong => wrong is not null) ??
            (names.Distinct(StringComparer.Ordinal).Count() < names.Length ? "write each name once" : null);
        Refuse(key, problem);
        return problem is null ? [.. names.OfType<string>()] : null;
    }

    /// <summary>A list of texts, or a single one.</summary>
    public string[] Texts(string key)
    {
        IReadOnlyList<FileValue?> items = (this[key] as FileValue.Sequence)?.Items ?? [this[key]!];
        Refuse(key, items.All(item => item is null or FileValue.Scalar { Text: not null }) ? null
            : "write a list of values, such as [one, two]");
        return [.. items.Select(item => (item as FileValue.Scalar)?.Text?.Trim()).OfType<string>()];
    }

    /// <summary>A list of entries that have keys.</summary>
    /// <param name="examples">Some of those keys, for the message.</param>
    public IEnumerable<FileValue.Mapping> Mappings(string key, string examples)
    {
        IReadOnlyList<FileValue>? items = (this[key] as FileValue.Sequence)?.Items;
        Refuse(key, this[key] is null || items?.All(one => one is FileValue.Mapping) == true ? null
            : $"write a list of {key}, each with keys such as {examples}");
        return items?.OfType<FileValue.Mapping>() ?? [];
    }

    public int? Number(string key, int most, int least = 1) => Parsed<int>(
        key, $"a whole number from {least} to {most}",
        text =>
            decimal.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out decimal number) &&
            decimal.IsInteger(number) && number >= least && number <= most ? (int)number : null);

    public long? Size(string key) => Parsed<long>(
        key, "bytes, or a number with K, M, G or T, such as 512M or 1.5G",
        text => Sizes.TryParse(text, out long bytes) ? bytes : null);

    public long? Seconds(string key) => Parsed<long>(
        key, "a duration such as 5m", text => Durations.TryParse(text, out long seconds) ? seconds : null,
        ambiguityOf: Durations.AmbiguityOf);

    public bool? Truth(string key) => Parsed(key, "true or false", Spelling.TruthOf);

    public T? Word<T>(string key) where T : struct, Enum => Parsed(
        key, string.Join(" or ", ValueWords.Of<T>()), text => ValueWords.Read<T>(text.ToLowerInvariant()),
        ValueWords.Of<T>());

    /// <summary>A value that the caller parses.</summary>
    /// <param name="expected">What it should be.</param>
    /// <param name="parse">Returns null for a wrong text.</param>
    /// <param name="words">The valid values that are words, for a suggestion.</param>
    /// <param name="ambiguityOf">Returns both readings of a text that has two.</param>
    public T? Parsed<T>(
        string key, string expected, Func<string, T?> parse, string[]? words = null,
        Func<string, string?>? ambiguityOf = null)
        where T : struct
    {
        if (Text(key) is not { } text)
        {
            return null;
        }

        if (ambiguityOf?.Invoke(text) is { } readings)
        {
            Refuse(key, readings);
            return null;
        }

        T? value = parse(text);
        Refuse(key, value is not null ? null
            : Spelling.WithSuggestion($"'{text}' is not valid; write {expected}", text, words ?? []));
        return value;
    }

    private static string? KeyOf(string typed, string[] keys)
    {
        if (keys.Contains(typed, StringComparer.Ordinal))
        {
            return typed;
        }

        string plain = Spelling.Plain(typed);
        return Array.Find(keys, one => Spelling.Plain(one) == plain);
    }
}
