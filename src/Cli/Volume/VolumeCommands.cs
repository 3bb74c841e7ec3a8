using System.CommandLine;
using Ublk.Cli.Apply;
using Ublk.Cli.Import;
using Ublk.Cli.Node;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;

namespace Ublk.Cli.Volume;

/// <summary>Commands that manage volumes.</summary>
internal sealed class VolumeCommands(CompletionNames names)
{
    /// <summary>The command group.</summary>
    public Command Build()
    {
        var sharing = new VolumeSharingCommands(names);
        var attach = new VolumeAttachCommands(names);
        var labels = new VolumeLabelCommands(names);
        var volume = new Command("volume", "Replicated volumes: create, attach, move, grow, show, delete")
        {
            Create(), List(), Show(), Explain(), Delete(),
            attach.Attach(), attach.Detach(), attach.Move(), sharing.Share(), sharing.Unshare(), Resize(),
            Set(), Rename(), labels.Label(),
            Protect("protect", "Refuse the deletion of a volume", isProtected: true),
            Protect("unprotect", "Allow the deletion of a volume again", isProtected: false),
        };
        foreach (Command verb in new VolumeReplicaCommands(names).Build())
        {
            volume.Subcommands.Add(verb);
        }

        return volume.AsksDaemon();
    }

    private Command Create()
    {
        var name = new Argument<string>("NAME") { Description = "Name of the new volume" };
        var options = new VolumeCreateOptions(names);
        var command = new Command("create",
            "Create a volume that reads as zeros, or as a snapshot, an image or a backup; its block size " +
            "and checksum setting cannot be changed later")
        {
            name, Idempotency.IfNotExists,
        };
        var sources = new SourceOptions(names);
        options.AddTo(command, sources.Sources);
        sources.AddTo(command);
        return command.Changes(async session =>
        {
            using var wait = new CommandWait(session);
            VolumeSpec wanted = options.Read(session.Parse, session.Value(name));
            (VolumeView view, bool isNew) = await (sources.Read(session) is { } source
                ? new FillRun(session, wait, wanted, source).CreateAsync()
                : CreateAsync(session, wait, wanted));
            if (isNew && view.Replicas.Count <= 2)
            {
                await TwoNodeNotice.TellAsync(session);
            }

            return session.Answer(
                isNew, await session.SettleAsync(wait, view),
                AdminJson.Default.VolumeView, (volume, output) => output.Say(AdminTables.Summary(volume) +
                    (!isNew ? "; it exists already"
                        : volume.Restore is null ? $"; attach it with 'qublk volume attach {volume.Name}'"
                        : "; it can be attached when its job has ended, see 'qublk status'")));
        });
    }

    private static async Task<(VolumeView Volume, bool IsNew)> CreateAsync(
        AdminSession session, CommandWait wait, VolumeSpec wanted)
    {
        VolumeRequest request = RequestRules.Checked(wanted.ToRequest());
        bool mayExist = session.Value(Idempotency.IfNotExists);
        VolumeView? found = mayExist ? await session.WholeAsync(wait, wanted.Name) : null;
        try
        {
            if (found is null)
            {
                found = await session.Cluster.CallAsync(VolumeApi.CreateVolume, request, session.Ended);
                return (found, true);
            }
        }
        catch (CommandException refused) when (mayExist && refused.Code is ExitCode.Busy or ExitCode.Failure)
        {
            // A concurrent run may have taken the name, or the room.
            found = await session.WholeAsync(wait, wanted.Name);
            if (found is null)
            {
                throw;
            }
        }

        FillRun.RequireFilled(found);
        Idempotency.RequireSame(
            $"volume {wanted.Name}", wanted.DifferencesOf(found), "to change it, see 'qublk apply --help'");
        return (found, false);
    }

