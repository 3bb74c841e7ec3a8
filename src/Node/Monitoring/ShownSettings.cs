using System.Text.Json;
using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Hosting;
using Ublk.Node.Monitoring.Notify;

namespace Ublk.Node.Monitoring;

/// <summary>
/// The settings that hold no secret, each chosen here. The daemon leaves them in its run directory for
/// <c>qublk support</c>, which knows neither its options nor its environment.
/// </summary>
internal static class ShownSettings
{
    public const string FileName = "settings.json";

    public static Dictionary<string, string?> Of(NodeSettings settings) => new(StringComparer.Ordinal)
    {
        ["data"] = Path.GetFullPath(settings.Data),
        ["run"] = settings.Run,
        ["listen"] = $"{settings.Listen}",
        ["address"] = settings.Address,
        ["data-address"] = settings.DataAddress,
        ["peers"] = string.Join(',', settings.Peers),
        ["window"] = Sizes.Format(settings.WindowBytes),
        ["backlog"] = settings.BacklogBytes > 0 ? Sizes.Format(settings.BacklogBytes) : "off",
        ["volatile"] = ValueWords.Of(settings.Volatile),
        ["pacing"] = ValueWords.Of(settings.Pacing),
        ["polling"] = ValueWords.Of(settings.Polling),
        ["batching"] = ValueWords.Of(settings.Batching),
        ["hot-set"] = Sizes.Format(settings.HotSetBytes),
        ["fast-records"] = ValueWords.Of(settings.FastRecords),
        ["direct"] = ValueWords.Of(settings.Direct),
        ["loops"] = $"{settings.Loops}",
        ["processor"] = settings.Processor is { } processor ? $"{processor}" : null,
        ["log"] = ValueWords.Of(settings.LogFormat),
        ["hook"] = settings.Hook,
        ["service-units"] = string.Join(',', settings.ServiceUnits),
        ["service-mounts"] = string.Join(',', settings.ServiceMounts),
        ["unit-directory"] = settings.UnitDirectory,
        ["status-timeout"] = $"{settings.StatusTimeout.TotalSeconds}s",
        ["silence"] = $"{settings.Control.SilenceMs / 1000.0}s",
        ["rebuild-slots"] = $"{settings.Control.RebuildSlots}",
        ["rebuild"] = settings.Control.RebuildMs > 0 ? $"{settings.Control.RebuildMs / 1000}s" : "never",
        ["orphans"] = settings.OrphanLife is { } life ? $"{life.TotalSeconds}s" : "never",
        ["snapshot-room"] = $"{settings.SnapshotRoom}",
        ["keep-free"] = $"{settings.KeepFree}",
        ["certificates"] = $"{settings.CertificateLife.TotalSeconds}s",
        ["drills"] = ValueWords.Of(settings.Drills),
        ["web"] = settings.Web?.ToString() ?? "off",
        ["remote"] = settings.Remote?.ToString() ?? "off",
        ["nvme"] = settings.Nvme?.ToString() ?? "off",
        ["notify"] = string.Join(", ", settings.Notify.Select(Receivers.NameOf)),
        ["notify-severity"] = ValueWords.Of(settings.NotifySeverity),
        ["telemetry"] = ValueWords.Of(settings.Telemetry),
    };

    public static string TextOf(Dictionary<string, string?> settings) =>
        JsonSerializer.Serialize(settings, SettingsJson.Default.Settings);

    /// <summary>Writes them to the run directory. No daemon fails to start for want of this file.</summary>
    public static void Keep(NodeSettings settings)
    {
        try
        {
            WholeFile.Write(Path.Combine(settings.Run, FileName), TextOf(Of(settings)));
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            // 'qublk support' says that they are missing.
        }
    }

    /// <exception cref="IOException">No daemon has run since the host booted.</exception>
    /// <exception cref="JsonException">The file is damaged.</exception>
    public static Dictionary<string, string?> Read(string run) => JsonSerializer.Deserialize(
        File.ReadAllBytes(Path.Combine(run, FileName)), SettingsJson.Default.Settings) ?? [];
}

[JsonSourceGenerationOptions(WriteIndented = true)]
[JsonSerializable(typeof(Dictionary<string, string?>), TypeInfoPropertyName = "Settings")]
internal sealed partial class SettingsJson : JsonSerializerContext;
