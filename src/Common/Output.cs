using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Spectre.Console;

namespace Ublk.Common;

/// <summary>An error as JSON.</summary>
internal sealed record ErrorReport(string Code, int ExitCode, string Message);

[JsonSourceGenerationOptions(WriteIndented = true,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(ErrorReport))]
internal sealed partial class ErrorJson : JsonSerializerContext;

/// <summary>Where commands write: text for people or JSON for programs; errors to standard error.</summary>
/// <param name="isJson">Whether to write JSON.</param>
internal sealed class Output(bool isJson, TextWriter standard, TextWriter error)
{
    private const int RedirectedWidth = 200;

    public bool IsJson { get; } = isJson;

    /// <summary>A line for people; nothing with --json.</summary>
    public void Say(string text)
    {
        if (!IsJson)
        {
            standard.WriteLine(text);
        }
    }

    /// <summary>Prints a result as JSON or as text, and returns the exit code of success.</summary>
    public int Answer<T>(T answer, JsonTypeInfo<T> type, Action<T, Output> show)
    {
        if (IsJson)
        {
            Text(JsonSerializer.Serialize(answer, type));
        }
        else
        {
            show(answer, this);
        }

        return (int)ExitCode.Success;
    }

    /// <summary>A line of a list of properties, for people.</summary>
    /// <param name="name">Name of the property.</param>
    public void Row(string name, string value) => Say($"{name,-14} {value}");

    /// <summary>A table for people, its columns as wide as they have to be.</summary>
    /// <param name="columns">Column headings.</param>
    /// <param name="rows">Cells.</param>
    public void Table(string[] columns, IEnumerable<string[]> rows)
    {
        var table = new Table().Border(TableBorder.None);
        table.AddColumns(columns);
        foreach (string[] cells in rows)
        {
            table.AddRow([.. cells.Select(Markup.Escape)]);
        }

        ConsoleOf(standard).Write(table);
    }

    /// <summary>Prints a table with a last column that is left out if no row has a value for it.</summary>
    public void Table(string[] columns, IEnumerable<string[]> rows, string last, string?[] values)
    {
        if (values.All(value => value is null))
        {
            Table(columns, rows);
            return;
        }

        Table([.. columns, last], rows.Zip(values, string[] (row, value) => [.. row, value ?? "-"]));
    }

    /// <summary>Call before a secret or a volume's data is printed: a shell makes files public.</summary>
    public void KeepPrivate()
    {
        if (standard == Console.Out)
        {
            PrivateFile.CloseToOthers("/proc/self/fd/1");
        }
    }

    /// <summary>A remark that does not belong to the answer.</summary>
    public void Remark(string text) => error.WriteLine(text);

    /// <summary>Writes a serving process's message to standard error.</summary>
    public static void Note(string text) => Console.Error.WriteLine(text);

    /// <summary>Writes a prompt; the user answers on the same line.</summary>
    public void Ask(string text)
    {
        error.Write(text);
        error.Flush();
    }

    /// <summary>A progress display; null with --json or without a terminal.</summary>
    public Progress? Progress(TimeProvider time)
    {
        IAnsiConsole console = ConsoleOf(error);
        return IsJson || !console.Profile.Out.IsTerminal ? null : new Progress(console, time);
    }

    /// <summary>Writes text unchanged: JSON, or a script.</summary>
    public void Text(string text)
    {
        standard.WriteLine(text);
        standard.Flush();
    }

    public int Fail(ExitCode code, string message)
    {
        if (IsJson)
        {
            var report = new ErrorReport(code.ToString(), (int)code, message);
            error.WriteLine(JsonSerializer.Serialize(report, ErrorJson.Default.ErrorReport));
        }
        else
        {
            error.WriteLine($"qublk: {message}");
        }

        return (int)code;
    }

    // Without a terminal there is no width to fit into; 80 columns would break paths.
    private static IAnsiConsole ConsoleOf(TextWriter writer)
    {
        var output = new AnsiConsoleOutput(writer);
        if (output.IsTerminal)
        {
            return AnsiConsole.Create(new AnsiConsoleSettings { Out = output });
        }

        IAnsiConsole plain = AnsiConsole.Create(new AnsiConsoleSettings
        {
            Out = output, Ansi = AnsiSupport.No, ColorSystem = ColorSystemSupport.NoColors,
        });
        plain.Profile.Width = RedirectedWidth;
        return plain;
    }
}
