using System.Text;

namespace Ublk.Backups.Packs;

/// <summary>The form of an index: lines of words, so that restore.sh can read it.</summary>
internal static class IndexText
{
    private const int CharactersShown = 40;

    public static IEnumerable<string[]> LinesOf(ReadOnlySpan<byte> text) => Encoding.ASCII.GetString(text)
        .Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => line.Split(' '));

    public static DamageException Bad(string[] words) => new(
        $"its line '{string.Concat(string.Join(' ', words).Where(letter => !char.IsControl(letter))
            .Take(CharactersShown))}' is not valid");
}
