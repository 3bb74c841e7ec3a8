using System.Text;
using System.Text.Json.Nodes;
using Ublk.Cli.Snapshot;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <summary>Describes existing volumes as a volume file.</summary>
internal static class VolumeExport
{
    /// <summary>The file's text.</summary>
    /// <param name="volumes">The volumes; half made ones and that of a drill are left out.</param>
    /// <param name="isJson">Whether to write JSON instead of YAML.</param>
    /// <param name="services">Those whose volumes are all described are described too.</param>
    /// <param name="named">The same goes for these schedules.</param>
    public static string Of(
        IReadOnlyList<VolumeView> volumes, bool isJson, IReadOnlyList<ServiceView>? services = null,
        IReadOnlyList<NamedSchedule>? named = null)
    {
        JsonObject[] all =
        [
            .. volumes.Where(one => one is { Standing: VolumeStanding.Ready, Name: not DrillVolume.Name })
                .Where(one => (one.Standby?.Volumes[0] ?? one.Name) == one.Name).Select(Of),
        ];
        JsonObject[] whole =
        [
            .. (services ?? [])
                .Where(one => one.Volumes.Count == volumes.Count(volume => volume.Service == one.Name))
                .Select(ServiceFields.Of),
        ];
        var lists = new JsonObject { [Key.Volumes] = new JsonArray([.. all]) };
        if (whole.Length > 0)
        {
            lists[Key.Services] = new JsonArray([.. whole]);
        }

        HashSet<string> described = [.. volumes.Select(one => one.Name)];
        foreach (IGrouping<string, NamedSchedule> kind in volumes.SelectMany(one => one.AllSchedules())
            .Where(one => one.Name is null)
            .Concat((named ?? []).Where(one => described.IsSupersetOf(one.Matches ?? [])))
            .Where(one => one is not { Volumes: [], Selector: null })
            .GroupBy(ScheduleFields.ListOf, StringComparer.Ordinal))
        {
            lists[kind.Key] = new JsonArray([.. kind.Select(ScheduleFields.Of)]);
        }

        if (isJson)
        {
            return lists.ToJsonString(AdminJson.Shown.Options);
        }

        var text = new StringBuilder();
        foreach ((string key, JsonNode? list) in lists)
        {
            _ = text.Append('\n').Append(key).Append(list!.AsArray().Count == 0 ? ": []" : ":");
            foreach (JsonNode? entry in list.AsArray())
            {
                WriteYaml(text, entry!.AsObject(), "  - ");
            }
        }

        return text.ToString().TrimStart();
    }

    /// <summary>A size exactly, in the largest unit that divides it.</summary>
    public static string SizeText(long bytes)
    {
        string[] units = ["", "K", "M", "G", "T"];
        int power = Math.Min((int)long.TrailingZeroCount(bytes) / 10, units.Length - 1);
        return $"{bytes >> (10 * power)}{units[power]}";
    }

    // It gives the number of replicas, not their nodes, which a rebuild or a balance may change.
    private static JsonObject Of(VolumeView volume)
    {
        if (volume.Standby is { } standby)
        {
            return new JsonObject
            {
                [Key.Name] = volume.Name, [Key.Replicas] = volume.GoalReplicas(),
                [Key.Standby] = StandbyFields.Of(standby),
            };
        }

        var json = new JsonObject
        {
            [Key.Name] = volume.Name,
            [Key.Size] = SizeText(volume.SizeBytes),
            [Key.Replicas] = volume.GoalReplicas(),
            [Key.Quorum] = volume.GoalQuorum(),
            [Key.Checksums] = volume.HasChecksums,
            [Key.BlockSize] = volume.BlockBytes,
        };
        foreach (VolumeSetting setting in VolumeSetting.All.Where(one => one.IsExported(volume)))
        {
            json[setting.Key] = setting.WordOf(volume);
        }

        if (volume.Labels is { } labels)
        {
            json[Key.Labels] = new JsonObject(
                labels.Select(label => KeyValuePair.Create(label.Key, (JsonNode?)label.Value)));
        }

        if (volume is { Attachment: { } now, Service: null } && !now.IsOfJob())
        {
            json[Key.Attachment] = AttachmentOf(Frontends.RequestOf(now));
        }

        return json;
    }

    private static JsonObject AttachmentOf(AttachRequest request)
    {
        var attachment = new JsonObject { [Key.Node] = request.Node };
        if (request.VhostUser is { } socket)
        {
            attachment[Key.VhostUser] = socket == "" ? JsonValue.Create(true) : JsonValue.Create(socket);
        }
        else if (request.Nvme is { } host)
        {
            attachment[Key.Nvme] = host;
            if (request.NvmeSecret == "")
            {
                attachment[Key.NvmeSecret] = "none";
            }
        }
        else if (request.HasFrontends())
        {
            attachment[Key.Ublk] = request.Ublk;
            attachment[Key.Nbd] = request.Nbd is { Length: > 0 } address
                ? JsonValue.Create(address) : JsonValue.Create(request.Nbd is not null);
        }

        if (request.IsReadOnly == true)
        {
            attachment[Key.ReadOnly] = true;
        }

        if (request.IsInsecure == true || request.LeavesNbdOpen())
        {
            attachment[Key.Insecure] = true;
        }

        if (request.TlsCert is not null)
        {
            (attachment[Key.TlsCert], attachment[Key.TlsKey], attachment[Key.TlsCa]) =
                (request.TlsCert, request.TlsKey, request.TlsCa);
        }

        return attachment;
    }

    private static void WriteYaml(StringBuilder text, JsonObject mapping, string lead)
    {
        foreach ((string key, JsonNode? value) in mapping)
        {
            _ = text.Append('\n').Append(lead).Append(key).Append(':');
            lead = new string(' ', lead.Length);
            if (value is JsonObject inner)
            {
                WriteYaml(text, inner, $"{lead}  ");
            }
            else
            {
                _ = text.Append(' ').Append(Scalar(value!));
            }
        }
    }

    // Every value of JSON is one of YAML too; a simple word needs no quotes.
    private static string Scalar(JsonNode value) =>
        value is JsonValue one && one.TryGetValue(out string? word) && word != "null" &&
        Spelling.TruthOf(word) is null &&
        word.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '-' or '.' or '/')
            ? word : value.ToJsonString(AdminJson.Line.Options);
}
