using Ublk.Backups;
using Ublk.Cli.Apply;
using Ublk.Cli.Service;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Wire.Blocks;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>
/// Plans the restore of existing volumes, between the stop and the start of their services.
/// </summary>
/// <param name="volumes">The cluster's volumes.</param>
internal sealed class InPlaceSteps(
    AdminSession session, RefillRun refill, IReadOnlyList<VolumeView> volumes, bool skipsUndo)
{
    private readonly HashSet<string> _restored = new(StringComparer.Ordinal);

    /// <summary>What the operator should know about the plan.</summary>
    public List<string> Notes { get; } = [];

    /// <param name="created">The steps of those volumes that do not exist any more.</param>
    /// <exception cref="CommandException">A volume cannot take its backup.</exception>
    public async Task<List<RecoveryStep>> PlanAsync(Manifest[] backups, IEnumerable<RecoveryStep> created)
    {
        Array.ForEach(backups, RequireFit);
        List<RecoveryStep> stops = [], starts = [];
        foreach (IGrouping<string?, Manifest> own in backups
            .GroupBy(one => VolumeOf(one).Service, StringComparer.Ordinal).Where(own => own.Key is not null))
        {
            ServiceView service =
                await session.Cluster.CallAsync(ServiceApi.Service.For(own.Key!), session.Ended);
            stops.AddRange(service.Node is null ? [] : [Step(service, "stop", ServiceApi.StopService)]);
            if (WhyStopped(service, [.. own]) is { } why)
            {
                Notes.Add(
                    $"Service {service.Name} stays stopped, because {why}. To start it: qublk service " +
                    $"start {service.Name}");
                continue;
            }

            starts.Add(StartOf(service, [.. own.Select(one => one.Source.Volume)]));
        }

        Manifest[][] moments =
        [
            .. backups.GroupBy(one => one.Source.TakenAt)
                .SelectMany(same => same.Chunk(SnapshotRequest.MaxVolumes)),
        ];
        Notes.AddRange(moments.Length < 2 ? [] : ["These backups are not of one moment."]);
        return [.. stops, .. moments.SelectMany(StepsOf), .. created, .. starts];
    }

    private VolumeView VolumeOf(Manifest backup) => volumes.First(one => one.Name == backup.Source.Volume);

    // An interrupted restore has left its service stopped.
    private string? WhyStopped(ServiceView service, Manifest[] own)
    {
        if (own.Length < service.Volumes.Count || own.DistinctBy(one => one.Source.TakenAt).Count() > 1)
        {
            return "its volumes will not be of one moment";
        }

        return service.Node is not null || own.Any(one => VolumeOf(one).Restore?.IsOfBackup == true)
            ? null : "it does not run now";
    }

    private void RequireFit(Manifest backup)
    {
        VolumeView volume = VolumeOf(backup);
        if (volume is { Attachment: { } attachment, Service: null } && !attachment.IsOfJob())
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {volume.Name} is attached to node {attachment.Node}; nothing was done",
                $"stop what uses it, and run: qublk volume detach {volume.Name}");
        }

        if (backup.BlockBytes != volume.BlockBytes)
        {
            throw new CommandException(ExitCode.Usage,
                $"{backup.Id} has blocks of {backup.BlockBytes} bytes, but the volume of {volume.BlockBytes}",
                "restore beside it, with --suffix in place of --in-place");
        }

        if (backup.SizeBytes > volume.SizeBytes)
        {
            throw new CommandException(ExitCode.Usage,
                $"{backup.Id} has {ByteSize.Exact(backup.SizeBytes)}, which is more than the volume",
                $"grow that first: qublk volume resize {volume.Name} {backup.SizeBytes}");
        }
    }

    private IEnumerable<RecoveryStep> StepsOf(Manifest[] moment)
    {
        Task? restoring = null;
        async Task RestoreAsync(string volume)
        {
            await (restoring ??= refill.RunAsync(moment, skipsUndo));
            await ClearDamageAsync(volume);
            _ = _restored.Add(volume);
        }

        return moment.Select(backup => new RecoveryStep(
            "volume", backup.Source.Volume, $"{backup.Id}, in place, {HowOf(backup)}", RecoveryStep.Planned)
        {
            RunAsync = () => RestoreAsync(backup.Source.Volume),
        });
    }

    // Only a scrub shows that the restore has removed known damage from every replica.
    private async Task ClearDamageAsync(string volume)
    {
        Explanation now = await session.Cluster.CallAsync(VolumeApi.ExplainVolume.For(volume), session.Ended);
        if (now.Volume.Replicas.Any(replica => replica.Damage is not null) ||
            now.Findings.Any(finding => finding.Code == FindingCode.ScrubNoMajority))
        {
            using var wait = new CommandWait(session);
            JobView scrub = await session.Cluster.CallAsync(VolumeApi.ScrubVolume.For(volume), session.Ended);
            if (await session.WatchAsync(wait, scrub) is { Stage: JobStage.Failed } failed)
            {
                throw new CommandException(
                    JobWatch.CodeOf(failed), $"it may still be damaged: {failed.Step}");
            }
        }
    }

    private string HowOf(Manifest backup) => (VolumeOf(backup).Restore, skipsUndo) switch
    {
        ({ }, _) => "over an unfinished restore",
        (_, true) => "without a snapshot",
        _ => "after a snapshot",
    };

    // A restore that was refused has changed nothing, and must not cost the service.
    private RecoveryStep StartOf(ServiceView service, string[] own)
    {
        RecoveryStep start = Step(service, "start", ServiceApi.StartService);
        return start with
        {
            RunAsync = () => own.All(_restored.Contains) || !own.Any(refill.Begun.Contains)
                ? start.RunAsync!()
                : throw new CommandException(ExitCode.Failure,
                    $"it stays stopped; when its volumes are sound: qublk service start {service.Name}"),
        };
    }

    private RecoveryStep Step(ServiceView service, string verb, Endpoint<ServiceMove, ServiceView> change) =>
        new("service", service.Name, verb, RecoveryStep.Planned)
        {
            RunAsync = async () =>
            {
                using var wait = new CommandWait(session);
                _ = await ServiceCommands.SettleAsync(
                    session, wait,
                    await session.Cluster.CallAsync(change.For(service.Name), new(), session.Ended));
            },
        };
}
