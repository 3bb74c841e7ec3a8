using System.CommandLine;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Standby;

/// <summary>The verb <c>standby</c>: volumes that follow those of another cluster.</summary>
internal sealed class StandbyCommands(CompletionNames names)
{
    public Command Build() =>
        new Command("standby", "A second site: volumes that follow those of another cluster")
        {
            Create(), List(), Set(), Promote(), Delete(),
        }.AsksDaemon();

    private static string[]? NamesOf(string? list) => list?.Split(',', StringSplitOptions.TrimEntries);

    // Any volume of a group names all of it, so the name that 'list' prints works too.
    private static string FirstOf(string list) => RequestRules.Volume(NamesOf(list)![0]);

    private static async Task<StandbyView?> FindAsync(AdminSession session, string volume) =>
        (await session.Cluster.CallAsync(StandbyApi.Standbys, session.Ended))
            .FirstOrDefault(standby => standby.Volumes.Contains(volume, StringComparer.Ordinal));

    private static async Task<StandbyView> RequiredAsync(AdminSession session, string volume) =>
        await FindAsync(session, volume) ?? throw StandbyApi.NotFound(volume);

    private static Command Create()
    {
        var volumes = new Argument<string>("VOLUME[,VOLUME...]")
        {
            Description = "Its name here; several are a group, which always holds one moment",
        };
        var sources = new Option<string?>("--source")
        {
            Description = "The names in the other cluster (default: the same)", HelpName = "NAME,...",
        };
        var replicas = new Option<int>("--replicas")
        {
            Description = "Number of replicas here (default: 3, or one for each node)", HelpName = "N",
        };
        var disks = new Option<string?>("--class")
        {
            Description = "Place its replicas on disks of this class", HelpName = "NAME",
        };
        var options = new StandbyOptions();
        var command = new Command("create",
            "Follow volumes of another cluster, also as the way back; --wait waits for the first point")
        {
            volumes, sources, replicas, disks, Idempotency.IfNotExists,
        };
        return options.AddTo(command, needsAccess: true).Changes(session => CreateAsync(
            session, StandbyRequest.Checked(options.Given(session, new StandbyRequest
            {
                Volumes = NamesOf(session.Value(volumes))!, Sources = NamesOf(session.Value(sources)),
                Replicas = session.Value(replicas), Class = session.Value(disks),
            }))));
    }

    private static async Task<int> CreateAsync(AdminSession session, StandbyRequest request)
    {
        string name = request.Volumes[0];
        StandbyView? known = session.Value(Idempotency.IfNotExists) ? await FindAsync(session, name) : null;
        if (known is not null)
        {
            Idempotency.RequireSame(
                $"standby {name}",
                StandbyOptions.DifferencesOf(request, known).Concat(StandbyOptions.FixedDifferencesOf(
                    request with { Sources = request.Sources ?? request.Volumes }, known)),
                "see 'qublk standby set --help'");
        }

        StandbyView standby =
            known ?? await session.Cluster.CallAsync(StandbyApi.CreateStandby, request, session.Ended);
        if (known is null && standby.Diverged is { } kept && !session.Output.IsJson)
        {
            session.Output.Remark($"{StandbyTables.NameOf(standby)} may have writes that the source lacks. " +
                $"Snapshot {kept} keeps them; to see them: qublk volume create NAME --from {name}@{kept}");
        }

        using var wait = new CommandWait(session);
        standby = !wait.IsFull ? standby : await wait.UntilAsync(
            standby, _ => RequiredAsync(session, name), now => now.Point is not null ? null
                : $"standby {name} has no whole point yet{Phrase.InParentheses(now.Problem)}");
        return session.Answer(known is null, standby, AdminJson.Default.StandbyView, Show);
    }

    private static void Show(StandbyView standby, Output output) => output.Say(
        $"standby {StandbyTables.NameOf(standby)} follows every {Durations.Format(standby.EverySeconds)}, " +
        $"and has {StandbyTables.DataOf(standby)}{(standby.Point is null ? " yet" : "")}; see " +
        "'qublk standby list'");

    private static Command List() => new Command("list", "List the standbys, and how old their data is").Runs(
        async session => session.Answer(
            await session.Cluster.CallAsync(StandbyApi.Standbys, session.Ended),
            AdminJson.Default.IReadOnlyListStandbyView, StandbyTables.List));

