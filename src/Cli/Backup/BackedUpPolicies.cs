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
        NamedSchedule[] all =
        [
            new() { Snapshots = volume.SnapshotSchedule }, new() { Backups = volume.BackupSchedule },
            .. volume.Schedules ?? [],
        ];
        return new BackedUpPolicies(
            [
                .. all.Where(one => one is not { Snapshots: null, Backups: null }).Select(one => one with
                {
                    LastRun = null,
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

    /// <summary>The command that sets a schedule.</summary>
    /// <param name="volume">Whose it is, if it has no name.</param>
    public static string LineOf(NamedSchedule schedule, string volume)
    {
        string words = schedule.Name is null ? volume : NamedScheduleOptions.WordsOf(schedule);
        if (schedule.Snapshots is not { } kept)
        {
            return BackupScheduleOptions.LineOf(words, schedule.Backups!);
        }

        (string Option, int? Count)[] counts =
        [
            ("hourly", kept.Hourly), ("daily", kept.Daily), ("weekly", kept.Weekly),
            ("monthly", kept.Monthly), ("yearly", kept.Yearly),
        ];
        return $"qublk snapshot schedule set {words}" +
            string.Concat(counts.Where(one => one.Count > 0).Select(one => $" --{one.Option} {one.Count}"));
    }

    /// <summary>The commands that give a restored volume the schedules which its labels do not.</summary>
    /// <param name="present">The named schedules of today. Their former counts might delete backups.</param>
    public IEnumerable<string> LinesFor(
        string original, string restored, IReadOnlyList<NamedSchedule> present) =>
        from one in Schedules
        where one.Name is null || one.Volumes?.Contains(original, StringComparer.Ordinal) == true
        let now = present.FirstOrDefault(
            other => other.Name == one.Name && other.Backups is null == one.Backups is null)
        let volumes = (now?.Volumes ?? []).Union([restored], StringComparer.Ordinal)
        select LineOf((now ?? one) with { Volumes = [.. volumes] }, restored);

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