    private static Command List()
    {
        var export = new Option<bool>("--export")
        {
            Description = "Describe the volumes in the YAML that 'qublk apply FILE' reads; with --json, in " +
                "JSON",
        };
        var selector = new Option<string[]>("--selector", "-l")
        {
            Description = "Only volumes with these labels; several are separated by commas",
            HelpName = "KEY=VALUE|KEY!=VALUE|KEY",
        };
        return new Command("list", "List all volumes") { export, selector }.Runs(async session =>
        {
            Func<VolumeView, bool> isSelected = VolumeLabelCommands.SelectorOf(session.Value(selector) ?? []);
            IReadOnlyList<VolumeView> all = await session.Cluster.CallAsync(VolumeApi.Volumes, session.Ended);
            IReadOnlyList<VolumeView> volumes = [.. all.Where(isSelected)];
            if (!session.Value(export))
            {
                return session.Answer(
                    volumes, AdminJson.Default.IReadOnlyListVolumeView, volumes.Count == 0 && all.Count > 0
                        ? (_, output) => output.Say("no volume has these labels") : AdminTables.Volumes);
            }

            session.Output.Text(VolumeExport.Of(volumes, session.Output.IsJson));
            foreach (VolumeView volume in volumes.Where(one => one.Attachment?.HasTls() == true))
            {
                session.Output.Remark(
                    $"qublk: volume {volume.Name} uses TLS; add its frontends and TLS files to its " +
                    "attachment");
            }

            return (int)ExitCode.Success;
        });
    }

    private Command Show()
    {
        Argument<string> name = names.Volume();
        return new Command("show", "Show a volume, its replicas, and where it is attached") { name }.Runs(
            async session => session.Answer(
                await session.Cluster.CallAsync(VolumeApi.Volume.For(session.Value(name)), session.Ended),
                AdminJson.Default.VolumeView, AdminTables.Volume));
    }

    private Command Explain()
    {
        Argument<string> name = names.Volume();
        return new Command("explain", "Explain a volume's health and what to do about it") { name }.Runs(
            async session => session.Answer(
                await session.Cluster.CallAsync(
                    VolumeApi.ExplainVolume.For(session.Value(name)), session.Ended),
                AdminJson.Default.Explanation, AdminTables.Explanation));
    }

    private Command Delete()
    {
        Argument<string> name = names.Volume();
        return new Command("delete", "Delete a detached volume with all of its data and snapshots")
        {
            name, AdminVerb.Yes, Idempotency.IfExists,
        }.Changes(async session =>
        {
            string volume = RequestRules.Volume(session.Value(name));
            session.Confirm(
                $"volume {volume} will be deleted, with its data and snapshots", "volume", volume);
            bool isChanged = await session.RemoveAsync(
                () => session.Cluster.CallAsync(VolumeApi.DeleteVolume.For(volume), session.Ended),
                () => ExistsAsync(session, volume));
            return session.Answer(
                isChanged, volume, isChanged ? $"{volume} is deleted" : $"there is no volume {volume}");
        });
    }

    private Command Resize()
    {
        Argument<string> name = names.Volume();
        var size = new Argument<long>("SIZE")
        {
            Description = "New size, at least the current size: bytes, or with K, M, G, T",
            CustomParser = ArgumentParsers.Size,
        };
        return new Command("resize", "Make a volume larger, while it is in use") { name, size }.Changes(
            session => ChangeAsync(
                session, session.Value(name),
                () => session.Cluster.CallAsync(
                    VolumeApi.ResizeVolume.For(session.Value(name)), new ResizeRequest(session.Value(size)),
                    session.Ended),
                view => view.SizeBytes,
                view => $"{view.Name} has {Sizes.Format(view.SizeBytes)}{StuckDeviceOf(view)}"));
    }

    private static string StuckDeviceOf(VolumeView view) =>
        view.Attachment is not { DeviceSizeBytes: { } bytes } there ? ""
        : $". Its device {there.Device} keeps {Sizes.Format(bytes)} until the volume is attached again, " +
        $"because node {there.Node} would need Linux 6.16 to grow a device in use";

    private Command Set()
    {
        Argument<string> name = names.Volume();
        var quorum = new Option<int?>("--quorum") { Description = "Replicas that a write waits for" };
        var replicas = new Option<int?>("--replicas")
        {
            Description = "Number of replicas; the cluster adds or removes replicas until it holds",
            HelpName = "N",
        };
        var command = new Command("set",
            "Change a volume's settings; omitted settings stay. " +
            Phrase.And(VolumeSetting.All.Where(one => one.NeedsAttach).Select(one => one.OptionName)) +
            " take effect at the next attach. Replicas are added, removed and moved in the background; " +
            "'volume explain' shows what is still to come")
        {
            name,
        };
        Option[] options = [.. VolumeSetting.All.Select(setting => setting.NewOption()), quorum, replicas];
        foreach (Option option in options)
        {
            command.Options.Add(option);
        }

        return command.Changes(session => SetAsync(
            session, session.Value(name),
            VolumeSetting.Given(session.Parse) with
            {
                WriteQuorum = session.Value(quorum), Replicas = session.Value(replicas),
            }));
    }

