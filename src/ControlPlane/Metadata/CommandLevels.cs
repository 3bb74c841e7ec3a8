using System.Text.Json;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Raises the cluster to the level that it names, which all members must have.</summary>
internal sealed record RaiseLevel : ClusterCommand;

/// <summary>
/// What this release has added to the commands. A voter of the previous release would skip or drop that, and
/// then have another state than the others. Both tables are emptied after each release.
/// </summary>
internal static class CommandLevels
{
    /// <summary>Whether only this release knows a command, or one of its members or values.</summary>
    public static bool IsNew(ClusterCommand command) => command is
        RaiseLevel or
        ChangeExpiry or DeleteSnapshot { ExpiresAt: not null } or
        BeginJob { Job: { StoredKind: not null } or { StoredReplica: not null } or { WasCancelled: true } } or
        RecordBackup { Result.IsCancelled: true } or RecordBackup { Work: BackupWork.Check } or
        MoveBackups { Former: { TimeZone: not null } or { BytesPerSecond: not null } } or
        CreateVolume { Restore.IsOfBackup: true } or CreateVolume { Original.IsOfBackup: true } or
        AcceptLoss { Unfinished.Restore.IsOfBackup: true } or
        RecordRestore { Span.Restore.IsOfBackup: true } or
        ScheduleBackups { Schedule: { TimeZone: not null } or { BytesPerSecond: not null } } or
        SetSchedule { Schedule.Backups: { TimeZone: not null } or { BytesPerSecond: not null } } or
        EndJobStep { Cancels: true } or
        ChangeVolume { VerifiesEveryRead: not null } or ChangeVolume { IsConverted: not null } or
        CreateVolume { Policies.Scrub.IsNever: true } or SetPolicies { Policies.Scrub.IsNever: true } or
        ChangeStandby { Trouble: not null } or BeginRound { KeepsPoint: true } or
        DefineService { ReservedBy: not null } or
        DefineService { Definition: { MountOptions: not null } or { OtherAddresses: not null } } or
        DefineService { Definition: { Hosts: not null } or { MaxRestarts: not null } } or
        DefineService { Definition: { StartSeconds: not null } or { StopSeconds: not null } } or
        BeginStandby { Standby: { StoredTrouble: not null } or { KeptPoints: not null } } ||
        (command is DefineService { Definition.Address: var address } &&
            ServiceAddress.Parse(address)?.Interface is not null) ||
        (command is BeginJob { Job.Steps: { } begun } && begun.Any(IsNew)) ||
        (command is ReplaceNode { Steps: { } steps } && steps.Any(IsNew)) ||
        (command is PromoteStandby { Rollbacks: { } back } && back.Any(one => one?.IsOfBackup == true)) ||
        (command is BeginRollback { Volumes: { } parts } &&
            parts.Any(one => one?.Restore?.IsOfBackup == true)) ||
        (command is RecordSnapshots { Snapshots: { } all } &&
            all.Any(one => one?.Snapshot?.ExpiresAt is not null));

    /// <summary>
    /// The command as it goes into the log of a cluster at some level. Below this release's level, what the
    /// previous release can do too takes that release's form.
    /// </summary>
    public static ClusterCommand At(int level, ClusterCommand command) => command switch
    {
        _ when level >= ClusterRules.Level => command with { Level = ClusterRules.Level },
        MakeCluster or RaiseLevel => command with { Level = ClusterRules.Level },

        // Release 0.5 takes this level from its own table, whether or not the command names it.
        PauseVolumes => command with { Level = ClusterRules.PreviousLevel },
        BeginJob begin => begin with { Job = begin.Job with { StoredKind = null, StoredReplica = null } },
        CreateVolume { Policies: { Scrub.IsNever: true } policies } create =>
            create with { Policies = (policies with { Scrub = null }).ToStore() },
        SetPolicies { Policies: { Scrub.IsNever: true } policies } set =>
            set with { Policies = (policies with { Scrub = null }).ToStore() },
        DefineService define => define with { ReservedBy = null },
        EndJobStep end => end with { Cancels = false },
        ChangeStandby { Trouble: { } trouble } change =>
            change with { Trouble = null, Problem = ReleasedTexts.TextOf(trouble) },
        _ => command,
    };

    /// <summary>The level that an encoded command names, even if its kind is unknown; 0 for none.</summary>
    public static int NamedBy(ReadOnlyMemory<byte> command)
    {
        try
        {
            using var json = JsonDocument.Parse(command);
            return json.RootElement.TryGetProperty("level", out JsonElement named) &&
                named.TryGetInt32(out int level) ? level : 0;
        }
        catch (Exception failure) when (failure is JsonException or InvalidOperationException)
        {
            return 0;
        }
    }

    /// <summary>Tells an operator that this program is too old.</summary>
    /// <param name="what">What needs the level.</param>
    public static string TooOld(string what, int needed, int known = ClusterRules.Level) =>
        $"{what} needs a program of level {needed}, because the cluster has that level; this program has " +
        $"level {known}. Install the version that the other nodes run";

    /// <summary>Tells an operator how to upgrade from a release before the previous one.</summary>
    public static string Outdated(string node) =>
        $"node {node} runs a release before {ClusterRules.PreviousRelease}, which cannot run beside this " +
        $"one. Upgrade all nodes to {ClusterRules.PreviousRelease} first, one at a time; or stop all " +
        "daemons, upgrade every node, and then start them";

    private static bool IsNew(JobStep? step) => step is
        { Kind: JobStepKind.Backup } or { Restore.IsOfBackup: true } or { Schedule: not null } or
        { ScheduleOwner: not null };
}
