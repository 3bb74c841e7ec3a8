using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Volumes;

/// <summary>Log messages about volumes.</summary>
internal static partial class VolumeLog
{
    /// <summary>Publishes a volume event and logs it.</summary>
    public static void Tell(
        this ILogger log, RecentEvents events, string volume, EventKind kind, string text)
    {
        events.Add(kind, volume, text);
        Said(log, kind.LogLevel, volume, kind.Name, text);
    }

    [LoggerMessage(EventId = 1, Message = "volume {Volume}: {Kind}: {Text}")]
    public static partial void Said(ILogger log, LogLevel level, string volume, string kind, string text);

    [LoggerMessage(2, LogLevel.Warning, "volume {Volume}: {Text}", EventName = "VolumeWarning")]
    public static partial void Warned(ILogger log, string volume, string text);

    [LoggerMessage(3, LogLevel.Error, "volume {Volume} failed unexpectedly", EventName = "VolumeFailed")]
    public static partial void Failed(ILogger log, string volume, Exception failure);
}
