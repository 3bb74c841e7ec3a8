using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Cli.Snapshot;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Standby;

/// <summary>The verb <c>standby</c>: volumes that follow those of another cluster.</summary>
internal sealed class StandbyCommands(CompletionNames names)
{
    public Command Build() =>
        new Verb("standby", "Keep copies of volumes at a second site",
            "A standby is a volume that regularly fetches the changes of a volume in another cluster.")
        {
            Create(), List(), Set(), Promote(), Delete(),
        }.AsksDaemon();

    /// <summary>The body of <c>job cancel --switch</c>.</summary>
    public static async Task<int> CancelSwitchAsync(AdminSession session, string list)
    {
        string[] volumes = VolumesOf(list);
        _ = await FindAsync(session, volumes);
        CancelledSwitch result;
        try
        {
            result = await session.Cluster.CallAsync(StandbyApi.CancelSwitch.For(volumes[0]), session.Ended);
        }
        catch (CommandException missing) when (missing.Code == ExitCode.NotFound)
        {
            VolumeView volume =
                await session.Cluster.CallAsync(VolumeApi.Volume.For(volumes[0]), session.Ended);
            throw new CommandException(ExitCode.NotFound,
                $"nothing was called off: volume {volume.Name} is not a standby",
                volume.IsDemoted == true ? "it is the source, so run this command in its standby's cluster"
                    : "if it was one, it has been promoted, and its source must not be made writable");
        }

        string name = string.Join(',', result.Volumes);
        string text = result.WasSwitching
            ? $"the switch is called off, and standby {name} goes on following"
            : $"standby {name} is not switching, but an earlier switch may have failed or been called off";
        return session.Answer(result.WasSwitching, result, AdminJson.Default.CancelledSwitch,
            (_, output) => output.Say($"{text}. {StandbyRules.MayBeDemoted(result.Sources)}"));
    }

    private static string[]? NamesOf(string? list) => list?.Split(',', StringSplitOptions.TrimEntries);

    private static string[] VolumesOf(string list) =>
        [.. NamesOf(list)!.Select(RequestRules.Volume).Distinct(StringComparer.Ordinal)];

    // Any volumes of a group name all of it, so the name that 'list' prints works too.
    private static async Task<StandbyView?> FindAsync(AdminSession session, params string[] volumes)
    {
        StandbyView? standby = (await session.Cluster.CallAsync(StandbyApi.Standbys, session.Ended))
            .FirstOrDefault(one => one.Volumes.Intersect(volumes, StringComparer.Ordinal).Any());
        if (standby is not null &&
            volumes.Except(standby.Volumes, StringComparer.Ordinal).FirstOrDefault() is { } other)
        {
            throw new CommandException(ExitCode.Usage,
                $"nothing was changed: {other} does not belong to standby {StandbyTables.NameOf(standby)}",
                "use one command for each standby, see 'qublk standby list'");
        }

        return standby;
    }

    private static async Task<StandbyView> RequiredAsync(AdminSession session, params string[] volumes) =>
        await FindAsync(session, volumes) ?? throw StandbyApi.NotFound(string.Join(',', volumes));

    private static void RequireUnpaused(StandbyView standby)
    {
        if (standby.IsPaused == true)
        {
            throw PauseRules.Refusal(standby.Volumes[0]);
        }
    }

