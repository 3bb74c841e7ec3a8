using Microsoft.Extensions.Logging;
using Ublk.Node.Contracts;

namespace Ublk.Node.Volumes;

/// <summary>What is logged of volumes.</summary>
internal static partial class VolumeLog
{
    /// <summary>Something has happened to a volume: an event, and a record of the log.</summary>
    /// <param name="log">The log.</param>
    /// <param name="events">Those of this node.</param>
    /// <param name="volume">Its name.</param>
    /// <param name="kind">Names the kind of it, kebab-case.</param>
    /// <param name="text">For people.</param>
    public static void Tell(this ILogger log, RecentEvents events, string volume, string kind, string text)
    {
        events.Add(kind, volume, text);
        Said(log, volume, kind, text);
    }

    [LoggerMessage(1, LogLevel.Information, "volume {Volume}: {Kind}: {Text}")]
    public static partial void Said(ILogger log, string volume, string kind, string text);

    [LoggerMessage(2, LogLevel.Warning, "volume {Volume}: {Text}")]
    public static partial void Warned(ILogger log, string volume, string text);

    [LoggerMessage(3, LogLevel.Error, "volume {Volume} failed in a way that should not be")]
    public static partial void Failed(ILogger log, string volume, Exception failure);
}
