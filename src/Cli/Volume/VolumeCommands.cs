using System.CommandLine;
using Ublk.Cli.Apply;
using Ublk.Cli.Help;
using Ublk.Cli.Import;
using Ublk.Cli.Node;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;

namespace Ublk.Cli.Volume;

/// <summary>Commands that manage volumes.</summary>
internal sealed class VolumeCommands(CompletionNames names)
{
    private static readonly HelpGroup[] s_volumeGroups =
    [
        new("Basic", ["create", "list", "show", "explain", "delete"]),
        new("Attachment", ["attach", "detach", "move", "share", "unshare"]),
        new("Configuration", ["resize", "set", "rename", "label", "protect", "unprotect"]),
        new("Replica", ["scrub", "add-replica", "remove-replica", "replace-replica"]),
        new("Recovery", ["accept-loss", "resolve"]),
    ];

    private static readonly HelpGroup[] s_createGroups =
    [
        new("Placement",
        [
            "--replicas", "--node", "--failure-domain", "--class", "--local", "--allow-degraded",
        ]),
        new("Availability", ["--quorum", "--ack", "--on-quorum-loss", "--failover", "--degrade"]),
        new("Rate limit", ["--limit-iops", "--limit-bandwidth", "--limit-burst"]),
        new("Source",
        [
            "--from", "--from-image", "--format", "--follow-backing", "--from-backup", "--key-file",
            "--credentials-file", "--no-settings",
        ]),
    ];

    private static readonly HelpGroup[] s_setGroups =
    [
        new("Placement", ["--replicas", "--class", "--local"]),
        new("Availability", ["--quorum", "--ack", "--on-quorum-loss", "--failover", "--degrade"]),
        new("Rate limit", ["--limit-iops", "--limit-bandwidth", "--limit-burst"]),
    ];

