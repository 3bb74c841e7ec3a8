using System.CommandLine;
using Ublk.Node.Common;

namespace Ublk.Node.Cli;

/// <summary>The three files with which NBD clients are served over TLS.</summary>
internal sealed class TlsFileOptions
{
    private readonly Option<string?> _certificate = new("--tls-cert")
    {
        Description = "Certificate of this server, PEM: NBD clients have to use TLS, and to show one, too",
        HelpName = "FILE",
    };

    private readonly Option<string?> _key = new("--tls-key")
    {
        Description = "Key of that certificate, PEM", HelpName = "FILE",
    };

    private readonly Option<string?> _authority = new("--tls-ca")
    {
        Description = "Certificates of the authority that issues those of clients, PEM", HelpName = "FILE",
    };

    /// <summary>Adds them to a command.</summary>
    /// <param name="command">The command.</param>
    /// <param name="address">Its option without which they make no sense.</param>
    public void AddTo(Command command, Option address)
    {
        Option<string?>[] files = [_certificate, _key, _authority];
        foreach (Option<string?> file in files)
        {
            AttachOptions.Range(file, path => path is not "", "the path of a file");
            command.Options.Add(file);
        }

        command.Validators.Add(result =>
        {
            Option[] given = [.. files.Where(file => result.GetResult(file) is not null)];
            if (given.Length is 1 or 2)
            {
                result.AddError($"{_certificate.Name}, {_key.Name} and {_authority.Name} go together");
            }

            if (given.Length > 0 && result.GetResult(address) is null)
            {
                result.AddError($"{given[0].Name} goes only with {address.Name}");
            }
        });
    }

    /// <summary>What the user named, as whole paths; null when nothing.</summary>
    /// <param name="parse">The command line.</param>
    public ExportTlsFiles? Read(ParseResult parse) => parse.GetValue(_certificate) is { } certificate
        ? new ExportTlsFiles(
            Path.GetFullPath(certificate), Path.GetFullPath(parse.GetValue(_key)!),
            Path.GetFullPath(parse.GetValue(_authority)!))
        : null;
}
