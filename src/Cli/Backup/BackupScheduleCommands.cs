using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Help;
using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Backup;

/// <summary>The verbs of <c>backup schedule</c>.</summary>
internal sealed class BackupScheduleCommands(CompletionNames names)
{
    private static readonly HelpGroup[] s_setGroups =
    [
        new("Retention",
        [
            "--keep-last", "--keep-hourly", "--keep-daily", "--keep-weekly", "--keep-monthly",
            "--keep-yearly",
        ]),
        new("Trial restore", ["--trial-restore", "--check", "--scratch"]),
        new("Repository", ["--key-file", "--naming-key-file", "--credentials-file", "--limit-bandwidth"]),
    ];

    private readonly NamedScheduleOptions _named = new(names, isOfBackups: true);

    /// <summary>The command group.</summary>
    public Command Build() =>
        new Verb("schedule", "Back up volumes regularly",
            "A schedule can also test a restore every month.")
        {
            Set(), Run(), Show(), _named.List(),
            _named.Clear(
                "End a schedule and its running work, but keep its backups",
                (session, volume) => ChangeAsync(session, volume, schedule: null)),
        }.AsksDaemon();

    private static async Task<int> ChangeAsync(
        AdminSession session, string volume, BackupScheduleSettings? schedule)
    {
        VolumeView? before = await Idempotency.FindAsync(
            () => session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended));
        VolumeView after = await (schedule is null
            ? session.Cluster.CallAsync(SnapshotApi.UnscheduleBackups.For(volume), session.Ended)
            : session.Cluster.CallAsync(SnapshotApi.ScheduleBackups.For(volume), schedule, session.Ended));
        return session.Answer(
            before?.BackupSchedule != after.BackupSchedule, after, AdminJson.Default.VolumeView,
            (view, output) => output.Say(view.BackupSchedule is not { } set
                ? $"volume {volume} has no backup schedule; its backups stay"
                : $"volume {volume} is backed up {SnapshotTables.Describe(set)}" +
                    (BackupScheduleOptions.EndOf(
                        new() { Volumes = [volume], Backups = before?.BackupSchedule }, set) is { } end
                        ? $"\n{end}" : "") +
                    "\na new schedule makes its first backup at once; see 'qublk status'"));
    }

    private static void Print(VolumeView volume, IReadOnlyList<NodeView> nodes, Output output)
    {
        output.Row("volume", volume.Name);
        NamedSchedule[] named = [.. (volume.Schedules ?? []).Where(one => one.Backups is not null)];
        if (volume.BackupSchedule is null && named is [])
        {
            output.Row("backups", "no schedule");
        }

        SnapshotTables.Protection(
            volume with
            {
                SnapshotSchedule = null, ScheduledSnapshots = null, Snapshots = null, Schedules = named,
            },
            output);
        foreach (NamedSchedule one in volume.BackupSchedules())
        {
            string what = one.Name is null ? "it" : $"schedule {one.Name}";
            output.Say(ScheduleNotice.Of(volume, one, nodes) ??
                $"to set {what} again, on node {one.Backups!.Node}:\n  {ScheduleWords.LineOf(one)}");
        }
    }

    private Command Set()
    {
        var options = new BackupScheduleOptions();
        var command = new Verb("set", "Create or replace a backup schedule",
            "The options replace the whole schedule. This node makes the first backup at once, and runs " +
            "the schedule for as long as it is able to. If the counts would delete backups, the command " +
            "lists them and asks first.",
            examples: ["backup schedule set /mnt/backup db --at 03:30 --keep-daily 7"],
            groups: s_setGroups)
        {
            RepositoryOptions.Repository,
        };
        options.AddTo(command);
        return _named.Sets(
            command, session => ReadAsync(session, options),
            (session, volume, wanted) => ChangeAsync(session, volume, wanted.Backups));
    }

    private async Task<NamedSchedule> ReadAsync(AdminSession session, BackupScheduleOptions options)
    {
        BackupScheduleSettings schedule = await options.ReadAsync(session);
        var place = new RepositorySession(session.Parse, session.Output, session.Ended);
        using BackupRepository repository = await place.OpenAsync();
        await PlainBackups.RequireChoiceAsync(
            place, repository, session.Cluster, _named.ScopeOf(session).Covers);
        return new NamedSchedule { Backups = schedule };
    }

    private Command Run()
    {
        var volume = new Argument<string?>("VOLUME")
        {
            Description = "The volume whose own schedule runs", Arity = ArgumentArity.ZeroOrOne,
        };
        volume.CompletionSources.Add(_ => names.Volumes);
        var name = new Option<string?>("--name")
        {
            Description = "The named schedule that runs", HelpName = "NAME",
        };
        return new Verb("run", "Run a backup schedule now",
            "Its node makes the backups as a job, also if this command ends. They count for its retention.",
            examples: ["backup schedule run db", "backup schedule run --name shop --no-wait"])
        {
            volume, name,
        }.BeginsWork().Runs(async session => await session.FollowAsync(await session.Cluster.CallAsync(
            SnapshotApi.RunBackupSchedule, new(session.Value(name), session.Parse.GetValue(volume)),
            session.Ended)));
    }

    private Command Show()
    {
        Argument<string> volume = names.Volume();
        return new Verb("show", "Show a volume's backup schedules and their results",
            examples: ["backup schedule show db"])
        {
            volume,
        }.Runs(async session =>
            {
                VolumeView found = await session.Cluster.CallAsync(
                    VolumeApi.Volume.For(session.Value(volume)), session.Ended);
                bool needsNodes = found.BackupSchedules() is [_, ..] && !session.Output.IsJson;
                IReadOnlyList<NodeView> nodes =
                    !needsNodes ? [] : await session.Cluster.CallAsync(NodeApi.Nodes, session.Ended);
                return session.Answer(
                    found, AdminJson.Default.VolumeView, (view, output) => Print(view, nodes, output));
            });
    }
}