    /// <summary>The command group.</summary>
    public Command Build()
    {
        var sharing = new VolumeSharingCommands(names);
        var attach = new VolumeAttachCommands(names);
        var labels = new VolumeLabelCommands(names);
        var volume = new Verb("volume", "Create, attach and manage replicated volumes",
            groups: s_volumeGroups)
        {
            Create(), List(), Show(), Explain(), Delete(),
            attach.Attach(), attach.Detach(), attach.Move(), sharing.Share(), sharing.Unshare(), Resize(),
            Set(), Rename(), labels.Label(), ResolveCommand.Build(names),
            Protect("protect", "Protect a volume from deletion", isProtected: true),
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
        var command = new Verb("create", "Create a volume",
            "The new volume reads as zeros, unless you fill it from a snapshot, an image or a backup. Its " +
            "block size cannot be changed later.",
            examples:
            [
                "volume create db --size 100G --replicas 3 --failover auto",
                "volume create db-test --from db@monday",
                "volume create vm1 --from-image debian.qcow2",
                "volume create db --from-backup /mnt/backup:db",
            ],
            groups: s_createGroups)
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
                AdminJson.Default.VolumeView,
                (volume, output) => output.Say($"{AdminTables.Summary(volume)}; {NextStep(volume, isNew)}"));
        });
    }

    private static string NextStep(VolumeView volume, bool isNew)
    {
        if (!isNew)
        {
            return "it exists already";
        }

        return volume.Restore is null
            ? $"attach it with 'qublk volume attach {volume.Name}'"
            : "it can be attached when its job has ended, see 'qublk status'";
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
            // A concurrent run may have taken the name, or the space.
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
        return new Verb("list", "List all volumes",
            examples:
            [
                "volume list --selector team=shop",
                "volume list --export > volumes.yaml",
            ])
        {
            export, selector,
        }.Runs(async session =>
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

            IReadOnlyList<ServiceView> services = volumes.All(volume => volume.Service is null) ? []
                : await session.Cluster.CallAsync(ServiceApi.Services, session.Ended);
            IReadOnlyList<NamedSchedule> named =
                await session.Cluster.CallAsync(SnapshotApi.Schedules, session.Ended);
            session.Output.Text(VolumeExport.Of(volumes, session.Output.IsJson, services, named));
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
        return new Verb("show", "Show a volume, its replicas, and where it is attached",
            examples: ["volume show db"])
        {
            name,
        }.Runs(
            async session => session.Answer(
                await session.Cluster.CallAsync(VolumeApi.Volume.For(session.Value(name)), session.Ended),
                AdminJson.Default.VolumeView, AdminTables.Volume));
    }

    private Command Explain()
    {
        Argument<string> name = names.Volume();
        return new Verb("explain", "Explain a volume's health and what to do about it",
            examples: ["volume explain db"])
        {
            name,
        }.Runs(
            async session => session.Answer(
                await session.Cluster.CallAsync(
                    VolumeApi.ExplainVolume.For(session.Value(name)), session.Ended),
                AdminJson.Default.Explanation, AdminTables.Explanation));
    }

    private Command Delete()
    {
        Argument<string> name = names.Volume();
        return new Verb("delete", "Delete a detached volume with all of its data and snapshots",
            examples: ["volume delete db"])
        {
            name, AdminVerb.Yes, Idempotency.IfExists,
        }.Changes(async session =>
        {
            string volume = RequestRules.Volume(session.Value(name));
            string with =
                await DeletionPrompt.ConfirmAsync(session, volume) is { } manual ? $", with {manual}" : "";
            bool isChanged = await session.RemoveAsync(
                () => session.Cluster.CallAsync(VolumeApi.DeleteVolume.For(volume), session.Ended),
                () => ExistsAsync(session, volume));
            return session.Answer(
                isChanged, volume, isChanged ? $"{volume} is deleted{with}" : $"there is no volume {volume}");
        });
    }

    private Command Resize()
    {
        Argument<string> name = names.Volume();
        var size = new Argument<NewSize>("SIZE")
        {
            Description = "New size, at least the current size: bytes, or with K, M, G, T; +SIZE adds to it",
            CustomParser = ArgumentParsers.SizeOrIncrease,
        };
        return new Verb("resize", "Make a volume larger",
            "The volume can stay in use.",
            examples: ["volume resize db 200G", "volume resize db +10G"])
        {
            name, size,
        }.Changes(
            session => ChangeAsync(
                session, session.Value(name),
                () => ResizeAsync(session, session.Value(name), session.Value(size)),
                view => view.SizeBytes,
                view => $"{view.Name} has {Sizes.Format(view.SizeBytes)}{StuckDeviceOf(view)}"));
    }

    private static async Task<VolumeView> ResizeAsync(AdminSession session, string volume, NewSize size)
    {
        VolumeView? present = size.IsIncrease ? await session.NewestAsync(volume) : null;
        var request = new ResizeRequest(size.From(present?.SizeBytes ?? 0));
        return await session.Cluster.CallAsync(VolumeApi.ResizeVolume.For(volume), request, session.Ended);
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
            Description = "Number of replicas; the cluster adds or removes replicas until the volume has " +
                "this number. A lower number needs confirmation",
            HelpName = "N",
        };
        string delayed =
            Phrase.And(VolumeSetting.All.Where(one => one.NeedsAttach).Select(one => one.OptionName));
        var command = new Verb("set", "Change a volume's settings",
            $"Settings that you leave out stay as they are. {delayed} take effect at the next attach. " +
            "Replicas are added, removed and moved in the background, and 'volume explain' shows the " +
            "remaining work.",
            examples: ["volume set db --failover auto", "volume set db --replicas 3 --wait"],
            groups: s_setGroups)
        {
            name,
        };
        var checksums = new Option<bool?>("--checksums")
        {
            Description = VolumeCreateOptions.ChecksumsHelp + "; false to end that",
        };
        Option[] options =
        [
            .. VolumeSetting.All.Select(setting => setting.NewOption()), quorum, replicas, checksums,
            AdminVerb.Yes,
        ];
        foreach (Option option in options)
        {
            command.Options.Add(option);
        }

        return command.Changes(session => SetAsync(
            session, session.Value(name),
            VolumeSetting.Given(session.Parse) with
            {
                WriteQuorum = session.Value(quorum), Replicas = session.Value(replicas),
                HasChecksums = session.Value(checksums),
            }));
    }

    private static Task<int> SetAsync(AdminSession session, string volume, VolumeSettings settings) =>
        settings == new VolumeSettings() ? throw new CommandException(ExitCode.Usage,
            "no setting given",
            "use " + Phrase.Or([
                .. VolumeSetting.All.Select(one => one.OptionName), "--replicas", "--quorum", "--checksums"]))
        : ChangeAsync(
            session, volume,
            () => SendAsync(session, volume, settings),
            view => (SettingsOf(view), view.GoalQuorum(), view.WantedReplicas),
            view => $"{AdminTables.Summary(view)}; it has {SettingsOf(view.InForce())}{LatchOf(view)}" +
                PendingOf(view, settings));

    private static async Task<VolumeView> SendAsync(
        AdminSession session, string volume, VolumeSettings settings)
    {
        if (settings.Replicas is { } count && !session.Value(AdminVerb.Yes) &&
            await session.NewestAsync(volume) is { } present && Losses.OfReplicas(present, count) is { } loss)
        {
            session.Confirm(loss, "volume", volume);
        }

        return await session.Cluster.CallAsync(VolumeApi.SetVolume.For(volume), settings, session.Ended);
    }

    // A node that does not answer does not tell what its writer began with.
    private static string PendingOf(VolumeView volume, VolumeSettings given)
    {
        string[] unconfirmed = [.. VolumeSetting.All
            .Where(one => one.NeedsAttach && one.WordOf(given) is not null).Select(one => one.OptionName)];
        if (PendingSettings.Describe(volume) is { } pending)
        {
            return $"\nnote: {pending}";
        }

        return volume.Attachment is { Acknowledges: null } && unconfirmed is not []
            ? $"\nnote: a change of {Phrase.Or(unconfirmed)} does not apply to volume {volume.Name} " +
                $"until you {PendingSettings.Remedy}"
            : "";
    }

    private Command Rename()
    {
        Argument<string> name = names.Volume();
        var renamed = new Argument<string>("NEW") { Description = "New name of the volume" };
        return new Verb("rename", "Rename a detached volume",
            "The volume keeps its snapshots and schedules. If NEW is the former name of another volume, it " +
            "gets that one's schedules too, and its labels if it has none.",
            examples: ["volume rename db db-old"])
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
        var command = new Verb(verb, description, examples: [$"volume {verb} db"]) { name };
        return command.Changes(session => ChangeAsync(
            session, session.Value(name),
            () => session.Cluster.CallAsync(
                VolumeApi.SetVolume.For(session.Value(name)), new() { IsProtected = isProtected },
                session.Ended),
            view => view.IsProtected == true,
            view => $"{view.Name} {(view.IsProtected == true ? "cannot" : "can")} be deleted"));
    }

    private static string SettingsOf(VolumeView volume) =>
        string.Join(' ', VolumeSetting.All.Where(one => one.IsNamed(volume))
            .Select(one => $"{one.OptionName} {one.WordOf(volume)}")) +
        (volume.HasChecksums ? " --checksums" : "");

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