    private static Task<int> SetAsync(AdminSession session, string volume, VolumeSettings settings) =>
        settings == new VolumeSettings() ? throw new CommandException(ExitCode.Usage,
            "no setting given; use " +
            Phrase.Or([.. VolumeSetting.All.Select(one => one.OptionName), "--replicas", "--quorum"]))
        : ChangeAsync(
            session, volume,
            () => session.Cluster.CallAsync(VolumeApi.SetVolume.For(volume), settings, session.Ended),
            view => (SettingsOf(view), view.GoalQuorum(), view.WantedReplicas),
            view => $"{AdminTables.Summary(view)}; it has {SettingsOf(view.InForce())}{LatchOf(view)}" +
                PendingOf(view, settings));

    // A node that is older, or does not answer, does not tell what its writer began with.
    private static string PendingOf(VolumeView volume, VolumeSettings given)
    {
        string[] unconfirmed = [.. VolumeSetting.All
            .Where(one => one.NeedsAttach && one.WordOf(given) is not null).Select(one => one.OptionName)];
        return PendingSettings.Describe(volume) is { } pending ? $"\nnote: {pending}"
            : volume.Attachment is { Acknowledges: null } && unconfirmed is not []
                ? $"\nnote: a change of {Phrase.Or(unconfirmed)} does not apply to volume {volume.Name} " +
                    $"until you {PendingSettings.Remedy}"
            : "";
    }

    private Command Rename()
    {
        Argument<string> name = names.Volume();
        var renamed = new Argument<string>("NEW") { Description = "Its new name" };
        return new Command(
            "rename", "Give a detached volume another name; its snapshots and schedules follow")
        {
            name, renamed, Idempotency.IfExists,
        }.Changes(async session =>
        {
            (string from, string to) = (session.Value(name), session.Value(renamed));
            bool isThere = await session.RemoveAsync(
                () => session.Cluster.CallAsync(VolumeApi.RenameVolume.For(from), new(to), session.Ended),
                () => ExistsAsync(session, from));
            return session.Answer(
                isThere && from != to, to, isThere ? $"{from} is named {to}" : $"there is no volume {from}");
        });
    }

    private static async Task<bool> ExistsAsync(AdminSession session, string volume) =>
        (await session.Cluster.CallAsync(VolumeApi.Volumes, session.Ended)).Any(one => one.Name == volume);

    private Command Protect(string verb, string description, bool isProtected)
    {
        Argument<string> name = names.Volume();
        return new Command(verb, description) { name }.Changes(session => ChangeAsync(
            session, session.Value(name),
            () => session.Cluster.CallAsync(
                VolumeApi.SetVolume.For(session.Value(name)), new() { IsProtected = isProtected },
                session.Ended),
            view => view.IsProtected == true,
            view => $"{view.Name} {(view.IsProtected == true ? "cannot" : "can")} be deleted"));
    }

    private static string SettingsOf(VolumeView volume) =>
        string.Join(' ', VolumeSetting.All.Where(one => one.IsNamed(volume))
            .Select(one => $"{one.OptionName} {one.WordOf(volume)}"));

    private static string LatchOf(VolumeView volume) => volume.IsLatched != true ? ""
        : "; it excludes no replica until it has been attached with all of them in sync" + string.Concat(
            volume.Replicas.Where(one => one.IsWanted() && !one.IsWell())
                .Select(one => $"; the replica on node {one.Node} is away or not in sync"));

    /// <summary>
    /// Sends a request that names a goal. It has changed the volume if the given part differs.
    /// </summary>
    public static async Task<int> ChangeAsync<T>(
        AdminSession session, string volume, Func<Task<VolumeView>> request, Func<VolumeView, T> part,
        Func<VolumeView, string> text) where T : IEquatable<T>
    {
        VolumeView? before = await session.BeforeAsync(volume);
        VolumeView after = await request();
        using var wait = new CommandWait(session);
        return session.Answer(
            before is null || !part(before).Equals(part(after)),
            await session.SettleAsync(wait, after), AdminJson.Default.VolumeView,
            (view, output) => output.Say(text(view)));
    }
}
