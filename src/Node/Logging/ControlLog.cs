using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Logging;

/// <summary>Log messages of the controller.</summary>
internal static class ControlLog
{
    public static void Noted(ILogger log, ControlNote note) => LogValues.Log(
        log, note.Kind.LogLevel, new EventId(40, nameof(Noted)), $"{note.Kind}: {note.Text}",
        failure: null,
        new("Kind", note.Kind.Name), new("Text", note.Text),
        new(note.Kind.IsAboutNode ? "Peer" : "Volume", note.Subject),
        new(LogValues.Template, "{Kind}: {Text}"));
}
