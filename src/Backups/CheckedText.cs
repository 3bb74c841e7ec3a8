using System.Buffers;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Ublk.Common;

namespace Ublk.Backups;

/// <summary>Something in a repository is not as it was written.</summary>
internal sealed class DamageException(string message) : IOException(message), IHasExitCode
{
    public ExitCode Code => ExitCode.BadImage;

    /// <summary>The chunk or pack that is damaged or missing; null if something else is.</summary>
    public ChunkName? Holder { get; init; }

    /// <summary>Whether that object is there, so that no listing shows the damage.</summary>
    public bool IsPresent { get; init; }

    /// <summary>The repository and the backup that cannot be restored; null if that is not known.</summary>
    public (string Repository, string Backup)? Loss { get; init; }
}

/// <summary>Takes a line of a <see cref="CheckedText"/>.</summary>
internal delegate void LineReader(ReadOnlySpan<char> key, ReadOnlySpan<char> value);

/// <summary>
/// The form of a repository's own files: a line with their kind and format, lines of "KEY VALUE", and a last
/// line with the SHA-256 of all before it. With a naming key, a signature stands before that line.
/// </summary>
internal static class CheckedText
{
    /// <summary>The newest format, which every run writes. All earlier ones stay readable.</summary>
    public const int NewestFormat = 2;

    private const string SumKey = "sha256 ";
    private const string SignatureKey = "signature ";
    private const int MaxLineBytes = 1024;

    public static ReadOnlyMemory<byte> Write(
        string kind, int format, IEnumerable<string> lines, NamingKey? key = null)
    {
        var text = new ArrayBufferWriter<byte>(MaxLineBytes);
        foreach (string line in lines.Prepend($"{kind} {format}"))
        {
            _ = Encoding.UTF8.GetBytes(line, text);
            text.Write("\n"u8);
        }

        text.Write(key is null ? [] : SignatureOf(text.WrittenSpan, key));
        text.Write(SumLineOf(text.WrittenSpan));
        return text.WrittenMemory;
    }

    /// <summary>Checks a file, and hands over the lines between its first and its last.</summary>
    /// <returns>Its format.</returns>
    /// <exception cref="DamageException">It is damaged; the message says how.</exception>
    /// <exception cref="CommandException">It has a later format.</exception>
    public static int Read(ReadOnlySpan<byte> file, string kind, LineReader take)
    {
        int bodyBytes = file.Length - (SumKey.Length + ChunkName.Digits + 1);
        if (bodyBytes <= 0 || !file[bodyBytes..].SequenceEqual(SumLineOf(file[..bodyBytes])))
        {
            throw new DamageException(file.EndsWith("\r\n"u8)
                ? "its line ends were changed to CRLF; copy the repository again, as binary files"
                : "its checksum does not match");
        }

        int format = 0;
        Span<char> buffer = stackalloc char[MaxLineBytes];
        foreach (Range range in file[..(bodyBytes - 1)].Split((byte)'\n'))
        {
            ReadOnlySpan<char> line =
                Encoding.UTF8.TryGetChars(file[range], buffer, out int length) ? buffer[..length] : [];
            int space = line.IndexOf(' ');
            if (space <= 0 || (range.Start.Value == 0 && !line[..space].SequenceEqual(kind)))
            {
                throw new DamageException($"it is not a file of the kind {kind}");
            }

            if (range.Start.Value > 0)
            {
                take(line[..space], line[(space + 1)..]);
            }
            else if (!int.TryParse(line[(space + 1)..], NumberStyles.None, null, out format) ||
                format is < 1 or > NewestFormat)
            {
                throw new CommandException(ExitCode.Unsupported,
                    $"the repository has a file of format '{line}', and this program " +
                    $"knows only the formats 1 to {NewestFormat}",
                    "use the release that wrote it, or a later one");
            }
        }

        return format;
    }

    /// <summary>Whether a file that <see cref="Read"/> has accepted was written with this key.</summary>
    public static bool IsSigned(ReadOnlySpan<byte> file, NamingKey key)
    {
        int signedBytes = file.Length - (SumKey.Length + SignatureKey.Length + (2 * (ChunkName.Digits + 1)));
        return signedBytes > 0 && file[signedBytes..].StartsWith(SignatureOf(file[..signedBytes], key));
    }

    private static byte[] SignatureOf(ReadOnlySpan<byte> body, NamingKey key) => Encoding.ASCII.GetBytes(
        $"{SignatureKey}{key.Sign(Convert.ToHexStringLower(SHA256.HashData(body)))}\n");

    private static byte[] SumLineOf(ReadOnlySpan<byte> body) =>
        Encoding.ASCII.GetBytes($"{SumKey}{Convert.ToHexStringLower(SHA256.HashData(body))}\n");
}
