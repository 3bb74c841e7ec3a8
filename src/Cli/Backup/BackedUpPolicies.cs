using System.Text.Json;
using System.Text.Json.Serialization;
using Ublk.Backups;
using Ublk.Cli.Service;
using Ublk.Cli.Snapshot;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Backup;

/// <summary>A volume's schedules and service, as a backup keeps them.</summary>
/// <param name="Schedules">Its own, which have no name, and the named ones.</param>
internal sealed record BackedUpPolicies(
    IReadOnlyList<NamedSchedule> Schedules, ServiceRequest? Service = null)
{
    public static async Task<BackedUpPolicies> OfAsync(
        VolumeView volume, AdminClient cluster, CancellationToken ended)
    {
        return new BackedUpPolicies(
            [
                .. volume.AllSchedules().Select(one => one with
                {
                    Volumes = one.Name is null ? null : one.Volumes, LastRun = null,
                    Backups = one.Backups is null
                        ? null : one.Backups with { Node = null, IsStranded = null },
                }),
            ],
            volume.Service is not { } name ? null : ServiceOptions.RequestOf(
                name, await cluster.CallAsync(ServiceApi.Service.For(name), ended) with { Hosts = null },
                node: null));
    }

    /// <summary>What a backup has kept; nothing if an older release has made it.</summary>
    /// <exception cref="DamageException">The text is not valid.</exception>
    public static BackedUpPolicies Of(Manifest manifest)
    {
        try
        {
            BackedUpPolicies? found = manifest.Source.Policies is not { } text ? new([])
                : JsonSerializer.Deserialize(text, BackedUpPoliciesJson.Default.BackedUpPolicies);
            static bool IsOfOneKind(NamedSchedule? one) =>
                one is { Snapshots: null, Backups: not null } or { Snapshots: not null, Backups: null };
            return found is not null && found.Schedules.All(IsOfOneKind) ? found
                : throw new JsonException("a schedule is for snapshots or for backups");
        }
        catch (JsonException wrong)
        {
            throw new DamageException(
                $"the schedules in backup {manifest.Id} are not valid: {wrong.Message}");
        }
    }

    /// <summary>The commands that give a restored volume the schedules which its labels do not.</summary>
    /// <param name="present">The named schedules of today. Their former counts might delete backups.</param>
    public IEnumerable<string> LinesFor(
        string original, string restored, IReadOnlyList<NamedSchedule> present) =>
        from one in Schedules
        where one.Name is null || one.Volumes?.Contains(original, StringComparer.Ordinal) == true
        let now = present.FirstOrDefault(one.IsSameAs)
        let volumes = (now?.Volumes ?? []).Union([restored], StringComparer.Ordinal)
        select ScheduleWords.LineOf((now ?? one) with { Volumes = [.. volumes] });

    /// <summary>Whether a backup schedule or the service has another volume by its name.</summary>
    public bool Lists(string volume) => Service?.Volumes.Any(one => one.Volume == volume) == true ||
        Schedules.Any(one => one.Backups is not null &&
            one.Volumes?.Contains(volume, StringComparer.Ordinal) == true);

    /// <summary>Null if there is nothing to keep.</summary>
    public string? ToText() => this is { Schedules: [], Service: null } ? null
        : JsonSerializer.Serialize(this, BackedUpPoliciesJson.Default.BackedUpPolicies);
}

// The default encoder writes only ASCII. Members of later releases are skipped.
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, Converters = [typeof(WordConverter<Period>)])]
[JsonSerializable(typeof(BackedUpPolicies))]
internal sealed partial class BackedUpPoliciesJson : JsonSerializerContext;
