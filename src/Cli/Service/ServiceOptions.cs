using System.CommandLine;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Service;

/// <summary>The options that define a service.</summary>
internal sealed class ServiceOptions
{
    /// <summary>The value that takes a part away.</summary>
    public const string None = "none";

    private readonly Option<string[]> _volumes = new("--volume")
    {
        Description = "A volume, and where its filesystem is mounted; repeat it for more",
        HelpName = "NAME[:PATH]",
    };

    private readonly Option<string[]> _units = new("--unit")
    {
        Description = "A systemd unit; repeat it for more, in the order of their start", HelpName = "UNIT",
    };

    private readonly Option<string?> _address = new("--address")
    {
        Description = "An IP address that follows the service", HelpName = "ADDRESS[/BITS]",
    };

    private readonly Option<string?> _check = new("--check")
    {
        Description = "A port that must accept connections, or a oneshot unit that must succeed",
        HelpName = "tcp:PORT|unit:NAME",
    };

    public static ServiceVolume VolumeOf(string text) =>
        text.Split(':', 2) is [string volume, string mount] ? new(volume, mount) : new(text);

    /// <summary>How two definitions differ, under the keys of a volume file.</summary>
    public static IEnumerable<Difference> DifferencesOf(ServiceDefinition now, ServiceDefinition wanted) =>
        Difference.Among(
            ("volumes", string.Join(' ', now.Volumes), string.Join(' ', wanted.Volumes)),
            ("units", string.Join(' ', now.Units), string.Join(' ', wanted.Units)),
            ("address", now.Address, wanted.Address ?? ""), ("check", now.Check, wanted.Check ?? ""));

    public static ServiceRequest RequestOf(string name, ServiceDefinition service, string? node) => new()
    {
        Name = name, Node = node,
        Volumes = service.Volumes, Units = service.Units, Address = service.Address, Check = service.Check,
    };

    public Command AddTo(Command command, CompletionNames names, bool needsVolume)
    {
        _volumes.Required = needsVolume;
        _volumes.CompletionSources.Add(_ => names.Volumes);
        foreach (Option option in (Option[])[_volumes, _units, _address, _check])
        {
            command.Options.Add(option);
        }

        return command;
    }

    /// <param name="before">Gives the parts for which no option is given.</param>
    public ServiceDefinition Read(AdminSession session, ServiceDefinition? before)
    {
        string[]? List(Option<string[]> option) => session.Value(option) is [_, ..] given
            ? [.. given.SelectMany(list => list.Split(','))] : null;
        string? Text(Option<string?> option, string? old) =>
            (session.Value(option) ?? old) is not None and var text ? text : null;
        return ServiceRequest.Plain(new()
        {
            Volumes = List(_volumes)?.Select(VolumeOf).ToArray() ?? before?.Volumes ?? [],
            Units = List(_units)?.Where(unit => unit != None).ToArray() ?? before?.Units ?? [],
            Address = Text(_address, before?.Address), Check = Text(_check, before?.Check),
        });
    }
}
