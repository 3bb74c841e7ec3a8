using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Cli.Mounts;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Snapshot;

/// <summary>Commands that take, show and delete snapshots.</summary>
internal sealed class SnapshotCommands(CompletionNames names)
{
    /// <summary>The command group.</summary>
    public Command Build() =>
        new Verb("snapshot", "Take snapshots of volumes, and roll back to them",
            "A snapshot is stored beside the replicas of its volume, so it does not replace a backup.")
        {
            Create(),
            List(),
            Show(),
            Delete(),
            Keep(),
            RollbackCommand.Build(names),
            MountCommands.OfSnapshot(names),
            SnapshotExportCommand.Build(names),
            new SnapshotScheduleCommands(names).Build(),
        }.AsksDaemon();

    private Command Create()
    {
        var volumes = new Argument<string[]>("VOLUME")
        {
            Description = "Name of the volume; name several, with spaces or commas, to take their " +
                "snapshots at the same moment",
            Arity = ArgumentArity.OneOrMore,
        };
        volumes.CompletionSources.Add(_ => names.Volumes);
        var name = new Option<string?>("--name")
        {
            Description = "Name of the snapshot (default: made from the time)", HelpName = "NAME",
        };
        var freeze = new Option<bool>("--freeze")
        {
            Description = "Have the volume hook freeze the filesystem while the snapshot is taken " +
                "(default: the snapshot is crash-consistent)",
        };
        var local = new Option<bool>("--local") { Description = "Has no effect; scripts may still give it" };
        Option<string?> node = names.NodeOption(
            "A node whose replica takes the snapshot (default: the cluster chooses)");
        var copies = new Option<int?>("--copies")
        {
            Description = "How many replicas keep a copy (default: all that have space)", HelpName = "N",
        };
        return new Verb("create", "Take a snapshot",
            "The volume stays in use.",
            examples:
            [
                "snapshot create db --name monday",
                "snapshot create db db-log --freeze",
            ])
        {
            volumes, name, freeze, local, node, copies, Idempotency.IfNotExists,
        }.Runs(session => CreateAsync(session, SnapshotRules.Checked(new SnapshotRequest
        {
            Volumes = [.. session.Value(volumes).SelectMany(VolumesOf)],
            Name = session.Value(name), Freeze = session.Value(freeze), Local = session.Value(local),
            Node = session.Value(node), Copies = session.Value(copies),
        })));
    }

    // The other verbs take VOLUME@NAME, so people try it here too.
    private static string[] VolumesOf(string word) => word.Split('@') is [var volume, var name]
        ? throw new CommandException(ExitCode.Usage,
            $"'{word}' is not a volume",
            $"use: qublk snapshot create {volume} --name {name}")
        : word.Split(',');

    private static async Task<int> CreateAsync(AdminSession session, SnapshotRequest request)
    {
        bool mayExist = session.Value(Idempotency.IfNotExists);
        if (mayExist && request.Name is null)
        {
            throw new CommandException(ExitCode.Usage,
                $"{Idempotency.IfNotExists.Name} needs --name, which tells the snapshot from the others");
        }

        // Looks first: a volume that cannot be cut now may well have the snapshot already.
        IReadOnlyList<SnapshotView>? found = mayExist ? await FindAsync(session, request) : null;
        bool isNew = false;
        try
        {
            if (found is null)
            {
                found = await session.Cluster.CallAsync(SnapshotApi.CreateSnapshot, request, session.Ended);
                isNew = true;
            }
        }
        catch (CommandException refused) when (mayExist && refused.Code == ExitCode.Busy)
        {
            // A concurrent run may have taken it.
            found = await FindAsync(session, request);
            if (found is null)
            {
                throw;
            }
        }
        catch (CommandException refused) when (refused.Code == ExitCode.Failure)
        {
            await FullCopyNotice.TellAsync(session, request.Volumes);
            throw;
        }
        catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
        {
            return session.Output.Fail(ExitCode.Interrupted,
                "stopped waiting; the snapshot may still be taken, see 'qublk snapshot list'");
        }

        if (isNew && found.Any(one => one.Method == SnapshotMethod.Copy))
        {
            await FullCopyNotice.TellAsync(session, request.Volumes, mostSnapshots: 1);
        }

        return session.Answer(isNew, new SnapshotsView(found, []), AdminJson.Default.SnapshotsView,
            (taken, output) => SnapshotTables.Taken(taken.Snapshots, isNew, output));
    }

    // Null unless each volume has it.
    private static async Task<IReadOnlyList<SnapshotView>?> FindAsync(
        AdminSession session, SnapshotRequest request)
    {
        List<SnapshotView> found = [];
        foreach (string volume in request.Volumes)
        {
            if (await Idempotency.FindAsync(
                () => session.Cluster.CallAsync(
                    SnapshotApi.Snapshot.For(volume, request.Name!), session.Ended)) is not { } one)
            {
                return null;
            }

            Idempotency.RequireSame(
                $"snapshot {SnapshotTables.NameOf(one)}", DifferencesOf(one, request),
                $"choose another name, or delete it: qublk snapshot delete {SnapshotTables.NameOf(one)}");
            found.Add(one);
        }

        return found;
    }

