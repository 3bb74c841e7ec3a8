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
    private readonly List<FileProblem> _problems;
    private readonly int _line;

    /// <summary>Sorts the entries of a mapping to their keys.</summary>
    /// <param name="keys">The keys that it may have.</param>
    public FileFields(FileValue.Mapping mapping, string[] keys, List<FileProblem> problems)
    {
        (_problems, _line) = (problems, mapping.Line);
        foreach (FileEntry entry in mapping.Entries)
        {
            if (keys.FirstOrDefault(known => Plain(known) == Plain(entry.Key)) is not { } key)
            {
                problems.Add(
                    new(entry.Line, $"there is no key '{entry.Key}' here; use {string.Join(", ", keys)}"));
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

    /// <summary>
    /// The truth values of YAML, with those that Ansible's users write; null for another text.
    /// </summary>
    public static bool? TruthOf(string? text) => text?.ToUpperInvariant() switch
    {
        "TRUE" or "YES" or "ON" => true,
        "FALSE" or "NO" or "OFF" => false,
        _ => null,
    };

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

    public int? Number(string key, int most) => Parsed<int>(
        key, $"a whole number from 1 to {most}",
        text =>
            decimal.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out decimal number) &&
            decimal.IsInteger(number) && number >= 1 && number <= most ? (int)number : null);

    public long? Size(string key) => Parsed<long>(
        key, "bytes, or a number with K, M, G or T, such as 512M or 1.5G",
        text => Sizes.TryParse(text, out long bytes) ? bytes : null);

    public bool? Truth(string key) => Parsed(key, "true or false", TruthOf);

    public T? Word<T>(string key) where T : struct, Enum => Parsed(
        key, string.Join(" or ", ValueWords.Of<T>()), text => ValueWords.Read<T>(text.ToLowerInvariant()));

    /// <summary>A value that the caller parses.</summary>
    /// <param name="expected">What it should be.</param>
    /// <param name="parse">Returns null for a wrong text.</param>
    public T? Parsed<T>(string key, string expected, Func<string, T?> parse) where T : struct
    {
        if (Text(key) is not { } text)
        {
            return null;
        }

        T? value = parse(text);
        Refuse(key, value is null ? $"'{text}' is not valid; write {expected}" : null);
        return value;
    }

    // block-size, block_size and blockSize are one key: each is usual in some tool.
    private static string Plain(string key) =>
        string.Concat(key.Trim().Where(letter => letter is not ('-' or '_'))).ToUpperInvariant();
}
