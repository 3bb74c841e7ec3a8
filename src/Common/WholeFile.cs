namespace Ublk.Common;

/// <summary>
/// Replaces files on a memory filesystem atomically. For files that must survive a power loss, use
/// <see cref="DurableFile"/>.
/// </summary>
internal static class WholeFile
{
    /// <summary>The text of a file, without its last line break; null if it cannot be read.</summary>
    public static string? Read(string path)
    {
        try
        {
            return File.Exists(path) ? File.ReadAllText(path).TrimEnd('\n') : null;
        }
        catch (Exception missing) when (missing is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Creates or replaces a file.</summary>
    /// <param name="text">The new content.</param>
    public static void Write(string path, string text)
    {
        File.WriteAllText($"{path}.new", text);
        File.Move($"{path}.new", path, overwrite: true);
    }
}
