using Ublk.Common;

namespace Ublk.Backups.S3;

/// <summary>A place in a bucket: s3://BUCKET/PREFIX.</summary>
/// <param name="Prefix">What all keys begin with: nothing, or folders with a "/" after each.</param>
internal sealed record S3Address(string Bucket, string Prefix)
{
    private const string Scheme = "s3://";

    // S3 allows 1024 bytes for a key; the repository needs the rest.
    private const int MaxPrefixBytes = 700;

    /// <summary>Whether a text is meant as one.</summary>
    public static bool IsMeant(string text) => text.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase);

    /// <summary>Reads one. Doubled slashes, and one at the end, mean nothing, as in a path.</summary>
    /// <exception cref="CommandException">It is not usable.</exception>
    public static S3Address Parse(string text)
    {
        string rest = text[Scheme.Length..];
        string[] parts = rest.Split('/', StringSplitOptions.RemoveEmptyEntries);

        // The text is not repeated here: in s3://KEY:SECRET@BUCKET it holds the secret.
        if (parts is [] || rest[0] == '/' || !parts[0].All(IsOfBucket) || !char.IsAsciiLetterOrDigit(rest[0]))
        {
            throw new CommandException(ExitCode.Usage,
                "s3:// must be followed by a bucket's name (letters, digits, '.', '-', '_'), as in " +
                "s3://BUCKET/PREFIX",
                "the server and the keys belong in the file of --credentials-file");
        }

        // Clients and servers would resolve the dots, and so reach another place.
        string prefix = string.Concat(parts[1..].Select(folder => $"{folder}/"));
        if (parts.Any(folder => folder is "." or "..") || prefix.Any(c => char.IsControl(c) || c == '\\') ||
            System.Text.Encoding.UTF8.GetByteCount(prefix) > MaxPrefixBytes)
        {
            throw new CommandException(ExitCode.Usage,
                $"the prefix after s3://{parts[0]}/ may have at most {MaxPrefixBytes} bytes, no folder " +
                "'.' or '..', no backslash and no control character");
        }

        return new S3Address(parts[0], prefix);
    }

    public override string ToString() => $"{Scheme}{Bucket}/{Prefix}".TrimEnd('/');

    private static bool IsOfBucket(char c) => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_';
}
