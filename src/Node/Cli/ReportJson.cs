using System.Text.Json.Serialization;
using Ublk.Node.Daemon;

namespace Ublk.Node.Cli;

[JsonSourceGenerationOptions(WriteIndented = true,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(DoctorReport))]
[JsonSerializable(typeof(ReplicaReport))]
[JsonSerializable(typeof(ReplicaVerdict))]
[JsonSerializable(typeof(MetadataReport))]
internal sealed partial class ReportJson : JsonSerializerContext;
