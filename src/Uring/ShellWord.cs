using System.Buffers;

namespace Ublk.Uring;

/// <summary>Words of the commands that messages advise.</summary>
public static class ShellWord
{
    private static readonly SearchValues<char> s_safe =
        SearchValues.Create("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/-_.:+@");

    /// <summary>Puts a word in single quotes unless it is safe for a shell as it is.</summary>
    public static string Quote(string word) =>
        word.Length > 0 && !word.AsSpan().ContainsAnyExcept(s_safe)
            ? word : $"'{word.Replace("'", @"'\''")}'";
}
