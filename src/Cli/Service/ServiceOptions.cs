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

    private readonly Option<string[]> _mountOptions = new("--mount-options")
    {
        Description = "Options for its mounts, such as noatime,discard", HelpName = "OPTIONS",
    };

    private readonly Option<string[]> _units = new("--unit")
    {
        Description = "A systemd unit; repeat it for more, in the order of their start", HelpName = "UNIT",
    };

    private readonly Option<string[]> _addresses = new("--address")
    {
        Description = "An IP address that follows the service; repeat it for more",
        HelpName = "ADDRESS[/BITS][@INTERFACE]",
    };

    private readonly Option<string?> _check = new("--check")
    {
        Description = "A port that must accept connections, or a oneshot unit that must succeed",
        HelpName = "tcp:PORT|unit:NAME",
    };

    private readonly Option<string[]> _hosts = new("--hosts")
    {
        Description = "The only nodes that may run it, with commas (default: all)", HelpName = "NODES",
    };

    private readonly Option<long?> _start =
        Timeout("--start-timeout", "How long its start may take", ServiceDefinition.UsualStartSeconds);

    private readonly Option<long?> _stop = Timeout(
        "--stop-timeout", "After how long a stop kills its units", ServiceDefinition.UsualStopSeconds);

    private readonly Option<int?> _restarts = new("--max-restarts")
    {
        Description = "How often systemd may restart a unit in five minutes before the service moves " +
            $"(default: {ServiceDefinition.UsualMaxRestarts})",
        HelpName = "N",
    };

    public static ServiceVolume VolumeOf(string text) =>
        text.Split(':', 2) is [string volume, string mount] ? new(volume, mount) : new(text);

    /// <summary>How two definitions differ, under the keys of a volume file.</summary>
    public static IEnumerable<Difference> DifferencesOf(ServiceDefinition now, ServiceDefinition wanted) =>
        Difference.Among(
            [.. now.Describe().Zip(wanted.Describe(), (one, other) => (one.Key, one.Text, other.Text))]);

    public static ServiceRequest RequestOf(string name, ServiceDefinition service, string? node) =>
        service.CopyTo(new ServiceRequest { Name = name, Node = node, Volumes = [] });

    public Command AddTo(Command command, CompletionNames names, bool needsVolume)
    {
        _volumes.Required = needsVolume;
        _volumes.CompletionSources.Add(_ => names.Volumes);
        _hosts.CompletionSources.Add(_ => names.Nodes);
        foreach (Option option in
            (Option[])[_volumes, _mountOptions, _units, _addresses, _check, _hosts, _start, _stop, _restarts])
        {
            command.Options.Add(option);
        }

        return command;
    }

    /// <param name="before">Gives the parts for which no option is given.</param>
    public ServiceDefinition Read(AdminSession session, ServiceDefinition? before)
    {
        string[]? Words(Option<string[]> option) => session.Value(option) is [_, ..] given
            ? [.. given.SelectMany(list => list.Split(','))] : null;
        string[]? List(Option<string[]> option) => Words(option)?.Where(word => word != None).ToArray();
        string[] addresses = List(_addresses) ?? before?.Addresses() ?? [];
        string[] mountOptions = List(_mountOptions) ?? before?.MountOptions?.Split(',') ?? [];
        return ServiceRequest.Plain(new()
        {
            Volumes = Words(_volumes)?.Select(VolumeOf).ToArray() ?? before?.Volumes ?? [],
            MountOptions = mountOptions is [] ? null : string.Join(',', mountOptions),
            Units = List(_units) ?? before?.Units ?? [],
            Address = addresses.FirstOrDefault(), OtherAddresses = [.. addresses.Skip(1)],
            Check = (session.Value(_check) ?? before?.Check) is not None and var check ? check : null,
            Hosts = List(_hosts) ?? before?.Hosts,
            StartSeconds = session.Value(_start) ?? before?.StartSeconds,
            StopSeconds = session.Value(_stop) ?? before?.StopSeconds,
            MaxRestarts = session.Value(_restarts) ?? before?.MaxRestarts,
        });
    }

    private static Option<long?> Timeout(string name, string description, long usualSeconds) => new(name)
    {
        Description = $"{description} (default: {usualSeconds / 60}m)", HelpName = "DURATION",
        CustomParser = result => ArgumentParsers.Duration(result),
    };
}
