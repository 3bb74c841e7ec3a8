using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Snapshot;

/// <summary>The verbs of <c>snapshot schedule</c>.</summary>
internal sealed class SnapshotScheduleCommands(CompletionNames names)
{
    private readonly NamedScheduleOptions _named = new(names, isOfBackups: false);

    /// <summary>The command group.</summary>
    public Command Build() =>
        new("schedule", "Take snapshots regularly, and delete the old ones")
        {
            Set(), Show(), _named.List(),
            _named.Clear(
                "End a schedule, but keep its snapshots",
                (session, volume) => ChangeAsync(session, volume, schedule: null)),
        };

    private static Option<int> Count(string name, string periods) => new(name)
    {
        Description = $"Keep one snapshot for each of the last N {periods}", HelpName = "N",
    };

    private static async Task<int> ChangeAsync(
        AdminSession session, string volume, SnapshotScheduleSettings? schedule)
    {
        VolumeView? before = await session.BeforeAsync(
            () => session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended));
        VolumeView after = await (schedule is null
            ? session.Cluster.CallAsync(SnapshotApi.UnscheduleSnapshots.For(volume), session.Ended)
            : session.Cluster.CallAsync(SnapshotApi.ScheduleSnapshots.For(volume), schedule, session.Ended));
        if (schedule is not null)
        {
            await FullCopyNotice.TellAsync(session, [volume]);
        }

        return session.Answer(
            before?.SnapshotSchedule != after.SnapshotSchedule, after, AdminJson.Default.VolumeView,
            (view, output) =>
            {
                if (schedule is null)
                {
                    output.Say($"{Describe(view)}\nthe volume's own schedule has ended; its snapshots stay");
                    return;
                }

                output.Say($"{Describe(view)}; see 'qublk snapshot list'");
                ScheduleTables.Fits([view], output);
            });
    }

    private static string Describe(VolumeView volume) => string.Join('\n', (volume.Schedules ?? [])
        .Where(one => one.Snapshots is not null)
        .Select(one => $"schedule {one.Name} is for volume {volume.Name}, and {SnapshotTables.Describe(one)}")
        .Concat(volume.SnapshotSchedule is { } schedule
            ? [$"the snapshot schedule of volume {volume.Name} {SnapshotTables.Describe(schedule)}"] : [])
        .DefaultIfEmpty($"volume {volume.Name} has no snapshot schedule"));

    private Command Set()
    {
        Option<int>[] counts =
        [
            Count("--hourly", "hours"), Count("--daily", "days"), Count("--weekly", "weeks"),
            Count("--monthly", "months"), Count("--yearly", "years"),
        ];
        var command = new Verb("set", "Create or replace a snapshot schedule",
            "The options replace the whole schedule. The first snapshot is taken at once. If the counts " +
            "would delete snapshots, the command lists them and asks first.",
            examples:
            [
                "snapshot schedule set db --hourly 24 --daily 7",
                "snapshot schedule set --name shop --selector team=shop --daily 7",
            ]);
        Array.ForEach(counts, command.Options.Add);
        return _named.Sets(
            command,
            session =>
                Task.FromResult(new NamedSchedule { Snapshots = Read([.. counts.Select(session.Value)]) }),
            (session, volume, wanted) => ChangeAsync(session, volume, wanted.Snapshots));

        // The daemon shows none as null, and the two are compared.
        static SnapshotScheduleSettings Read(int[] given) => SnapshotRules.Checked(
            new SnapshotScheduleSettings(given[0], given[1], given[2])
            {
                Monthly = given[3] == 0 ? null : given[3], Yearly = given[4] == 0 ? null : given[4],
            });
    }

    private Command Show()
    {
        Argument<string> volume = names.Volume();
        return new Verb("show", "Show a volume's snapshot schedules and their results",
            examples: ["snapshot schedule show db"])
        {
            volume,
        }.Runs(async session => session.Answer(
                await session.Cluster.CallAsync(VolumeApi.Volume.For(session.Value(volume)), session.Ended),
                AdminJson.Default.VolumeView, (view, output) =>
                {
                    output.Say(Describe(view));
                    ScheduleTables.Rows(view, output);
                }));
    }
}
