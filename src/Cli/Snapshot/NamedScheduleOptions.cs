using System.CommandLine;
using Ublk.Cli.Backup;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Snapshot;

/// <summary>
/// What <c>snapshot schedule</c> and <c>backup schedule</c> share: schedules that have a name.
/// </summary>
internal sealed class NamedScheduleOptions(CompletionNames names, bool isOfBackups)
{
    private const string AllName = "all";

    private readonly Argument<string[]> _volumes = new("VOLUME")
    {
        Description = "Name of the volume; with --name, any number of volumes",
        Arity = ArgumentArity.ZeroOrMore,
    };

    private readonly Option<string?> _name = new("--name")
    {
        Description =
            "Name of a schedule for any number of volumes, in addition to their other schedules (default: " +
            "the volume's own schedule)",
        HelpName = "NAME",
    };

    private readonly Option<string[]> _selector = new("--selector", "-l")
    {
        Description = "With --name: apply the schedule to all volumes with these labels, now and later",
        HelpName = "KEY=VALUE|KEY!=VALUE|KEY",
    };

    private readonly Option<bool> _all = new("--all")
    {
        Description = "Apply the schedule to all volumes, now and later, except those with the label " +
            $"{(isOfBackups ? "backup" : "snapshot")}=no. Without --name, it is called {AllName}",
    };

    private string Kind => isOfBackups ? "backup" : "snapshot";

    /// <summary>Makes a command the verb that sets a schedule.</summary>
    /// <param name="read">Reads what the schedule does.</param>
    /// <param name="setOwn">Sets a volume's own schedule.</param>
    public Command Sets(
        Command command, Func<AdminSession, Task<NamedSchedule>> read,
        Func<AdminSession, string, NamedSchedule, Task<int>> setOwn)
    {
        _volumes.CompletionSources.Add(_ => names.Volumes);
        command.Arguments.Add(_volumes);
        command.Options.Add(_name);
        command.Options.Add(_selector);
        command.Options.Add(_all);
        command.Options.Add(AdminVerb.Yes);
        return command.Runs(async session =>
        {
            if (session.Value(_all) && (VolumesOf(session).Any() || session.Value(_selector) is [_, ..]))
            {
                throw RequestRules.Wrong("--all takes no volumes and no selector");
            }

            if ((session.Value(_name) ?? (session.Value(_all) ? AllName : null)) is { } name)
            {
                NamedSchedule scope = ScopeOf(session);
                return await SetAsync(
                    session, name,
                    await read(session) with { Volumes = scope.Volumes, Selector = scope.Selector });
            }

            string volume = OnlyVolume(session);
            NamedSchedule wanted = await read(session);
            await new ScheduleLosses(session, wanted with { Volumes = [volume] }).ConfirmAsync();
            return await setOwn(session, volume, wanted);
        });
    }

    public Command Clear(string description, Func<AdminSession, string, Task<int>> clearOwn)
    {
        var volume = new Argument<string?>("VOLUME")
        {
            Description = "The volume whose own schedule ends", Arity = ArgumentArity.ZeroOrOne,
        };
        volume.CompletionSources.Add(_ => names.Volumes);
        var name = new Option<string?>("--name")
        {
            Description = "The named schedule that ends", HelpName = "NAME",
        };
        string[] examples = [$"{Kind} schedule clear db", $"{Kind} schedule clear --name shop"];
        return new Verb("clear", description, examples: examples) { volume, name }.Runs(
            session => (session.Parse.GetValue(volume), session.Value(name)) switch
            {
                ({ } own, null) => clearOwn(session, own),
                (null, { } named) => ClearAsync(session, named),
                _ => throw RequestRules.Wrong("name a volume, or a schedule with --name"),
            });
    }

    public Command List() => new Command("list", "List the named schedules").Runs(async session =>
    {
        IReadOnlyList<NamedSchedule> all = await AllAsync(session);
        ClusterView? cluster = isOfBackups && all.Count > 0 && !session.Output.IsJson
            ? await session.Cluster.CallAsync(ClusterApi.Status, session.Ended) : null;
        return session.Answer(all, AdminJson.Default.IReadOnlyListNamedSchedule, (_, output) =>
        {
            if (all.Count == 0)
            {
                output.Say($"no named {Kind} schedules; a volume's own is shown by 'qublk {Kind} schedule " +
                    "show VOLUME'");
                return;
            }

            output.Table(["NAME", "SELECTOR", "VOLUMES", "SCHEDULE"], all.Select(one => new[]
            {
                one.Name!, one.Selector ?? "-", string.Join(',', one.Matches!.DefaultIfEmpty("-")),
                SnapshotTables.Describe(one),
            }));
            BackupTables.Warnings(cluster?.Volumes ?? [], cluster?.Nodes ?? [], output);
        });
    });

