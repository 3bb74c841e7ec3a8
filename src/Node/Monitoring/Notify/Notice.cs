using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Monitoring.Notify;

/// <summary>An event as a receiver gets it.</summary>
internal sealed record Notice
{
    private static readonly NoticeJson s_line = new(new JsonSerializerOptions(NoticeJson.Default.Options)
    {
        WriteIndented = false, Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    });

    /// <summary>The same in each delivery of this event, and in no other.</summary>
    public required string Id { get; init; }

    /// <summary>All of it in one line, which chat services show.</summary>
    public required string Text { get; init; }

    public required string Severity { get; init; }

    public required string Kind { get; init; }

    /// <summary>The kind of trouble that it ends; null for none.</summary>
    public string? Ends { get; init; }

    public required string Subject { get; init; }

    public required string Message { get; init; }

    public required DateTimeOffset At { get; init; }

    /// <summary>The node that recorded it.</summary>
    public required string Node { get; init; }

    /// <summary>Its number in that node's audit log.</summary>
    public required ulong Seq { get; init; }

    public required string Cluster { get; init; }

    public static Notice Of(string cluster, AuditRecord record)
    {
        string severity = ValueWords.Of(EventKinds.SeverityOf(record.Kind));
        string? ends = EventKinds.Named(record.Kind).Ends?.Name;
        string message = string.Concat(record.Text.Select(one => char.IsControl(one) ? ' ' : one));
        return new Notice
        {
            // A node that replaces another has its name, and counts from 1 again.
            Id = $"{record.Node}-{record.Seq}-{record.DaemonNonce:x16}",
            Text = LineOf(ends is null ? severity : "resolved", record.Node, message),
            Severity = severity, Kind = record.Kind, Ends = ends, Subject = record.Subject, Message = message,
            At = record.At, Node = record.Node, Seq = record.Seq, Cluster = cluster,
        };
    }

    /// <summary>The same trouble with more words, and perhaps another severity.</summary>
    public Notice With(EventSeverity severity, string more) => this with
    {
        Severity = ValueWords.Of(severity), Message = Message + more,
        Text = LineOf(ValueWords.Of(severity), Node, Message + more),
    };

    private static string LineOf(string tag, string node, string text) => $"[{tag}] node {node}: {text}";

    /// <summary>One line of JSON, with its line break.</summary>
    public byte[] ToJson() => [.. JsonSerializer.SerializeToUtf8Bytes(this, s_line.Notice), (byte)'\n'];
}

/// <summary>What a receiver answered to a test event.</summary>
internal sealed record ReceiverTrial(string Receiver, bool IsDelivered, string Answer);

[JsonSourceGenerationOptions(WriteIndented = true, PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(Notice))]
[JsonSerializable(typeof(ReceiverTrial[]))]
internal sealed partial class NoticeJson : JsonSerializerContext;
