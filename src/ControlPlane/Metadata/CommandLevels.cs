using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.ControlPlane.Metadata;

/// <summary>What is known of a node's program.</summary>
/// <param name="IsVoter">Whether it is a metadata voter.</param>
/// <param name="Level">
/// The level it supports (<see cref="ClusterState.Level"/>); null if it does not answer, and never has.
/// </param>
internal readonly record struct NodeLevel(string Name, bool IsVoter, int? Level)
{
    /// <summary>
    /// Whether it keeps the cluster from using a level. An unknown non-voter does not: it keeps no log.
    /// </summary>
    public bool HoldsBack(int level) => Level < level || (IsVoter && Level is null);
}

/// <summary>
/// The version gate's decisions: which level a command has, and whether the nodes allow it. A voter on an
/// older release would skip the command, and a non-voter would not obey it.
/// </summary>
internal static class CommandLevels
{
    private const string Stamp = "level";

    /// <summary>A command's level; the highest one if the table lacks its kind.</summary>
    public static int Of(ClusterCommand command) => Listed(command) ?? ClusterRules.Level;

    /// <summary>
    /// The table of levels. A new member that older programs must not ignore needs a line too.
    /// </summary>
    public static int? Listed(ClusterCommand command) => command switch
    {
        PauseVolumes or ResolveVolumes or RecordNvmeMachine or ChangeVolume { ForgetsFailovers: true } =>
            ClusterRules.PauseLevel,
        DefineService or StartService or ChangeService or PlaceService or DeleteService =>
            ClusterRules.PauseLevel,
        AdmitNode { ForgetsRemoved: true } or ReplaceNode { Admit.ForgetsRemoved: true } or
            DeleteSnapshot { Absent: not null } or RecordSnapshots { IgnoresDeleted: true } =>
            ClusterRules.PauseLevel,
        RecordSnapshots { Snapshots: { } added }
            when added.Any(one => ClusterRules.BeginsWithDigit(one?.Snapshot?.Name)) =>
            ClusterRules.PauseLevel,
        AttachVolume { Nvme: not null } => ClusterRules.NvmeLevel,
        ReplaceNode { InheritsDisks: true } or SetDisks { Moved: not null } => ClusterRules.AdoptionLevel,
        CreateVolume { HasHashedSerial: true } or RenameVolume { HasHashedSerial: true } =>
            ClusterRules.SerialsLevel,
        FailOverVolumes => ClusterRules.ScaleLevel,
        ReportDamage or RecordRestore or AcceptLoss { Unfinished: not null } => ClusterRules.SafeguardsLevel,
        BeginRollback { Volumes: { } parts } when parts.Any(part => part is { Restore.IsFull: true }) =>
            ClusterRules.SafeguardsLevel,
        DemoteVolumes { Successors: not null } or PromoteStandby { AbandonsEmpty: true } =>
            ClusterRules.SafeguardsLevel,
        BeginStandby or ChangeStandby or BeginRound or EndRound or PromoteStandby or AbandonStandby or
            DemoteVolumes or AddAccess { Access.Role: AccessRole.Standby } => ClusterRules.StandbyLevel,
        AttachVolume { VhostUser: not null } or ShareVolume { Standby.VhostUser: not null } =>
            ClusterRules.VhostUserLevel,
        ReleaseVolume or CreateVolume { Failover: FailoverPolicy.Release } or
            ChangeVolume { Failover: FailoverPolicy.Release } => ClusterRules.ReleaseLevel,
        RecordSnapshots or ReportCopies or DeleteSnapshot or BeginRollback or EndRestore or
            CreateVolume { Restore: not null } or CreateVolume { Original: not null } =>
            ClusterRules.SnapshotsLevel,
        SetSchedule or MoveBackups or RecordBackup { Schedule: not null } or
            ScheduleSnapshots { Schedule: { Monthly: not 0 } or { Yearly: not 0 } } or
            ScheduleBackups
            {
                Schedule: { Every: not null } or { Keep: { Hourly: not 0 } or { Yearly: not 0 } },
            } =>
            ClusterRules.SnapshotsLevel,
        BeginJob { Job.Steps: [{ Kind: JobStepKind.Restore }, ..] } => ClusterRules.SnapshotsLevel,
        SetPolicies or RenameVolume or SetDisks or CreateVolume { Policies: not null } or
            AttachVolume { IsReadOnly: true } or ShareVolume { Standby.IsReadOnly: true } =>
            ClusterRules.PoliciesLevel,
        ExcludeReplicas or UnlatchVolume or AdmitNode { Node.IsWitness: true } or
            ReplaceNode { Admit.Node.IsWitness: true } or CreateVolume { Degrade: DegradePolicy.Auto } or
            ChangeVolume { Degrade: DegradePolicy.Auto } or Configure { Wanted: not null } or
            AttachVolume { Configuration: not null } => ClusterRules.WitnessLevel,
        BeginJob { Job.Steps: { } steps } when steps.Any(step => step?.Kind == JobStepKind.StepAside) =>
            ClusterRules.WitnessLevel,
        ScheduleSnapshots or ScheduleBackups or RecordBackup or EndFilling or
            CreateVolume { Filling: not null } => ClusterRules.BackupsLevel,
        BeginMaintenance or EndMaintenance or AddAccess or RevokeAccess or ShareVolume or UnshareVolume or
            WantTurn or PassTurn => ClusterRules.SteeringLevel,
        AddLogin or RevokeLogin => ClusterRules.LoginsLevel,
        BeginJob or EndJobStep or AcceptLoss or ReplaceNode => ClusterRules.JobsLevel,
        AttachVolume { SecureNbd: not null } => ClusterRules.SecureNbdLevel,
        ChangeCluster => ClusterRules.SettingsLevel,
        ReplaceAuthority => ClusterRules.AuthorityLevel,
        MakeCluster or AddToken or RevokeToken or AdmitNode or ChangeNode or CreateVolume or ChangeVolume or
            DeleteVolume or AttachVolume or DetachVolume or AddReplica or DropReplica or Configure or
            ConfirmConfiguration or SkipRevisions => 0,
        _ => null,
    };

