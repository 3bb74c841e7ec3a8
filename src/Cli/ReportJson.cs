using System.Text.Json.Serialization;
using Ublk.Cli.Access;
using Ublk.Cli.Doctor;
using Ublk.Cli.Node;
using Ublk.Cli.Replica;
using Ublk.Node.Hosting;

namespace Ublk.Cli;

[JsonSourceGenerationOptions(WriteIndented = true,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(LevelReport))]
[JsonSerializable(typeof(HostReport))]
[JsonSerializable(typeof(CheckReport))]
[JsonSerializable(typeof(ReplicaReport))]
[JsonSerializable(typeof(ReplicaVerdict))]
[JsonSerializable(typeof(MetadataReport))]
[JsonSerializable(typeof(NameReport))]
[JsonSerializable(typeof(Service.PermitReport))]
[JsonSerializable(typeof(ImportedAccess))]
internal sealed partial class ReportJson : JsonSerializerContext;
