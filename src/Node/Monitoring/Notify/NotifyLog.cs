using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Monitoring.Notify;

/// <summary>Log messages about troubles and notifications.</summary>
internal static partial class NotifyLog
{
    /// <summary>Publishes an event, and logs it.</summary>
    public static void Tell(
        this ILogger log, RecentEvents events, EventKind kind, string subject, string text)
    {
        events.Add(kind, subject, text);
        LogLevel level = kind.Severity switch
        {
            EventSeverity.Critical => LogLevel.Error,
            EventSeverity.Warning => LogLevel.Warning,
            _ => LogLevel.Information,
        };
        if (kind.IsAboutNode)
        {
            OfNode(log, level, kind.Name, text);
        }
        else
        {
            OfVolume(log, level, subject, kind.Name, text);
        }
    }

    [LoggerMessage(122, LogLevel.Warning, "{Receiver} does not get event {Event} ({Kind}): {Problem}")]
    public static partial void Skipped(
        ILogger log, string receiver, string @event, string kind, string problem);

    [LoggerMessage(123, LogLevel.Warning,
        "the position of {Receiver} cannot be stored, so a restart may repeat or miss events: {Problem}")]
    public static partial void Unstored(ILogger log, string receiver, string problem);

    [LoggerMessage(124, LogLevel.Error, "the events for {Receiver} cannot be read: {Problem}")]
    public static partial void Unread(ILogger log, string receiver, string problem);

    [LoggerMessage(125, LogLevel.Error, "{Work} failed unexpectedly")]
    public static partial void Failed(ILogger log, string work, Exception failure);

    [LoggerMessage(EventId = 120, Message = "{Kind}: {Text}")]
    private static partial void OfNode(ILogger log, LogLevel level, string kind, string text);

    [LoggerMessage(EventId = 121, Message = "volume {Volume}: {Kind}: {Text}")]
    private static partial void OfVolume(
        ILogger log, LogLevel level, string volume, string kind, string text);
}
