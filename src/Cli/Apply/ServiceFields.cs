using System.Text.Json.Nodes;
using Ublk.Cli.Service;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <summary>The key 'services' of a volume file.</summary>
internal static class ServiceFields
{
    private static readonly string[] s_keys =
    [
        Key.Name, Key.State, Key.Volumes, Key.MountOptions, Key.Units, Key.Address, Key.Check, Key.Hosts,
        Key.StartTimeout, Key.StopTimeout, Key.MaxRestarts, Key.Node,
    ];

    public static List<VolumeSpec> Read(FileFields top, FileProblems problems)
    {
        List<VolumeSpec> services = [];
        var names = new HashSet<string>(StringComparer.Ordinal);
        foreach (FileValue.Mapping item in top.Mappings(Key.Services, $"'{Key.Name}' and '{Key.Volumes}'"))
        {
            var fields = new FileFields(item, s_keys, problems);
            VolumeSpec service = ServiceOf(fields);
            fields.Refuse(Key.Name, !names.Add(service.Name)
                ? $"service {service.Name} is described twice; remove one" : null);
            services.Add(service);
        }

        return services;
    }

    public static JsonObject Of(ServiceView service)
    {
        static JsonArray ListOf(IEnumerable<string> texts) => new([.. texts.Select(text => (JsonNode)text)]);
        Dictionary<string, JsonNode?> all = new(StringComparer.Ordinal)
        {
            [Key.Name] = service.Name,
            [Key.Volumes] = ListOf(service.Volumes.Select(one => $"{one}")),
            [Key.MountOptions] = service.MountOptions,
            [Key.Units] = ListOf(service.Units),
            [Key.Address] = service.OtherAddresses is null ? service.Address : ListOf(service.Addresses()),
            [Key.Check] = service.Check,
            [Key.Hosts] = service.Hosts is null ? null : ListOf(service.Hosts),
            [Key.StartTimeout] = service.StartSeconds is { } start ? $"{start}s" : null,
            [Key.StopTimeout] = service.StopSeconds is { } stop ? $"{stop}s" : null,
            [Key.MaxRestarts] = service.MaxRestarts,
        };
        return new(all.Where(one => one.Value is not null));
    }

    private static VolumeSpec ServiceOf(FileFields fields)
    {
        string name = fields.Name(Key.Name) ?? "";
        bool isAbsent = fields.Word<EntryState>(Key.State) == EntryState.Absent;
        string[] addresses = fields.Texts(Key.Address), mountOptions = fields.Texts(Key.MountOptions);
        var service = new ServiceDefinition
        {
            Volumes = [.. fields.Texts(Key.Volumes).Select(ServiceOptions.VolumeOf)],
            Units = fields.Texts(Key.Units),
            MountOptions = mountOptions is [] ? null : string.Join(',', mountOptions),
            Address = addresses.FirstOrDefault(), OtherAddresses = [.. addresses.Skip(1)],
            Check = fields.Text(Key.Check), Hosts = fields.Texts(Key.Hosts),
            StartSeconds = fields.Seconds(Key.StartTimeout), StopSeconds = fields.Seconds(Key.StopTimeout),
            MaxRestarts = fields.Number(Key.MaxRestarts, ServiceRules.MostRestarts, least: 0),
        };
        fields.Refuse(Key.Name,
            isAbsent ? null : StandbyFields.ProblemOf(() => service = ServiceRequest.Plain(service)));
        string? node = fields[Key.Node] is null ? null : fields.Name(Key.Node);
        return new VolumeSpec
        {
            Name = name, IsAbsent = isAbsent, Lines = fields.Lines,
            Service = ServiceOptions.RequestOf(name, service, node),
        };
    }
}
