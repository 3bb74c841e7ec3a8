using System.Text.Json.Serialization;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>The kinds of work that a job consists of.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<JobStepKind>))]
internal enum JobStepKind
{
    /// <summary>Adds a replica, possibly in place of another.</summary>
    AddReplica,
    RemoveReplica,
    /// <summary>Brings a volume's newest configuration into force, and an unused one into sync.</summary>
    FinishChange,
    Scrub,
    /// <summary>Attaches a volume to another node.</summary>
    MoveVolume,
    RemoveNode,
    /// <summary>Waits until a replica on a node in maintenance does not vote.</summary>
    StepAside,

    /// <summary>Has a volume's writer finish its <see cref="VolumeRecord.Restore"/>.</summary>
    Restore,

    /// <summary>Runs backup schedules. Their node does that, not the leader.</summary>
    Backup,
}

/// <summary>Why a job was begun. The cluster itself begins those from <see cref="CatchUp"/> on.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<JobKind>))]
internal enum JobKind
{
    /// <summary>Adds or removes a replica.</summary>
    ReplicaChange,
    ReplicaReplacement,
    Scrub,
    Rollback,
    Clone,
    NodeDrain,
    DiskDrain,
    Maintenance,
    NodeReplacement,
    Balance,
    Backup,
    CatchUp,
    UnfinishedChange,
    Rebuild,
    ScheduledScrub,
    Policy,
    ScheduledBackup,
}

/// <summary>One step of a job. It names a goal, so any node can repeat it after an interruption.</summary>
/// <param name="Volume">The identifier of its volume, whose name may be reused; empty for none.</param>
internal sealed record JobStep(JobStepKind Kind, string Volume)
{
    /// <summary>The replica that leaves; null for none.</summary>
    public ReplicaRecord? Leaving { get; init; }

    /// <summary>The incarnation of the new replica, by which a repeated step finds it.</summary>
    public string? Incarnation { get; init; }

    /// <summary>The node that gets the replica or volume, or is removed; null to choose one.</summary>
    public uint? Node { get; init; }

    /// <summary>The disk of that node which gets the replica; null to choose one.</summary>
    public string? Disk { get; init; }

    /// <summary>The restore that it is for.</summary>
    public RestoreRecord? Restore { get; init; }

    /// <summary>The name of the backup schedule that is to run now; null for none.</summary>
    public string? Schedule { get; init; }

    /// <summary>The ID of the volume whose own backup schedule is to run now; null for none.</summary>
    public string? ScheduleOwner { get; init; }

    /// <summary>The new write quorum; 0 for a majority, or unchanged for a replacement.</summary>
    public int WriteQuorum { get; init; }

    /// <summary>Whether the operator has given up the snapshots of the replica that leaves.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool DropsSnapshots { get; init; }

    /// <summary>Whether the leaving replica was out of order when the job began.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsLeavingLost { get; init; }

    /// <summary>The number of replicas that a removal is to leave; null in a job of 0.3 or older.</summary>
    public int? Remaining { get; init; }

    /// <summary>The attachment that moves.</summary>
    public AttachmentRecord? Attachment { get; init; }

    [JsonIgnore]
    public bool ChangesGroup =>
        Kind is JobStepKind.AddReplica or JobStepKind.RemoveReplica or JobStepKind.FinishChange;

    public bool Names(ReplicaRecord replica) => replica.Incarnation == Incarnation || replica == Leaving;

    public bool AsksFor(ScheduledBackup backup) =>
        backup.Schedule.Name is { } name ? name == Schedule : backup.Volume.Id == ScheduleOwner;

    /// <summary>Its new replica; null while the volume does not have it.</summary>
    public ReplicaRecord? FreshIn(VolumeRecord volume) =>
        volume.Replicas.FirstOrDefault(replica => replica.Incarnation == Incarnation);

