using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Converts enum values to and from kebab-case words; rejects numbers.</summary>
/// <typeparam name="T">The enum type.</typeparam>
internal sealed class WordConverter<T>()
    : JsonStringEnumConverter<T>(JsonNamingPolicy.KebabCaseLower, allowIntegerValues: false)
    where T : struct, Enum;

/// <summary>
/// The admin API's JSON. The default context reads requests: unknown or missing members are errors.
/// </summary>
[JsonSourceGenerationOptions(WriteIndented = true, PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow, AllowDuplicateProperties = false,
    RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true,
    Converters =
    [
        typeof(WordConverter<Acknowledgement>), typeof(WordConverter<QuorumLossPolicy>),
        typeof(WordConverter<NodeStanding>), typeof(WordConverter<VolumeStanding>),
        typeof(WordConverter<FailoverPolicy>), typeof(WordConverter<JobStage>),
        typeof(WordConverter<DrillStage>), typeof(WordConverter<Verdict>),
        typeof(WordConverter<WhatIfOutcome>), typeof(WordConverter<LogThreshold>),
        typeof(WordConverter<AccessRole>), typeof(WordConverter<SnapshotMethod>),
        typeof(WordConverter<SnapshotState>), typeof(WordConverter<Period>),
        typeof(WordConverter<SnapshotConsistency>), typeof(WordConverter<DegradePolicy>),
        typeof(WordConverter<LocalPolicy>), typeof(WordConverter<DiskState>),
        typeof(WordConverter<NvmePathState>), typeof(WordConverter<ServiceState>),
    ])]
