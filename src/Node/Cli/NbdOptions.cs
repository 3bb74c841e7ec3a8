using System.CommandLine;
using System.CommandLine.Parsing;
using System.Text;
using Ublk.Frontend.Nbd;
using Ublk.Node.Common;

namespace Ublk.Node.Cli;

/// <summary>The options of whatever serves NBD clients: where, and with which certificates.</summary>
internal sealed class NbdOptions
{
    private const string Place = "the path of a unix socket, or HOST:PORT";

    // Beside a device; where NBD is the only way, exports have a name each.
    private readonly Option<string>? _name;
    private readonly TlsFileOptions _tls = new();

    /// <summary>Makes them.</summary>
    /// <param name="description">What --nbd says of itself.</param>
    /// <param name="isRequired">Whether there is no other way to what is served.</param>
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

    /// <summary>For what is served to NBD clients only.</summary>
    public static NbdOptions Alone() => new($"Where to listen: {Place}", isRequired: true);

    /// <summary>For what is a device, too.</summary>
    public static NbdOptions BesideDevice() =>
        new($"Serve the same to NBD clients, too, in the same order of writes: {Place}", isRequired: false);

    public Option<string?> Address { get; }

    /// <summary>Adds them to a command.</summary>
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
                    result.AddError($"{_name.Name} goes only with {Address.Name}");
                }
            });
        }

        _tls.AddTo(command, Address);
    }

    /// <summary>Whether an address was named.</summary>
    public bool IsGiven(CommandResult result) => result.GetResult(Address) is not null;

    /// <summary>What the user asked for; null when nothing.</summary>
    /// <param name="parse">The command line.</param>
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

    /// <summary>Whether an export can be called so.</summary>
    public static bool IsName(string name) => Encoding.UTF8.GetByteCount(name) <= NbdExport.MaxTextBytes;

    private static Option<string> NameOption()
    {
        var name = new Option<string>("--nbd-name")
        {
            Description = "Name of the export; clients get it by an empty name, too",
            DefaultValueFactory = _ => "",
        };
        AttachOptions.Range(name, value => IsName(value ?? ""), $"at most {NbdExport.MaxTextBytes} bytes");
        return name;
    }
}
