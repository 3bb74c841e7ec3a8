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
        [Key.Name, Key.State, Key.Volumes, Key.Units, Key.Address, Key.Check, Key.Node];

    public static List<VolumeSpec> Read(FileFields top, FileProblems problems)
    {
        IReadOnlyList<FileValue>? items = (top[Key.Services] as FileValue.Sequence)?.Items;
        bool isList = top[Key.Services] is null || items?.All(one => one is FileValue.Mapping) == true;
        top.Refuse(Key.Services, isList ? null
            : $"write a list of services, each with keys such as '{Key.Name}' and '{Key.Volumes}'");
        List<VolumeSpec> services = [];
        var names = new HashSet<string>(StringComparer.Ordinal);
        foreach (FileValue.Mapping item in items?.OfType<FileValue.Mapping>() ?? [])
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
        var json = new JsonObject
        {
            [Key.Name] = service.Name,
            [Key.Volumes] = new JsonArray([.. service.Volumes.Select(one => (JsonNode)$"{one}")]),
            [Key.Units] = new JsonArray([.. service.Units.Select(unit => (JsonNode)unit)]),
        };
        if (service.Address is not null)
        {
            json[Key.Address] = service.Address;
        }

        if (service.Check is not null)
        {
            json[Key.Check] = service.Check;
        }

        return json;
    }

    private static VolumeSpec ServiceOf(FileFields fields)
    {
        string name = fields.Name(Key.Name) ?? "";
        bool isAbsent = fields.Word<EntryState>(Key.State) == EntryState.Absent;
        var service = new ServiceDefinition
        {
            Volumes = [.. fields.Texts(Key.Volumes).Select(ServiceOptions.VolumeOf)],
            Units = fields.Texts(Key.Units),
            Address = fields.Text(Key.Address), Check = fields.Text(Key.Check),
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