    // What a schedule does with several volumes, and which backups its change ends.
    private static IEnumerable<string> NotesOn(NamedSchedule? before, NamedSchedule after)
    {
        if (after.Matches is [_, _, ..] named)
        {
            string how = after.Backups is null ? "get their snapshots" : "are backed up";
            yield return named.Count <= SnapshotRequest.MaxVolumes
                ? $"{Phrase.And(named)} {how} at one moment"
                : $"at most {SnapshotRequest.MaxVolumes} volumes of one host {how} at one moment";
        }

        if (before?.Backups is null)
        {
            yield break;
        }

        if (BackupScheduleOptions.EndOf(before, after.Backups) is { } end)
        {
            yield return end;
        }

        if (before.Matches?.Except(after.Matches ?? [], StringComparer.Ordinal).ToArray() is [_, ..] left)
        {
            yield return $"warning: this schedule no longer backs up {Phrase.And(left)}";
        }
    }

    /// <summary>A schedule with only the volumes and the selector of the command line.</summary>
    public NamedSchedule ScopeOf(AdminSession session) => new()
    {
        Volumes = [.. VolumesOf(session)],
        Selector = (session.Value(_all) ? [$"{Kind}!=no"] : session.Value(_selector)) is [_, ..] terms
            ? string.Join(',', terms) : null,
    };

    private IEnumerable<string> VolumesOf(AdminSession session) =>
        (session.Parse.GetValue(_volumes) ?? []).SelectMany(word => word.Split(','));

    private string OnlyVolume(AdminSession session) =>
        VolumesOf(session).ToArray() is [var only] && session.Value(_selector) is null or []
            ? RequestRules.Volume(only)
            : throw RequestRules.Wrong(
                "name one volume", "a schedule for several, or with a selector, needs --name");

    private async Task<IReadOnlyList<NamedSchedule>> AllAsync(AdminSession session) =>
    [
        .. (await session.Cluster.CallAsync(SnapshotApi.Schedules, session.Ended))
            .Where(one => one.Backups is not null == isOfBackups),
    ];

    private async Task<int> SetAsync(AdminSession session, string name, NamedSchedule wanted)
    {
        Endpoint<NamedSchedule, NamedSchedule> set =
            (isOfBackups ? SnapshotApi.SetBackupSchedule : SnapshotApi.SetSnapshotSchedule).For(name);
        wanted = set.Checked(wanted);
        await new ScheduleLosses(session, wanted with { Name = name }).ConfirmAsync();
        NamedSchedule? before = (await AllAsync(session)).FirstOrDefault(one => one.Name == name);
        NamedSchedule after = await session.Cluster.CallAsync(set, wanted, session.Ended);
        if (!isOfBackups && !session.Output.IsJson && after.Matches is [_, ..] matched)
        {
            await FullCopyNotice.TellAsync(session, matched);
            IReadOnlyList<VolumeView> all = await session.Cluster.CallAsync(VolumeApi.Volumes, session.Ended);
            ScheduleTables.Fits(
                all.IntersectBy(matched, volume => volume.Name, StringComparer.Ordinal), session.Output);
        }

        return session.Answer(
            before is null ||
                (ScheduleWords.ScopeOf(before), before.Snapshots, before.Backups) !=
                (ScheduleWords.ScopeOf(after), after.Snapshots, after.Backups),
            after, AdminJson.Default.NamedSchedule, (view, output) => output.Say(
                $"{Kind} schedule {name}: {SnapshotTables.Describe(view)}; " +
                (view.Matches is [_, ..] matches
                    ? $"it is for {Phrase.And(matches)}" : "no volume has its labels yet") +
                string.Concat(NotesOn(before, view).Select(note => $"\n{note}"))));
    }

    private async Task<int> ClearAsync(AdminSession session, string name)
    {
        NamedSchedule? found = (await AllAsync(session)).FirstOrDefault(one => one.Name == name);
        bool isThere = found is not null;
        if (found is not null)
        {
            await session.ClearAsync(found);
        }

        return session.Answer(
            isThere, name, isThere ? $"{Kind} schedule {name} has ended; its {Kind}s stay"
            : ScheduleRules.Unknown(name, isOfBackups));
    }
}
