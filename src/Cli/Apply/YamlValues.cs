using YamlDotNet.Core;
using YamlDotNet.Core.Events;

namespace Ublk.Cli.Apply;

/// <summary>
/// Reads one YAML document, with aliases and merge keys, and keeps the line of every value.
/// </summary>
internal sealed class YamlValues
{
    private const string MergeKey = "<<";

    private readonly Parser _parser;
    private readonly Dictionary<AnchorName, (FileValue Value, FileExtent Extent)> _anchored = [];
    private FileExtent _extent;
    private int _line = 1;

    private YamlValues(string text) => _parser = new Parser(new StringReader(text));

    /// <exception cref="FileSyntaxException">The text is not YAML.</exception>
    public static FileValue Read(string text)
    {
        var values = new YamlValues(text);
        try
        {
            return values.Document();
        }
        catch (YamlException wrong)
        {
            throw FalseBlankIn(text) ??
                new FileSyntaxException(wrong.Start.Line, $"this is not YAML: {wrong.Message}");
        }
        catch (Exception wrong) when (wrong is InvalidOperationException or ArgumentException)
        {
            // The scanner reports some mistakes this way, such as a bracket that is never closed.
            throw new FileSyntaxException(
                values._line, "this is not YAML from here on; check the brackets, quotes and indentation");
        }
    }

    // These look like blanks, and the scanner's message names another line or another cause.
    private static FileSyntaxException? FalseBlankIn(ReadOnlySpan<char> text)
    {
        int number = 1;
        foreach (Range line in text.Split('\n'))
        {
            if (text[line].TrimStart(' ') is ['\t', ..] || text[line].Contains('\u00A0'))
            {
                return new(number, "this is not YAML: replace tabs and no-break spaces by blanks");
            }

            number++;
        }

        return null;
    }

    private FileValue Document()
    {
        FileValue? found = null;
        _ = _parser.Consume<StreamStart>();
        while (_parser.TryConsume<DocumentStart>(out _))
        {
            if (Value(0) is not FileValue.Scalar { Text: null } and var value)
            {
                found = found is null ? value : throw new FileSyntaxException(
                    value.Line, "a second document begins here; put all volumes into one list");
            }

            _ = _parser.Consume<DocumentEnd>();
        }

        return found ?? new FileValue.Scalar(1, null);
    }

    private FileValue Value(int depth, bool isKey = false)
    {
        ParsingEvent next = _parser.Consume<ParsingEvent>();
        int line = _line = (int)next.Start.Line;
        FileExtent before = _extent;
        _extent = next is AnchorAlias ? _extent : _extent.With(line, (next as Scalar)?.Value, isKey);
        FileValue value = next switch
        {
            _ when depth > FileValue.MaxDepth =>
                throw new FileSyntaxException(line, "this is nested too deeply"),
            AnchorAlias alias => Anchored(line, alias.Value),
            Scalar { Style: ScalarStyle.Plain, Value: "" or "~" or "null" or "Null" or "NULL" } =>
                new FileValue.Scalar(line, null),
            Scalar scalar => new FileValue.Scalar(line, scalar.Value),
            SequenceStart => Sequence(line, depth + 1),
            MappingStart => Mapping(line, depth + 1),
            _ => throw new FileSyntaxException(line, "a value is missing here"),
        };
        if (next is NodeEvent { Anchor.IsEmpty: false } anchored)
        {
            _anchored[anchored.Anchor] = (value, _extent.Since(before));
        }

        return value;
    }

    private FileValue Anchored(int line, AnchorName name)
    {
        if (!_anchored.TryGetValue(name, out (FileValue Value, FileExtent Extent) found))
        {
            throw new FileSyntaxException(line, $"there is no anchor '&{name}' before this line");
        }

        // The anchor of a key has counted no value.
        _extent = _extent.With(line, found.Extent with { Values = Math.Max(1, found.Extent.Values) });
        return found.Value;
    }

    private FileValue.Sequence Sequence(int line, int depth)
    {
        var items = new List<FileValue>();
        while (!_parser.TryConsume<SequenceEnd>(out _))
        {
            items.Add(Value(depth));
        }

        return new FileValue.Sequence(line, items);
    }

    private FileValue.Mapping Mapping(int line, int depth)
    {
        List<FileEntry> own = [], merged = [];
        while (!_parser.TryConsume<MappingEnd>(out _))
        {
            FileEntry entry = Value(depth, isKey: true) is FileValue.Scalar { Text: { } key } at
                ? new FileEntry(at.Line, key, Value(depth))
                : throw new FileSyntaxException(_line, "a key must be a word");
            if (entry.Key != MergeKey)
            {
                own.Add(entry);
                continue;
            }

            merged.AddRange(((entry.Value as FileValue.Sequence)?.Items ?? [entry.Value]).SelectMany(
                source => (source as FileValue.Mapping)?.Entries ?? throw new FileSyntaxException(
                    entry.Line, $"'{MergeKey}' merges keys, so its value must have keys")));
        }

        return new FileValue.Mapping(
            line,
            [.. own, .. merged.ExceptBy(own.Select(one => one.Key), one => one.Key, StringComparer.Ordinal)]);
    }
}
