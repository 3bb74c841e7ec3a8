namespace Ublk.Node.Common;

/// <summary>
/// Files of a memory filesystem that a reader sees as they were or as they are, never a part. Those that have
/// to outlive a loss of power are <see cref="DurableFile"/>s.
/// </summary>
internal static class WholeFile
{
    /// <summary>Puts a file in the place of another, or where there is none.</summary>
    /// <param name="path">Its path.</param>
    /// <param name="text">What it is to hold.</param>
    public static void Write(string path, string text)
    {
        File.WriteAllText($"{path}.new", text);
        File.Move($"{path}.new", path, overwrite: true);
    }
}
