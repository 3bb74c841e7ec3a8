using System.Text;
using System.Text.Json;

namespace Ublk.Cli.Apply;

/// <summary>Reads JSON with comments and trailing commas, and keeps the line of every value.</summary>
internal ref struct JsonValues
{
    private readonly ReadOnlySpan<byte> _bytes;
    private Utf8JsonReader _reader;
    private FileExtent _extent;
    private int _countedBytes;
    private int _line = 1;

    private JsonValues(ReadOnlySpan<byte> bytes)
    {
        _bytes = bytes;
        _reader = new Utf8JsonReader(bytes, new JsonReaderOptions
        {
            CommentHandling = JsonCommentHandling.Skip, AllowTrailingCommas = true,
            MaxDepth = FileValue.MaxDepth,
        });
    }

    /// <exception cref="FileSyntaxException">The text is not JSON.</exception>
    public static FileValue Read(string text)
    {
        var values = new JsonValues(Encoding.UTF8.GetBytes(text));
        try
        {
            _ = values.Next();
            FileValue whole = values.Value();
            _ = values.Next(); // Refuses what follows the value.
            return whole;
        }
        catch (JsonException wrong)
        {
            // The message ends with a position that counts from 0.
            throw new FileSyntaxException(
                (wrong.LineNumber ?? 0) + 1, $"this is not JSON: {wrong.Message.Split(" LineNumber:")[0]}");
        }
        catch (InvalidOperationException wrong)
        {
            // An escape that is no character.
            throw new FileSyntaxException(values._line, $"this is not JSON: {wrong.Message}");
        }
    }

    private JsonTokenType Next()
    {
        if (!_reader.Read())
        {
            return JsonTokenType.None;
        }

        int start = (int)_reader.TokenStartIndex;
        _line += _bytes[_countedBytes..start].Count((byte)'\n');
        _countedBytes = start;
        return _reader.TokenType;
    }

    private FileValue Value()
    {
        FileValue value = _reader.TokenType switch
        {
            JsonTokenType.StartObject => Mapping(_line),
            JsonTokenType.StartArray => Sequence(_line),
            JsonTokenType.Null or JsonTokenType.None => new FileValue.Scalar(_line, null),
            JsonTokenType.String => new FileValue.Scalar(_line, _reader.GetString()),
            _ => new FileValue.Scalar(_line, Encoding.UTF8.GetString(_reader.ValueSpan)),
        };
        _extent = _extent.With(_line, (value as FileValue.Scalar)?.Text);
        return value;
    }

    private FileValue.Mapping Mapping(int line)
    {
        var entries = new List<FileEntry>();
        while (Next() == JsonTokenType.PropertyName)
        {
            (int at, string key) = (_line, _reader.GetString()!);
            _extent = _extent.With(at, key, isKey: true);
            _ = Next();
            entries.Add(new FileEntry(at, key, Value()));
        }

        return new FileValue.Mapping(line, entries);
    }

    private FileValue.Sequence Sequence(int line)
    {
        var items = new List<FileValue>();
        while (Next() != JsonTokenType.EndArray)
        {
            items.Add(Value());
        }

        return new FileValue.Sequence(line, items);
    }
}
