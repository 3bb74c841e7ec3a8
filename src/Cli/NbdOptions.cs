using System.CommandLine;
using System.CommandLine.Parsing;
using System.Text;
using Ublk.Cli.Local;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Frontend.Nbd;

namespace Ublk.Cli;

/// <summary>Options for serving NBD clients: address and certificates.</summary>
internal sealed class NbdOptions
{
    private const string Place = "the path of a unix socket, or HOST:PORT";

    // Only for an export beside a device; 'local export' has its own option for names.
    private readonly Option<string>? _name;
    private readonly TlsFileOptions _tls = new();

    /// <summary>Creates the options.</summary>
    /// <param name="description">Help text of --nbd.</param>
    /// <param name="isRequired">Whether NBD is the only frontend.</param>
    private NbdOptions(string description, bool isRequired)
    {
        Address = new Option<string?>("--nbd")
        {
            Description = description, HelpName = "SOCKET|HOST:PORT", Required = isRequired,
        };
        _name = isRequired ? null : NameOption();
        Address.Validators.Add(result =>
        {
            if (AttachOptions.TryGet(result.GetValueOrDefault<string>, out string? text) &&
                text is not null && !NbdAddress.TryParse(text, out _, out string? problem))
            {
                result.AddError($"{Address.Name}: {problem}");
            }
        });
    }

    /// <summary>For commands that serve NBD clients only.</summary>
    public static NbdOptions Alone() => new($"Where to listen: {Place}", isRequired: true);

    /// <summary>For commands that also serve a device.</summary>
    public static NbdOptions BesideDevice() =>
        new($"Also let NBD clients read it: {Place}", isRequired: false);

    public Option<string?> Address { get; }

    /// <summary>Adds the options to a command.</summary>
    public void AddTo(Command command)
    {
        command.Options.Add(Address);
        if (_name is not null)
        {
            command.Options.Add(_name);
            command.Validators.Add(result =>
            {
                if (result.GetResult(_name) is { Implicit: false } && !IsGiven(result))
                {
                    result.AddError($"{_name.Name} requires {Address.Name}");
                }
            });
        }

        _tls.AddTo(command, Address);
        command.Validators.Add(result =>
        {
            if (result.GetResult(Address) is { Tokens: [var text] } && NbdAddress.IsTcp(text.Value) &&
                !_tls.IsDecided(result))
            {
                result.AddError($"{NbdAddress.RiskOf(text.Value)}; {RequestRules.NbdProtections}");
            }
        });
    }

    /// <summary>Whether an address was named.</summary>
    public bool IsGiven(CommandResult result) => result.GetResult(Address) is not null;

    /// <summary>The parsed options; null without --nbd.</summary>
    public NbdOffer? Read(ParseResult parse)
    {
        if (parse.GetValue(Address) is not { } text ||
            !NbdAddress.TryParse(text, out NbdAddress? address, out _))
        {
            return null;
        }

        return new NbdOffer
        {
            Address = address!,
            Name = _name is null ? "" : parse.GetValue(_name)!,
            Tls = _tls.Read(parse),
        };
    }

    /// <summary>Whether this is a valid export name.</summary>
    public static bool IsName(string name) => Encoding.UTF8.GetByteCount(name) <= NbdExport.MaxTextBytes;

    private static Option<string> NameOption()
    {
        var name = new Option<string>("--nbd-name", "--name")
        {
            Description = "Export name; clients can also use an empty name",
            DefaultValueFactory = _ => "",
        };
        AttachOptions.Range(name, value => IsName(value ?? ""), $"at most {NbdExport.MaxTextBytes} bytes");
        return name;
    }
}