    private static Command Create()
    {
        var volumes = new Argument<string>("VOLUME[,VOLUME...]")
        {
            Description = "Name of the volume in this cluster. Several volumes form a group, whose data is " +
                "always from the same moment",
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
        var command = new Verb("create", "Create a standby of a volume in another cluster",
            "After a promotion, run it at the first site to make the former source a standby. " +
            "With --wait, it waits for the first recovery point.",
            examples: ["standby create db --from site-a.json --wait"])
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
            RequireUnpaused(known);
            string cluster = AccessFile.Parse(request.Access!, "the standby's access").Cluster;
            Idempotency.RequireSame(
                $"standby {name}", Difference.Among(("the source cluster", known.SourceCluster, cluster)),
                "give the new standby another name, and add --source");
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

        await FullCopyNotice.TellAsync(session, standby.Volumes);
        using var wait = new CommandWait(session);
        if (wait.IsFull)
        {
            standby = await FirstRoundAsync(session, wait, standby, isNew: known is null);
        }

        return session.Answer(known is null, standby, AdminJson.Default.StandbyView, Show);
    }

    // A way back may begin with the common point, which is not the one to wait for.
    private static Task<StandbyView> FirstRoundAsync(
        AdminSession session, CommandWait wait, StandbyView begun, bool isNew)
    {
        // A round that has failed is tried again within 10 s.
        const int RetrySeconds = 15;
        long start = session.Context.Time.GetTimestamp();
        string name = begun.Volumes[0];
        bool HasArrived(StandbyView now) => now.Point is not null && (!isNew || now.PointAt != begun.PointAt);
        return wait.UntilAsync(begun, _ => LookAsync(), now => HasArrived(now) ? null
            : $"standby {name} has received no recovery point yet{Phrase.InParentheses(now.Problem)}");

        // Other failures may pass by themselves. One from before this command may have been mended.
        async Task<StandbyView> LookAsync()
        {
            StandbyView now = await RequiredAsync(session, name);
            bool isCurrent = now.Problem != begun.Problem ||
                session.Context.Time.GetElapsedTime(start).TotalSeconds > RetrySeconds;
            if (!HasArrived(now) && isCurrent && now.Reason == Reasons.NoSpace)
            {
                throw new CommandException(ExitCode.Failure,
                    $"standby {name} exists, but its last round has failed: {now.Problem}. It goes on by " +
                    "itself when there is space",
                    $"see 'qublk volume explain {name}'");
            }

            return now;
        }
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
        var command = new Verb("set", "Change a standby's settings or its access file",
            examples: ["standby set db --every 5m"])
        {
            volume, AdminVerb.Yes,
        };
        return options.AddTo(command, needsAccess: false).Changes(async session =>
        {
            string[] volumes = VolumesOf(session.Value(volume));
            string name = volumes[0];
            StandbySettings settings = StandbySettings.Checked(options.Given(session, new StandbySettings()));
            StandbyView before = settings != new StandbySettings() ? await RequiredAsync(session, volumes)
                : throw new CommandException(
                    ExitCode.Usage, "name a setting to change", "see 'qublk standby set --help'");
            if (await Losses.OfPointsAsync(session, before, settings) is { } loss)
            {
                session.Confirm(loss, "volume", name);
            }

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
            Description = "Use the newest recovery point without contacting the source. Later writes are " +
                "lost",
        };
        return new Verb("promote", "Turn a standby into an ordinary volume",
            "The source volume must be detached. The source becomes read-only, and the standby fetches its " +
            "last writes.",
            examples: ["standby promote db"])
        {
            volume, force, AdminVerb.Yes,
        }.Changes(async session =>
        {
            string[] volumes = VolumesOf(session.Value(volume));
            return await FindAsync(session, volumes) is { } standby
                ? await PromoteAsync(session, standby, volumes[0], session.Value(force))
                : await MakeWritableAsync(session, volumes, session.Value(force));
        });
    }

    // A source knows no groups, so each of its volumes is asked for, after all names have been checked.
    private static async Task<int> MakeWritableAsync(AdminSession session, string[] volumes, bool isForced)
    {
        VolumeView[] found = await Task.WhenAll(
            volumes.Select(name => session.Cluster.CallAsync(VolumeApi.Volume.For(name), session.Ended)));
        string[] demoted = [.. found.Where(one => one.IsDemoted == true).Select(one => one.Name)];
        if (isForced && demoted.Length > 0)
        {
            session.Confirm(
                $"{Phrase.And(demoted)} will be writable again; a switch that is under way fails, and if " +
                "the standby was promoted, the two diverge",
                "volume", volumes[0]);
        }

        foreach (string name in demoted)
        {
            _ = await session.Cluster.CallAsync(
                StandbyApi.PromoteStandby.For(name), new(isForced), session.Ended);
        }

        return session.Answer(
            demoted.Length > 0, new PromotionView(volumes), AdminJson.Default.PromotionView,
            (_, output) => Array.ForEach(found, one => output.Say(one.IsDemoted == true
                ? $"{one.Name} is writable again" : $"volume {one.Name} is an ordinary volume already")));
    }

    private static async Task<int> PromoteAsync(
        AdminSession session, StandbyView standby, string name, bool isForced)
    {
        RequireUnpaused(standby);
        if (isForced && (standby.Point ?? standby.Fallback) is not null)
        {
            string effect = standby.Fallback is null ? "what its source has written since will be missing"
                : "it returns to what it held before it began to follow, volumes that were new are deleted";
            session.Confirm(
                $"standby {StandbyTables.NameOf(standby)} has {StandbyTables.DataOf(standby)}; {effect}, " +
                "and the source is not stopped",
                "volume", name);
        }

        using var wait = new CommandWait(session);
        PromotionView result = await wait.LimitAsync(
            ended => session.Cluster.CallAsync(StandbyApi.PromoteStandby.For(name), new(isForced), ended),
            () => isForced ? "the promotion goes on, see 'qublk standby list'"
                : $"the switch goes on; to call it off, use 'qublk job cancel --switch {name}'");
        result = result.Job is not { } begun || wait.IsWaived ? result
            : result with { Job = await session.WatchAsync(wait, begun) };
        string volumes = Phrase.And(result.Volumes);
        string text = result.PointAt switch
        {
            null => $"promoted {volumes}, with the contents from before the standby began",
            { } at when isForced =>
                $"promoted {volumes}, with all that the source had acknowledged before {at:u}",
            _ => $"promoted {volumes}; nothing is lost, and the source is read-only",
        };
        if (standby.Volumes.Except(result.Volumes, StringComparer.Ordinal).ToArray() is [_, ..] empty)
        {
            text += $"; gave up {Phrase.And(empty)}, which had none";
        }

        text += result.Job is { Stage: JobStage.Running } job ? $"; wait for it: qublk job {job.Id}" : "";
        return result.Job is { Stage: JobStage.Failed } failed
            ? throw new CommandException(JobWatch.CodeOf(failed), failed.Step)
            : session.Answer(
                isChanged: true, result, AdminJson.Default.PromotionView, (_, output) => output.Say(text));
    }

    private Command Delete()
    {
        Argument<string> volume = names.Volume();
        return new Verb("delete", "Delete a standby with its volumes and snapshots",
            "The source volume is kept.",
            examples: ["standby delete db"])
        {
            volume, Idempotency.IfExists, AdminVerb.Yes,
        }.Changes(async session =>
        {
            string[] volumes = VolumesOf(session.Value(volume));
            string name = volumes[0];
            StandbyView? standby = session.Value(Idempotency.IfExists)
                ? await FindAsync(session, volumes) : await RequiredAsync(session, volumes);
            if (standby is null)
            {
                return session.Answer(
                    isChanged: false, name, $"there is no standby {string.Join(',', volumes)}");
            }

            string? manual = await Losses.OfDeletionAsync(session, standby.Volumes);
            session.Confirm(
                $"standby {StandbyTables.NameOf(standby)} will be deleted, with its data and snapshots" +
                (manual is null ? "" : $", including {manual}") +
                (standby.Diverged is { } kept ? $", also {kept}, which its source does not have" : ""),
                "volume", name);
            await session.Cluster.CallAsync(StandbyApi.DeleteStandby.For(name), session.Ended);
            return session.Answer(
                isChanged: true, name,
                $"standby {StandbyTables.NameOf(standby)} is deleted" +
                (manual is null ? "" : $", with {manual}"));
        });
    }
}
