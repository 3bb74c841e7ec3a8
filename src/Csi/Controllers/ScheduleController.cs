using System.Text.Json;
using Grpc.Core;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Provisioning;

namespace Ublk.Csi.Controllers;

/// <summary>What the chart's values say about backups.</summary>
/// <param name="Repository">Null if they name none.</param>
/// <param name="Schedules">Named schedules in the JSON of the admin API, with empty repositories.</param>
internal sealed record ChartBackups(IClaimRepository? Repository, string Schedules)
{
    private const string Prefix = "chart-";

    public bool RestoresFromAnyCluster { get; init; }

    /// <summary>Whether a schedule has come from the values, and not from an operator's command.</summary>
    public static bool Owns(NamedSchedule schedule) =>
        schedule.Backups is not null && schedule.Name!.StartsWith(Prefix, StringComparison.Ordinal) &&
        schedule.Selector?.Split(',')[0] == ClaimLabeler.Settled;

    /// <summary>Whether a schedule does what is wanted, on whichever node.</summary>
    public static bool Fulfils(NamedSchedule found, NamedSchedule wanted) =>
        (found.Name, found.Selector) == (wanted.Name, wanted.Selector) && found.Backups!.IsStranded != true &&
        SnapshotRules.RecordOf(found.Backups, 0, 0) == SnapshotRules.RecordOf(wanted.Backups!, 0, 0);

    public NamedSchedule[] Wanted()
    {
        try
        {
            var given = JsonSerializer.Deserialize(Schedules, AdminJson.Default.IReadOnlyListNamedSchedule);
            return [.. (given ?? []).Select(Complete)];
        }
        catch (JsonException wrong)
        {
            throw CsiErrors.Invalid($"the value backup.schedules is wrong: {wrong.Message}");
        }
    }

    private NamedSchedule Complete(NamedSchedule given) => new()
    {
        Name = Prefix + given.Name, Selector = $"{ClaimLabeler.Settled},{given.Selector}".TrimEnd(','),
        Backups = Repository?.Complete(CsiErrors.Required(given.Backups, "the settings of a schedule")) ??
            throw CsiErrors.Invalid("the value backup.schedules needs backup.secret"),
    };
}

/// <summary>Keeps the cluster's backup schedules as the chart's values have them.</summary>
/// <param name="release">The name of the Helm release.</param>
internal sealed class ScheduleController(ControllerContext context, string release, ChartBackups backups)
{
    public WorkItem Item => new("the schedules of backups", ReconcileAsync)
    {
        Rest = TimeSpan.FromSeconds(30), Failure = (KubeKind.Deployments, Deployment, "BackupScheduleFailed"),
    };

    private PlainObject Deployment => new(new ObjectMeta($"{release}-controller", context.Api.Namespace));

    private async Task ReconcileAsync(CancellationToken ended)
    {
        NamedSchedule[] wanted = backups.Wanted();
        NamedSchedule[] found =
            [.. (await context.Daemon.CallAsync(SnapshotApi.Schedules, ended)).Where(ChartBackups.Owns)];
        foreach (NamedSchedule due in wanted.Where(one => !found.Any(set => ChartBackups.Fulfils(set, one))))
        {
            await backups.Repository!.PrepareAsync(ended);
            await RequireSecretInDaemonAsync(ended);
            _ = await context.Daemon.CallAsync(SnapshotApi.SetBackupSchedule.For(due.Name!), due, ended);
            await context.Events.TellAsync(KubeKind.Deployments, Deployment, "BackupScheduleSet",
                $"schedule {due.Name} backs up to {due.Backups!.Repository}", ended, isWarning: false);
        }

        foreach (NamedSchedule old in found.Where(set => wanted.All(one => one.Name != set.Name)))
        {
            await context.Daemon.CallAsync(SnapshotApi.DeleteBackupSchedule.For(old.Name!), ended);
            context.Log.Said($"backup schedule {old.Name} has ended, and its backups stay");
        }
    }

    // This node's daemon will make the first backups at once, but an upgrade replaces the daemons last.
    private async Task RequireSecretInDaemonAsync(CancellationToken ended)
    {
        string? node = (await context.Daemon.CallAsync(ClusterApi.Status, ended)).Node;
        (List<Pod> daemons, _) = await context.Api.ListAsync(KubeKind.Pods, context.Api.Namespace, ended,
            $"app.kubernetes.io/instance={release},app.kubernetes.io/component=daemon");
        if (daemons.Exists(pod => pod.Spec.NodeName is { } name && DriverNames.Allowed(name) == node &&
            pod.Spec.Volumes?.Any(volume => volume.Name == "backup-secret") != true))
        {
            throw CsiErrors.Fail(StatusCode.Unavailable,
                $"the schedules wait until the upgrade has given the daemon on node {node} their Secret");
        }
    }
}
