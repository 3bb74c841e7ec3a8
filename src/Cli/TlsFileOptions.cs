using System.CommandLine;
using System.CommandLine.Parsing;
using Ublk.Cli.Local;
using Ublk.Common;

namespace Ublk.Cli;

/// <summary>The three files that give NBD clients TLS, or the choice against it.</summary>
internal sealed class TlsFileOptions
{
    private readonly Option<string?> _certificate = new("--tls-cert")
    {
        Description = "Server certificate (PEM); NBD clients must then use TLS and present a certificate",
        HelpName = "FILE",
    };

    private readonly Option<string?> _key = new("--tls-key")
    {
        Description = "Private key of the server certificate (PEM)", HelpName = "FILE",
    };

    private readonly Option<string?> _authority = new("--tls-ca")
    {
        Description = "Certificates of the CA that issues client certificates (PEM)", HelpName = "FILE",
    };

    public Option<bool> Insecure { get; } = InsecureOption();

    public static Option<bool> InsecureOption() => new("--insecure")
    {
        Description = "Serve NBD over TCP without TLS, to anyone who can connect",
    };

    /// <summary>Whether the operator has decided for TLS or against it.</summary>
    public bool IsDecided(CommandResult result) =>
        result.GetResult(_certificate) is not null || IsInsecure(result);

    /// <summary>Adds the options to a command.</summary>
    public void AddTo(Command command, Option address)
    {
        Option<string?>[] files = [_certificate, _key, _authority];
        foreach (Option<string?> file in files)
        {
            AttachOptions.Range(file, path => path is not "", "the path of a file");
            command.Options.Add(file);
        }

        command.Options.Add(Insecure);
        command.Validators.Add(result =>
        {
            Option[] given = [.. files.Where(file => result.GetResult(file) is not null)];
            if (given.Length is 1 or 2)
            {
                result.AddError($"{_certificate.Name}, {_key.Name} and {_authority.Name} are used together");
            }

            if (given.Length > 0 && result.GetResult(address) is null)
            {
                result.AddError($"{given[0].Name} requires {address.Name}");
            }

            if (IsInsecure(result) && (given.Length > 0 || result.GetResult(address) is null))
            {
                result.AddError($"{Insecure.Name} is for {address.Name} without TLS");
            }
        });
    }

    /// <summary>The files as absolute paths; null if none were given.</summary>
    public ExportTlsFiles? Read(ParseResult parse) => parse.GetValue(_certificate) is { } certificate
        ? new ExportTlsFiles(
            Path.GetFullPath(certificate), Path.GetFullPath(parse.GetValue(_key)!),
            Path.GetFullPath(parse.GetValue(_authority)!))
        : null;

    private bool IsInsecure(CommandResult result) => result.GetResult(Insecure) is { } given &&
        AttachOptions.TryGet(given.GetValueOrDefault<bool>, out bool isSet) && isSet;
}
