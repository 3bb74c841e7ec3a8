namespace Ublk.Common;

/// <summary>Words as people type them.</summary>
internal static class Spelling
{
    /// <summary>
    /// The truth values of YAML, with those that Ansible's users write; null for another text.
    /// </summary>
    public static bool? TruthOf(string? text) => text?.ToUpperInvariant() switch
    {
        "TRUE" or "YES" or "ON" => true,
        "FALSE" or "NO" or "OFF" => false,
        _ => null,
    };

    /// <summary>Asks whether the closest known word was meant; null if none is close.</summary>
    public static string? Suggest(string typed, IEnumerable<string> known)
    {
        string plain = Plain(typed);
        int allowed = Math.Clamp(plain.Length / 3, 1, 2);
        string? closest = known.Select(word => (Word: word, Slips: SlipsBetween(plain, Plain(word))))
            .Where(one => one.Word != typed && one.Slips <= allowed && one.Slips < plain.Length)
            .OrderBy(one => one.Slips).Select(one => one.Word).FirstOrDefault();
        return closest is null ? null : $"did you mean '{closest}'?";
    }

    /// <summary>A complaint about a word, followed by the suggestion if there is one.</summary>
    public static string WithSuggestion(string complaint, string typed, IEnumerable<string> known) =>
        Suggest(typed, known) is { } question ? $"{complaint}; {question}" : complaint;

    /// <summary>Makes block-size, block_size and blockSize equal; each is usual in some tool.</summary>
    public static string Plain(string word) =>
        string.Concat(word.Trim().Where(letter => letter is not ('-' or '_'))).ToUpperInvariant();

    // A slip is a wrong, missing or added letter, two swapped ones, or the missing end of a word.
    private static int SlipsBetween(string typed, string word)
    {
        if (typed.Length >= 3 && typed != word && word.StartsWith(typed, StringComparison.Ordinal))
        {
            return 1;
        }

        int[] older = [], last = [.. Enumerable.Range(0, word.Length + 1)];
        for (int i = 1; i <= typed.Length; i++)
        {
            int[] row = new int[word.Length + 1];
            row[0] = i;
            for (int j = 1; j <= word.Length; j++)
            {
                int replacing = last[j - 1] + (typed[i - 1] == word[j - 1] ? 0 : 1);
                row[j] = Math.Min(replacing, Math.Min(last[j], row[j - 1]) + 1);
                if (i > 1 && j > 1 && typed[i - 1] == word[j - 2] && typed[i - 2] == word[j - 1])
                {
                    row[j] = Math.Min(row[j], older[j - 2] + 1);
                }
            }

            (older, last) = (last, row);
        }

        return last[^1];
    }
}