    /// <summary>What to add to the message of its failure.</summary>
    public string RemainsIn(VolumeRecord volume) => FreshIn(volume) switch
    {
        null => Kind == JobStepKind.AddReplica ? "; no replica was added" : "",
        var fresh when volume.IsWanted(fresh.Id) => $"; the new replica {fresh.Id} stays",
        _ => "; the change was undone",
    };

    /// <summary>The step that creates a replica.</summary>
    /// <param name="leaving">The replica that it replaces; null for none.</param>
    public static JobStep NewReplica(VolumeRecord volume, ReplicaRecord? leaving) =>
        new(JobStepKind.AddReplica, volume.Id) { Leaving = leaving, Incarnation = HexIds.NextText() };

    /// <summary>The steps that move a node's attached volumes away.</summary>
    public static IEnumerable<JobStep> MovesFrom(ClusterState state, uint node) => state.Volumes
        .Where(volume => volume.Attachment?.Node == node)
        .Select(volume => new JobStep(JobStepKind.MoveVolume, volume.Id) { Attachment = volume.Attachment });
}

/// <summary>Accepted work. The metadata leader carries it out, whichever node that is.</summary>
/// <param name="Subject">The volume or node that it is about.</param>
/// <param name="Title">Below level 19, it also stores the kind; see <see cref="ReleasedTexts"/>.</param>
internal sealed record JobRecord(string Subject, string Title, IReadOnlyList<JobStep> Steps)
{
    public const string NodeDrainTitle = "drain of node ";

    /// <summary>Begins the result of a job that an operator has cancelled.</summary>
    public const string Cancelled = "cancelled";

    public ulong Id { get; init; }

    /// <summary>Null if it began below level 19.</summary>
    [JsonPropertyName("kind")]
    public JobKind? StoredKind { get; init; }

