using Ublk.Backups.Age;
using Ublk.Common;

namespace Ublk.Backups.S3;

/// <summary>
/// A credentials file: lines of NAME = VALUE, with the names of AWS's files, of its variables, or of rclone.
/// It is the only source of server and keys. No message repeats a line, as any may hold a secret.
/// </summary>
internal sealed class S3Credentials
{
    /// <summary>What a file must hold.</summary>
    public const string Form =
        "the lines 'endpoint = https://HOST', 'access_key_id = ...' and 'secret_access_key = ...'";

    private const string EndpointName = "endpoint", RegionName = "region", KeyName = "access_key_id";
    private const string SecretName = "secret_access_key", TokenName = "session_token";
    private const string AuthoritiesName = "ca_bundle";

    private static readonly string[] s_names =
        [EndpointName, KeyName, SecretName, RegionName, TokenName, AuthoritiesName];

    private readonly Dictionary<string, (int Line, string Text)> _values = new(StringComparer.Ordinal);

    private S3Credentials(string path, List<(int Number, string Text)> lines)
    {
        FilePath = path;
        lines.ForEach(line => Add(line.Number, line.Text));
        if (s_names[..3].Where(name => !_values.ContainsKey(name)).ToArray() is [_, ..] missing)
        {
            throw new CommandException(
                ExitCode.Usage, $"{path} lacks {string.Join(" and ", missing)}", $"it needs {Form}");
        }

        Endpoint = new Uri(Checked(
            EndpointName, IsServer, "https://HOST or http://HOST, perhaps with :PORT, and no bucket")!);
        Region = Checked(RegionName, IsRegion, "a name such as eu-central-1") ?? "us-east-1";
        AccessKeyId = Checked(KeyName, IsWord, "ASCII without blanks")!;
        SecretAccessKey = _values[SecretName].Text;
        SessionToken = Checked(TokenName, IsWord, "ASCII without blanks");
        Authorities = Checked(AuthoritiesName, file => file[0] == '/', "the absolute path of a PEM file");
    }

    /// <summary>The file that was read.</summary>
    public string FilePath { get; }

    /// <summary>The server.</summary>
    public Uri Endpoint { get; }

    /// <summary>The region that requests are signed for.</summary>
    public string Region { get; }

    /// <summary>The name of the key.</summary>
    public string AccessKeyId { get; }

    /// <summary>The key.</summary>
    public string SecretAccessKey { get; }

    /// <summary>What belongs to a temporary key; null for a lasting one.</summary>
    public string? SessionToken { get; }

    /// <summary>The file with the authorities of the server's certificate; null for the host's.</summary>
    public string? Authorities { get; }

    /// <summary>Reads a file.</summary>
    /// <exception cref="CommandException">It cannot be read, or is not usable.</exception>
    public static S3Credentials ReadFile(string path)
    {
        try
        {
            var credentials = new S3Credentials(path, SecretFile.ReadLines(path));
            PrivateFile.CloseToOthers(path);
            return credentials;
        }
        catch (IOException e)
        {
            throw new CommandException(ExitCode.Usage, e.Message);
        }
    }

    private static bool IsServer(string text) =>
        Uri.TryCreate(text, UriKind.Absolute, out Uri? uri) &&
        uri is { Scheme: "https" or "http", UserInfo: "", PathAndQuery: "/", Fragment: "" };

    private static bool IsRegion(string text) =>
        text.Length < 64 && text[0] != '-' && text[^1] != '-' &&
        text.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_');

    private static bool IsWord(string text) => text.All(c => c is > ' ' and <= '~');

    // Null for what other programs' files have, and means nothing here.
    private static string? NameOf(string text)
    {
        string name = text.Trim().ToLowerInvariant().Replace('-', '_');
        name = name.StartsWith("export ", StringComparison.Ordinal) ? name["export ".Length..].Trim() : name;
        return (name.StartsWith("aws_", StringComparison.Ordinal) ? name["aws_".Length..] : name) switch
        {
            "endpoint_url" or "endpoint_url_s3" => EndpointName,
            "default_region" => RegionName,
            "access_key" => KeyName,
            "secret_key" => SecretName,
            "type" or "provider" or "output" => null,
            string other => other,
        };
    }

    // A secret may hold any character, so a comment begins only after a blank or the closing quote.
    private static string ValueOf(string text)
    {
        text = text.Trim();
        if (text is ['"' or '\'', ..] && text.IndexOf(text[0], 1) is > 0 and int end &&
            text[(end + 1)..].TrimStart() is [] or ['#', ..])
        {
            return text[1..end];
        }

        return text.Split([" #", "\t#"], StringSplitOptions.None)[0].TrimEnd();
    }

    private void Add(int line, string text)
    {
        if (text is ['[', .., ']'] or [';', ..])
        {
            return;
        }

        if (text.Split(['=', ':'], 2) is not [string before, string after])
        {
            throw Problem(line, $"this is not NAME = VALUE; the file needs {Form}");
        }

        if (NameOf(before) is not { } name)
        {
            return;
        }

        if (!s_names.Contains(name, StringComparer.Ordinal))
        {
            throw Problem(line, $"the name is not one of {string.Join(", ", s_names)}");
        }

        string value = ValueOf(after);
        if (value.Length > 0 && !_values.TryAdd(name, (line, value)) && _values[name].Text != value)
        {
            throw Problem(line, $"line {_values[name].Line} has another {name}; keep one profile in a file");
        }
    }

    private string? Checked(string name, Func<string, bool> isGood, string form)
    {
        if (!_values.TryGetValue(name, out (int Line, string Text) value))
        {
            return null;
        }

        if (isGood(value.Text))
        {
            return value.Text;
        }

        throw Problem(value.Line, $"{name} must be {form}");
    }

    private CommandException Problem(int line, string what) =>
        new(ExitCode.Usage, $"{FilePath}, line {line}: {what}");
}