    /// <summary>
    /// A command as it goes into the log. It names its level, so that a program that does not know the
    /// command can tell it from an invalid one.
    /// </summary>
    public static byte[] Encode(ClusterCommand command)
    {
        if (Of(command) is not (> 0 and int level))
        {
            return JsonSerializer.SerializeToUtf8Bytes(command, MetadataJson.Default.ClusterCommand);
        }

        JsonNode json = JsonSerializer.SerializeToNode(command, MetadataJson.Default.ClusterCommand)!;
        json[Stamp] = level;
        return Encoding.UTF8.GetBytes(json.ToJsonString());
    }

    /// <summary>The level that an encoded command names; 0 if it names none, or is unreadable.</summary>
    public static int NamedBy(ReadOnlyMemory<byte> command)
    {
        try
        {
            using var json = JsonDocument.Parse(command);
            return json.RootElement.TryGetProperty(Stamp, out JsonElement stamp) &&
                stamp.TryGetInt32(out int level) ? level : 0;
        }
        catch (Exception failure) when (failure is JsonException or InvalidOperationException)
        {
            return 0;
        }
    }

    /// <summary>The first release that supports a level.</summary>
    public static string ReleaseOf(int level) => level switch
    {
        0 => "0.1",
        <= ClusterRules.WitnessLevel => "0.2",
        <= ClusterRules.StandbyLevel => "0.3",
        <= ClusterRules.NvmeLevel => "0.4",
        _ => "0.5",
    };

    /// <summary>A message that says why a level cannot be used now; null if it can.</summary>
    public static string? ProblemOf(IEnumerable<NodeLevel> nodes, int level) => nodes
        .Where(node => node.HoldsBack(level))
        .Select(node => node.Level is null ? $"node {node.Name} keeps the metadata, and does not answer"
            : $"node {node.Name} runs an older program, but this needs release {ReleaseOf(level)} or " +
            "later; update it first, see 'qublk upgrade plan'")
        .FirstOrDefault();

    /// <summary>Tells an operator that this program is too old.</summary>
    /// <param name="what">What needs the level.</param>
    public static string TooOld(string what, int needed, int known = ClusterRules.Level) =>
        $"{what} needs a program of level {needed}, because the cluster has used newer abilities; this " +
        $"program has level {known}. Install the version that the other nodes run";
}
