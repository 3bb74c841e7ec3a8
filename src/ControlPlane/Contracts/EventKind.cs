using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;

namespace Ublk.ControlPlane.Contracts;

/// <summary>A kind of event, as <see cref="EventKinds"/> declares it.</summary>
/// <param name="Name">In kebab-case. Only this is stored and sent.</param>
/// <param name="Ends">The trouble that such an event ends; null for none.</param>
[JsonConverter(typeof(NameConverter))]
internal sealed record EventKind(string Name, EventSeverity Severity, EventKind? Ends = null)
{
    // By the name, so that it also holds for a kind of a newer release.
    private static readonly string[] s_nodePrefixes =
    [
        "node-", "daemon-", "key-", "orphan-", "metadata-", "disk-", "certificate-", "authority-", "audit-",
        "notify-", "remote-", "link-", "snapshot-unreadable",
    ];

    /// <summary>Whether the subject is a node, which may have the same name as a volume.</summary>
    public bool IsAboutNode =>
        s_nodePrefixes.Any(prefix => Name.StartsWith(prefix, StringComparison.Ordinal));

    public LogLevel LogLevel => Severity == EventSeverity.Note ? LogLevel.Information : LogLevel.Warning;

    /// <summary>Whether it passes a filter. Who hears of a trouble also hears of its end.</summary>
    public bool Reaches(EventSeverity least) => (Ends ?? this).Severity >= least;

    public override string ToString() => Name;

    internal sealed class NameConverter : JsonConverter<EventKind>
    {
        public override EventKind Read(
            ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            EventKinds.Named(reader.GetString()!);

        public override void Write(Utf8JsonWriter writer, EventKind value, JsonSerializerOptions options) =>
            writer.WriteStringValue(value.Name);
    }
}
