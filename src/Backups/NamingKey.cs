using System.Security.Cryptography;
using System.Text;
using Ublk.Backups.Age;
using Ublk.Common;

namespace Ublk.Backups;

/// <summary>
/// The secret that names the chunks of an encrypted repository. With plain hashes as names, whoever keeps
/// the repository could tell whether it holds a file that they know. The key decrypts nothing.
/// </summary>
internal sealed class NamingKey
{
    private const string Prefix = "qublk-naming-key-";
    private const int KeyBytes = 32;

    private readonly byte[] _bytes;

    private NamingKey(byte[] bytes) => _bytes = bytes;

    public ReadOnlySpan<byte> Bytes => _bytes;

    public static NamingKey Generate() => new(RandomNumberGenerator.GetBytes(KeyBytes));

    /// <summary>Reads one key; null if the text is something else.</summary>
    public static NamingKey? Parse(string text) =>
        AgeKeyText.Bare(text).ToLowerInvariant() is var bare &&
            bare.StartsWith(Prefix, StringComparison.Ordinal) &&
        ChunkName.TryParse(bare.AsSpan(Prefix.Length), out _)
            ? new NamingKey(Convert.FromHexString(bare.AsSpan(Prefix.Length))) : null;

    /// <summary>Reads a file with one key.</summary>
    /// <exception cref="AgeException">It cannot be read, or holds something else.</exception>
    public static NamingKey ReadFile(string path)
    {
        List<NamingKey> keys = AgeKeyText.ReadFile(path, line => Parse(line) ?? throw new AgeException(
            AgeKeyText.IsSecret(line) ? "this is the restore key, not the naming key"
                : $"this is not a naming key, which is '{Prefix}' and 64 hexadecimal digits"));
        PrivateFile.CloseToOthers(path);
        return keys.TrueForAll(key => key.Bytes.SequenceEqual(keys[0].Bytes)) ? keys[0]
            : throw new AgeException($"{path} holds several naming keys; keep each in a file of its own");
    }

    /// <summary>The contents of its file.</summary>
    public byte[] ToFile() => Encoding.ASCII.GetBytes($"{Prefix}{Convert.ToHexStringLower(_bytes)}\n");

    /// <summary>Writes a file that only this user can read.</summary>
    public void WriteFile(string path) =>
        DurableFile.Replace(Path.GetFullPath(path), ToFile(), UnixFileMode.UserRead | UnixFileMode.UserWrite);

    /// <summary>Signs a text, with a key of its own, so that no chunk's name is a signature.</summary>
    public string Sign(string text) =>
        Convert.ToHexStringLower(HMACSHA256.HashData(SHA256.HashData(_bytes), Encoding.UTF8.GetBytes(text)));
}
