using Ublk.Common;

namespace Ublk.Backups.Age;

/// <summary>Keys as people type and save them. No message repeats the text, as it may be a secret.</summary>
internal static class AgeKeyText
{
    // What age-keygen prints before the public key.
    private const string Label = "public key:";
    private const string Advice = "make a key with: age-keygen -o FILE";

    /// <summary>A key without the blanks, quotes, label and comment that were copied with it.</summary>
    public static string Bare(string text)
    {
        text = text.Trim().TrimStart('#').TrimStart();
        return text[(Begins(text, Label) ? Label.Length : 0)..].Split('#')[0].Trim().Trim('"', '\'');
    }

    /// <summary>Whether a line is meant as a secret key.</summary>
    public static bool IsSecret(string line) => Begins(Bare(line), "AGE-SECRET-KEY-");

    /// <summary>Reads every key of a file.</summary>
    /// <exception cref="AgeException">The file cannot be read, has a bad line, or has no key.</exception>
    public static List<T> ReadFile<T>(string path, Func<string, T> parse)
    {
        List<(int Number, string Text)> lines;
        try
        {
            lines = SecretFile.ReadLines(path);
        }
        catch (IOException e)
        {
            throw new AgeException(e.Message);
        }

        // "age-keygen > FILE 2>&1" puts the public key beside the secret one.
        if (lines.Exists(line => IsSecret(line.Text)))
        {
            PrivateFile.CloseToOthers(path);
            _ = lines.RemoveAll(line => Begins(line.Text, Label));
        }

        List<T> keys = [];
        foreach ((int number, string text) in lines)
        {
            try
            {
                keys.Add(parse(text));
            }
            catch (AgeException e)
            {
                throw new AgeException($"{path}, line {number}: {e.Message}");
            }
        }

        return keys.Count > 0 ? keys : throw new AgeException($"{path} holds no key");
    }

    /// <summary>Why a text is not the key that is wanted.</summary>
    public static string ProblemOf(string text, bool wantsSecret)
    {
        if (Begins(text, "age-encryption.org/") || Begins(text, "-----BEGIN AGE ENCRYPTED"))
        {
            return "the file is encrypted; give it decrypted, for example as <(age -d FILE)";
        }

        if (Begins(text, "ssh-") || Begins(text, "ecdsa-") || Begins(text, "-----BEGIN"))
        {
            return $"SSH, PEM and PGP keys are not supported; {Advice}";
        }

        if (Begins(text, "AGE-PLUGIN-") || Begins(text, "AGE-SECRET-KEY-PQ-") || IsOfPlugin(text))
        {
            return $"keys of plugins and post-quantum keys are not supported; {Advice}";
        }

        return (wantsSecret, IsSecret(text), Begins(text, "age1")) switch
        {
            (true, true, _) => "the secret key is mistyped or cut off: its checksum does not match",
            (true, _, true) => "this is a public key; only the secret key, AGE-SECRET-KEY-1..., decrypts",
            (true, _, _) => "this is not a secret key, which begins with AGE-SECRET-KEY-1",
            (false, true, _) => "this is a secret key; give its public key, which age-keygen -y FILE prints",
            (false, _, true) => "the public key is mistyped or cut off: its checksum does not match",
            (false, _, _) => "this is not a public key, which begins with age1",
        };
    }

    // "age1NAME1...", and longer than the 62 characters of a plain key.
    private static bool IsOfPlugin(string text) =>
        Begins(text, "age1") && text.Length > 64 && text.LastIndexOf('1') > 4 &&
        text.All(char.IsAsciiLetterOrDigit);

    private static bool Begins(string text, string start) =>
        text.StartsWith(start, StringComparison.OrdinalIgnoreCase);
}