    private Command Set()
    {
        Argument<string> volume = names.Volume();
        var options = new StandbyOptions();
        var command = new Command("set", "Change how a standby follows, or give it a new access") { volume };
        return options.AddTo(command, needsAccess: false).Changes(async session =>
        {
            string name = FirstOf(session.Value(volume));
            StandbySettings settings = StandbySettings.Checked(options.Given(session, new StandbySettings()));
            StandbyView before = settings != new StandbySettings() ? await RequiredAsync(session, name)
                : throw new CommandException(
                    ExitCode.Usage, "name a setting to change; see 'qublk standby set --help'");
            return session.Answer(
                settings.Access is not null || StandbyOptions.DifferencesOf(settings, before).Any(),
                await session.Cluster.CallAsync(StandbyApi.SetStandby.For(name), settings, session.Ended),
                AdminJson.Default.StandbyView, Show);
        });
    }

    private Command Promote()
    {
        Argument<string> volume = names.Volume();
        var force = new Option<bool>("--force")
        {
            Description = "Do not ask the source: take the newest point, without what was written since",
        };
        return new Command("promote",
            "Make a standby an ordinary volume. Its source must be detached; it becomes read-only, and its " +
            "last writes are fetched")
        {
            volume, force, AdminVerb.Yes,
        }.Changes(session => PromoteAsync(session, FirstOf(session.Value(volume)), session.Value(force)));
    }

    private static async Task<int> PromoteAsync(AdminSession session, string name, bool isForced)
    {
        StandbyView? standby = await FindAsync(session, name);
        if (standby is null &&
            (await session.Cluster.CallAsync(VolumeApi.Volume.For(name), session.Ended)).IsDemoted != true)
        {
            return session.Answer(
                isChanged: false, new PromotionView([name]), AdminJson.Default.PromotionView,
                (_, output) => output.Say($"volume {name} is an ordinary volume already"));
        }

        if (isForced && standby is not { Point: null })
        {
            session.Confirm(
                standby is null
                    ? $"volume {name} will be writable again; if its standby was promoted, the two diverge"
                    : $"standby {StandbyTables.NameOf(standby)} has {StandbyTables.DataOf(standby)}; what " +
                    "its source has written since will be missing, and the source is not stopped",
                "volume", name);
        }

        using var wait = new CommandWait(session);
        PromotionView result = await wait.LimitAsync(
            ended => session.Cluster.CallAsync(StandbyApi.PromoteStandby.For(name), new(isForced), ended),
            () => "the switch goes on, see 'qublk standby list'");
        result = result.Job is not { } begun || wait.IsWaived ? result
            : result with { Job = await session.WatchAsync(wait, begun) };
        string volumes = Phrase.And(result.Volumes);
        string text = result.PointAt is not { } at ? $"{volumes} is writable again"
            : isForced ? $"promoted {volumes}, with all that the source had acknowledged before {at:u}"
            : $"promoted {volumes}; nothing is lost, and the source is read-only";
        text += result.Job is { Stage: JobStage.Running } job ? $"; wait for it: qublk job {job.Id}" : "";
        return result.Job is { Stage: JobStage.Failed } failed
            ? throw new CommandException(JobWatch.CodeOf(failed), failed.Step)
            : session.Answer(
                isChanged: true, result, AdminJson.Default.PromotionView, (_, output) => output.Say(text));
    }

    private Command Delete()
    {
        Argument<string> volume = names.Volume();
        return new Command("delete", "Delete a standby, with its volumes and snapshots; its source stays")
        {
            volume, Idempotency.IfExists, AdminVerb.Yes,
        }.Changes(async session =>
        {
            string name = FirstOf(session.Value(volume));
            StandbyView? standby = session.Value(Idempotency.IfExists)
                ? await FindAsync(session, name) : await RequiredAsync(session, name);
            if (standby is null)
            {
                return session.Answer(isChanged: false, name, $"there is no standby {name}");
            }

            session.Confirm(
                $"standby {StandbyTables.NameOf(standby)} will be deleted, with its data and snapshots" +
                (standby.Diverged is { } kept ? $", also {kept}, which its source does not have" : ""),
                "volume", name);
            await session.Cluster.CallAsync(StandbyApi.DeleteStandby.For(name), session.Ended);
            return session.Answer(
                isChanged: true, name, $"standby {StandbyTables.NameOf(standby)} is deleted");
        });
    }
}