[JsonSerializable(typeof(NodeRequest))]
[JsonSerializable(typeof(TokenRequest))]
[JsonSerializable(typeof(VolumeRequest))]
[JsonSerializable(typeof(AttachRequest))]
[JsonSerializable(typeof(DetachRequest))]
[JsonSerializable(typeof(MoveRequest))]
[JsonSerializable(typeof(ShareRequest))]
[JsonSerializable(typeof(UnshareRequest))]
[JsonSerializable(typeof(ResizeRequest))]
[JsonSerializable(typeof(ReplicaRequest))]
[JsonSerializable(typeof(VolumeSettings))]
[JsonSerializable(typeof(RenameRequest))]
[JsonSerializable(typeof(LabelChange))]
[JsonSerializable(typeof(WatchView))]
[JsonSerializable(typeof(NodeChange))]
[JsonSerializable(typeof(DiskRequest))]
[JsonSerializable(typeof(IReadOnlyList<DiskView>))]
[JsonSerializable(typeof(AddressChange))]
[JsonSerializable(typeof(CleanRequest))]
[JsonSerializable(typeof(MaintenanceRequest))]
[JsonSerializable(typeof(UpgradeView))]
[JsonSerializable(typeof(LossRequest))]
[JsonSerializable(typeof(LossView))]
[JsonSerializable(typeof(TakeoverRequest))]
[JsonSerializable(typeof(TakeoverView))]
[JsonSerializable(typeof(ResolutionRequest))]
[JsonSerializable(typeof(ResolutionView))]
[JsonSerializable(typeof(ClusterChange))]
[JsonSerializable(typeof(TokenView))]
[JsonSerializable(typeof(NodeView))]
[JsonSerializable(typeof(VolumeView))]
[JsonSerializable(typeof(ClusterView))]
[JsonSerializable(typeof(RotationView))]
[JsonSerializable(typeof(JobView))]
[JsonSerializable(typeof(Explanation))]
[JsonSerializable(typeof(BenchSurvey))]
[JsonSerializable(typeof(ExportReservation))]
[JsonSerializable(typeof(EventView))]
[JsonSerializable(typeof(Problem))]
[JsonSerializable(typeof(AuditRequest))]
[JsonSerializable(typeof(AuditPage))]
[JsonSerializable(typeof(WhatIfView))]
[JsonSerializable(typeof(DrillRequest))]
[JsonSerializable(typeof(DrillStop))]
[JsonSerializable(typeof(ProbeResult))]
[JsonSerializable(typeof(DrillsView))]
[JsonSerializable(typeof(FilePart))]
[JsonSerializable(typeof(LoginRequest))]
[JsonSerializable(typeof(AccessRequest))]
[JsonSerializable(typeof(IReadOnlyList<AccessView>))]
[JsonSerializable(typeof(RemoteView))]
[JsonSerializable(typeof(LoadView))]
[JsonSerializable(typeof(LogChange))]
[JsonSerializable(typeof(LogView))]
[JsonSerializable(typeof(SnapshotRequest))]
[JsonSerializable(typeof(RollbackRequest))]
[JsonSerializable(typeof(RefillRequest))]
[JsonSerializable(typeof(RefillView))]
[JsonSerializable(typeof(BackupRunRequest))]
[JsonSerializable(typeof(IReadOnlyList<NamedSchedule>))]
[JsonSerializable(typeof(SnapshotsView))]
[JsonSerializable(typeof(ReadingRequest))]
[JsonSerializable(typeof(GroupReadingRequest))]
[JsonSerializable(typeof(ReadingView))]
[JsonSerializable(typeof(RangeRequest))]
[JsonSerializable(typeof(RangePage))]
[JsonSerializable(typeof(DrainRequest))]
[JsonSerializable(typeof(SnapshotScheduleSettings))]
[JsonSerializable(typeof(BackupScheduleSettings))]
[JsonSerializable(typeof(BackupOutcome))]
[JsonSerializable(typeof(FillRequest))]
[JsonSerializable(typeof(FillView))]
[JsonSerializable(typeof(StandbyRequest))]
[JsonSerializable(typeof(StandbySettings))]
[JsonSerializable(typeof(IReadOnlyList<StandbyView>))]
[JsonSerializable(typeof(PromotionRequest))]
[JsonSerializable(typeof(PromotionView))]
[JsonSerializable(typeof(CancelledSwitch))]
[JsonSerializable(typeof(SourceRequest))]
[JsonSerializable(typeof(IReadOnlyList<SourceView>))]
[JsonSerializable(typeof(IReadOnlyList<ReadingView>))]
[JsonSerializable(typeof(BlocksRequest))]
[JsonSerializable(typeof(DigestsRequest))]
[JsonSerializable(typeof(ServiceDefinition))]
[JsonSerializable(typeof(ServiceRequest))]
[JsonSerializable(typeof(ServiceMove))]
[JsonSerializable(typeof(ServiceExplanation))]
[JsonSerializable(typeof(IReadOnlyList<ServiceView>))]
[JsonSerializable(typeof(Nothing))]
[JsonSerializable(typeof(IReadOnlyList<LoginView>))]
[JsonSerializable(typeof(IReadOnlyList<ReplicaMoveView>))]
[JsonSerializable(typeof(IReadOnlyList<TokenView>))]
[JsonSerializable(typeof(IReadOnlyList<NodeView>))]
[JsonSerializable(typeof(IReadOnlyList<VolumeView>))]
internal sealed partial class AdminJson : JsonSerializerContext
{
    /// <summary>Writes replies for people and shells, without HTML escaping: '+' stays '+'.</summary>
    public static AdminJson Shown => field ??= new AdminJson(new JsonSerializerOptions(Default.Options)
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    });

    /// <summary>The same type with the options for writing.</summary>
    /// <param name="type">The type with the options for reading.</param>
    /// <typeparam name="T">The type.</typeparam>
    public static JsonTypeInfo<T> ToShow<T>(JsonTypeInfo<T> type) =>
        (JsonTypeInfo<T>)Shown.GetTypeInfo(type.Type)!;

    /// <summary>
    /// Reads replies, which omit null members and may have extra ones from a newer daemon. Writes on one
    /// line.
    /// </summary>
    // Created lazily: the generated default must be initialized first.
    public static AdminJson Line => field ??= new AdminJson(new JsonSerializerOptions(Default.Options)
    {
        WriteIndented = false,
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
        UnmappedMemberHandling = JsonUnmappedMemberHandling.Skip,
        RespectRequiredConstructorParameters = false,
    });
}
