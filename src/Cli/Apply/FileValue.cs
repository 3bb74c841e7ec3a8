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
internal sealed record FileProblem(int Line, string Text);

/// <summary>The problems that the check of a file has found.</summary>
internal sealed class FileProblems
{
    // Each costs a search for what was meant, and nobody reads more.
    private const int MaxCount = 100;

    private readonly List<FileProblem> _all = [];

    public IReadOnlyList<FileProblem> All => _all;

    /// <exception cref="TooManyProblemsException">This one is the last that is noted.</exception>
    public void Add(FileProblem problem)
    {
        _all.Add(problem);
        if (_all.Count >= MaxCount)
        {
            throw new TooManyProblemsException();
        }
    }
}

/// <summary>Ends the check of a file.</summary>
internal sealed class TooManyProblemsException() : Exception("the rest of the file was not checked");

/// <summary>A file is neither JSON nor YAML, or is too large.</summary>
internal sealed class FileSyntaxException(long line, string message) : Exception(message)
{
    public FileProblem Problem => new((int)line, Message);
}