    private static IEnumerable<Difference> DifferencesOf(SnapshotView found, SnapshotRequest request)
    {
        static string Set(IEnumerable<string> volumes) =>
            string.Join(',', volumes.Order(StringComparer.Ordinal));
        return Difference.Among(
            ("node", found.Copies?.FirstOrDefault(copy => copy.Node == request.Node)?.Node ?? found.Node,
                request.Node),
            ("consistency", ValueWords.Of(found.Consistency),
                request.Freeze ? ValueWords.Of(SnapshotConsistency.Frozen) : null),
            ("group", Set(found.Group ?? []), request.Volumes.Count > 1 ? Set(request.Volumes) : null));
    }

    private Command List()
    {
        var volume = new Argument<string?>("VOLUME")
        {
            Description = "Name of the volume (default: all volumes)", Arity = ArgumentArity.ZeroOrOne,
        };
        volume.CompletionSources.Add(_ => names.Volumes);
        return new Verb("list", "List snapshots",
            examples: ["snapshot list db"])
        {
            volume,
        }.Runs(async session => session.Answer(
            await session.Cluster.CallAsync(session.Parse.GetValue(volume) is { } named
                ? SnapshotApi.VolumeSnapshots.For(named) : SnapshotApi.Snapshots, session.Ended),
            AdminJson.Default.SnapshotsView, SnapshotTables.List));
    }

    private Command Show()
    {
        Argument<string> snapshot = names.Snapshot();
        return new Verb("show", "Show a snapshot",
            "The output includes the snapshot's mark. The --since option of other commands uses it to find " +
            "what has changed.",
            examples: ["snapshot show db@monday"])
        {
            snapshot,
        }.Runs(async session =>
        {
            (string volume, string name) = SnapshotRules.Snapshot(session.Value(snapshot));
            return session.Answer(
                await session.Cluster.CallAsync(SnapshotApi.Snapshot.For(volume, name), session.Ended),
                AdminJson.Default.SnapshotView, SnapshotTables.One);
        });
    }

    private Command Keep()
    {
        var snapshots = new Argument<string[]>("VOLUME@NAME")
        {
            Description = "The snapshot; for a group, several, or one such as db,db-log@NAME",
            Arity = ArgumentArity.OneOrMore,
        };
        snapshots.CompletionSources.Add(_ => names.Snapshots);
        return new Verb("keep", "Keep the snapshot that undoes a rollback",
            "It then stays until you delete it.",
            examples: ["snapshot keep db@undo-20270301-101500"])
        {
            snapshots,
        }.Runs(async session =>
        {
            (string Volume, string Name)[] all = [.. session.Value(snapshots)
                .SelectMany(RollbackCommand.Expanded).Select(SnapshotRules.Snapshot)];
            SnapshotView[] before = await Task.WhenAll(all.Select(one =>
                session.Cluster.CallAsync(SnapshotApi.Snapshot.For(one.Volume, one.Name), session.Ended)));
            _ = await Task.WhenAll(all.Select(one => session.Cluster.CallAsync(
                SnapshotApi.KeepSnapshot.For(one.Volume, one.Name), session.Ended)));
            string titles = string.Join(' ', before.Select(SnapshotTables.NameOf));
            return session.Answer(
                before.Any(one => one.ExpiresAt is not null), titles, $"kept until you delete it: {titles}");
        });
    }

    private Command Delete()
    {
        Argument<string> snapshot = names.Snapshot();
        return new Verb("delete", "Delete a snapshot",
            "The volume and its other snapshots stay as they are.",
            examples: ["snapshot delete db@monday"])
        {
            snapshot, AdminVerb.Yes, Idempotency.IfExists,
        }.Runs(async session =>
        {
            string text = session.Value(snapshot);
            (string volume, string name) = SnapshotRules.Snapshot(text);
            session.Confirm($"snapshot {text} will be deleted", "snapshot", text);
            bool isChanged = await session.RemoveAsync(
                () => session.Cluster.CallAsync(SnapshotApi.DeleteSnapshot.For(volume, name), session.Ended),
                () => MayExistAsync(session, volume, name));
            return session.Answer(
                isChanged, text, isChanged ? $"snapshot {text} is deleted" : $"there is no snapshot {text}");
        });
    }

    // A node that does not answer may have it, so a script must not take it for gone.
    private static async Task<bool> MayExistAsync(AdminSession session, string volume, string name)
    {
        IReadOnlyList<VolumeView> volumes = await session.Cluster.CallAsync(VolumeApi.Volumes, session.Ended);
        return volumes.Any(one => one.Name == volume) &&
            await session.Cluster.CallAsync(volume is null ? SnapshotApi.Snapshots
                : SnapshotApi.VolumeSnapshots.For(volume), session.Ended) is var all &&
            (all.Unanswered.Count > 0 || all.Snapshots.Any(one => one.Name == name));
    }
}
