namespace Ublk.Cli.Apply;

/// <summary>A value in a JSON or YAML file.</summary>
/// <param name="Line">Where it begins, from 1.</param>
internal abstract record FileValue(int Line)
{
    /// <summary>Deepest nesting. A volume file needs 4 levels; the limit protects the stack.</summary>
    public const int MaxDepth = 16;

    /// <summary>A string, number or truth value, as it is written; null for none.</summary>
    public sealed record Scalar(int Line, string? Text) : FileValue(Line);

    public sealed record Sequence(int Line, IReadOnlyList<FileValue> Items) : FileValue(Line);

    /// <summary>Keys and their values, in the order of the file and with any repeated keys.</summary>
    public sealed record Mapping(int Line, IReadOnlyList<FileEntry> Entries) : FileValue(Line);
}

/// <summary>A key and its value.</summary>
internal sealed record FileEntry(int Line, string Key, FileValue Value);

/// <summary>Something that is wrong in a file, or cannot be done.</summary>
/// <param name="Line">Where, from 1.</param>
/// <param name="Text">What is wrong, and what mends it.</param>
internal sealed record FileProblem(int Line, string Text)
{
    /// <summary>Whether the file is carried out all the same.</summary>
    public bool IsWarning { get; init; }
}

/// <summary>A file is neither JSON nor YAML.</summary>
internal sealed class FileSyntaxException(long line, string message) : Exception(message)
{
    public FileProblem Problem => new((int)line, Message);
}
