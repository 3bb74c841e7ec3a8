namespace Ublk.Cli.Apply;

/// <summary>
/// How much of a file has been read. An alias counts as all that it stands for, because the checks visit it
/// anew each time.
/// </summary>
/// <param name="Values">Its values, lists and mappings, without the keys.</param>
/// <param name="Letters">The characters of its keys and values.</param>
internal readonly record struct FileExtent(int Values, int Letters)
{
    /// <summary>Enough for the 10,000 volumes of a cluster; a device or an image is refused.</summary>
    public const int MaxLetters = 8 << 20;

    // 25 for each volume of a full cluster.
    private const int MaxValues = 250_000;

    // The longest path. Messages quote values.
    private const int MaxTextLetters = 4096;

    /// <exception cref="FileSyntaxException">The file is too large.</exception>
    public FileExtent With(int line, string? text, bool isKey = false) => text?.Length > MaxTextLetters
        ? throw new FileSyntaxException(line, $"a key or value has at most {MaxTextLetters} characters")
        : With(line, new FileExtent(isKey ? 0 : 1, text?.Length ?? 0));

    /// <exception cref="FileSyntaxException">The file is too large.</exception>
    public FileExtent With(int line, FileExtent more) =>
        Values + more.Values <= MaxValues && Letters + more.Letters <= MaxLetters
            ? new(Values + more.Values, Letters + more.Letters)
            : throw new FileSyntaxException(line,
                $"the file is too large: with its aliases written out, it may have {MaxValues} values and " +
                $"{MaxLetters >> 20} MiB; split it");

    public FileExtent Since(FileExtent earlier) => new(Values - earlier.Values, Letters - earlier.Letters);
}