    [JsonPropertyName("replica")]
    public uint? StoredReplica { get; init; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool WasCancelled { get; init; }

    /// <summary>Unix time in milliseconds.</summary>
    public long BeganAtMs { get; init; }

    /// <summary>When its latest step ended, in the same way; null in a job of 0.4 or older.</summary>
    public long? EndedAtMs { get; init; }

    /// <summary>Whether it succeeds only if nothing would stop without its node.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool ChecksStop { get; init; }

    /// <summary>Number of steps that have ended.</summary>
    public int Ended { get; init; }

    /// <summary>The first failure; else what to report at the end; null for the step's own result.</summary>
    public string? Result { get; init; }

    /// <summary>The exit code of the first step that failed; 0 if none has.</summary>
    public int ExitCode { get; init; }

    [JsonIgnore]
    public bool IsRunning => Steps.Count > 0;

    [JsonIgnore]
    public JobKind Kind => StoredKind ?? ReleasedTexts.KindOfJob(Title);

    /// <summary>The replica that it removes or replaces; null if it is not about one.</summary>
    [JsonIgnore]
    public uint? Replica => StoredKind is null ? ReleasedTexts.ReplicaOfJob(Title) : StoredReplica;

    /// <summary>The node that it is about; null if its subject is none.</summary>
    [JsonIgnore]
    public string? Node =>
        IsOfBackups ||
        Kind is JobKind.NodeDrain or JobKind.DiskDrain or JobKind.Maintenance or JobKind.NodeReplacement
            ? Subject : null;

    [JsonIgnore]
    public bool IsOfBackups => StoredKind is JobKind.Backup or JobKind.ScheduledBackup;

    /// <summary>The node that makes its backups; null if it makes none, or has ended.</summary>
    [JsonIgnore]
    public uint? BackupNode => Steps is [{ Kind: JobStepKind.Backup } step] ? step.Node : null;

    /// <summary>
    /// Whether no command has begun it, so that it makes way for the deletion of its volume.
    /// </summary>
    [JsonIgnore]
    public bool IsUnasked => Kind >= JobKind.CatchUp;

    [JsonIgnore]
    public bool IsCancelled => WasCancelled || (StoredKind is null && ReleasedTexts.IsCancellation(Result));

    public bool Concerns(VolumeRecord volume) => Steps.Any(step => step.Volume == volume.Id);

    /// <summary>Which later command has withdrawn the goal of one of its steps; null if none has.</summary>
    public string? WithdrawalIn(ClusterState state, JobStep step) =>
        (Kind, state.Node(step.Leaving?.Node ?? step.Attachment?.Node ?? 0)) switch
        {
            (JobKind.NodeDrain, { Standing: NodeStanding.Active }) =>
                $"{Cancelled}; node {Subject} was uncordoned",
            (JobKind.DiskDrain, { } node) when node.Disk(step.Leaving!.Disk) is { IsDraining: false } =>
                $"{Cancelled}; disk {step.Leaving.Disk} takes replicas again",
            (JobKind.Maintenance, { Maintenance: null }) => $"{Cancelled}; the maintenance has ended",
            _ => null,
        };

    /// <summary>A new job about a node, or about all nodes.</summary>
    public static JobRecord Of(JobKind kind, string subject, string title, IReadOnlyList<JobStep> steps) =>
        new(subject, title, steps) { StoredKind = kind };

    /// <summary>A new job with one step for a volume.</summary>
    /// <param name="what">The words of its title before the volume.</param>
    public static JobRecord Of(JobKind kind, VolumeRecord volume, string what, JobStep step) =>
        Of(kind, volume.Name, $"{what} of volume {volume.Name}", [step]) with
        {
            StoredReplica = step.Leaving?.Id,
        };

    /// <summary>The job that finishes a volume's interrupted change.</summary>
    public static JobRecord Finish(VolumeRecord volume) =>
        Of(JobKind.UnfinishedChange, volume, "unfinished change", new(JobStepKind.FinishChange, volume.Id));

    /// <summary>The job that finishes the restores of some volumes.</summary>
    public static JobRecord Restore(IReadOnlyList<VolumeRecord> volumes)
    {
        string names = Phrase.And(volumes.Select(one => one.Name));
        string sources = Phrase.And(volumes.Select(one => one.Restore?.Title ?? "a snapshot"));
        JobStep[] steps =
            [.. volumes.Select(one => new JobStep(JobStepKind.Restore, one.Id) { Restore = one.Restore })];
        return volumes[0].Filling is null
            ? Of(JobKind.Rollback, volumes[0].Name, $"rollback of {names} to {sources}", steps)
            : Of(JobKind.Clone, volumes[0].Name, $"clone of {names} from {sources}", steps);
    }

    /// <summary>The job that resyncs the stale replicas of a detached volume.</summary>
    public static JobRecord CatchUp(VolumeRecord volume) =>
        Of(JobKind.CatchUp, volume, "catch-up", new(JobStepKind.FinishChange, volume.Id));

    /// <summary>The job after its next step. A failed step does not hold up other volumes.</summary>
    public JobRecord After(EndJobStep end) => this with
    {
        Steps = end.Cancels ? [] : [.. Steps.Skip(1)],
        Ended = Ended + (end.Cancels ? Steps.Count : 1),
        WasCancelled = end.Cancels,
        EndedAtMs = end.AtMs,
        Result = ExitCode == 0 && end.ExitCode != 0 ? end.Result : Result ?? end.Result,
        ExitCode = ExitCode == 0 ? end.ExitCode : ExitCode,
    };

    /// <summary>Whether a new job only repeats this running one.</summary>
    public bool Covers(JobRecord other) => IsRunning && Title == other.Title && other.Steps.All(
        step => Steps.Any(own => own == step with
        {
            Incarnation = own.Incarnation, DropsSnapshots = own.DropsSnapshots,
            IsLeavingLost = own.IsLeavingLost, Remaining = own.Remaining, Restore = own.Restore,
        }));
}
