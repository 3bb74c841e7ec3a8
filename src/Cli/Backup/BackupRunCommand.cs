using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Snapshots.Scheduling;

namespace Ublk.Cli.Backup;

/// <summary>Backs up a volume or a snapshot.</summary>
internal sealed class BackupRunCommand(CompletionNames names)
{
    private readonly Argument<string> _source = new("VOLUME")
    {
        Description = "The volume as it is now, or VOLUME@NAME for a snapshot",
    };

    private readonly Option<bool> _freeze = new("--freeze")
    {
        Description = "Have the volume hook freeze the filesystem while the snapshot is taken (default: " +
            "the backup is crash-consistent)",
    };

    private readonly Option<bool> _local = new("--local")
    {
        Description = "Allow the replica on the volume's own host to be read",
    };

    private readonly Option<bool> _full = new("--full")
    {
        Description = "Read all data, not only what has changed; chunks that the repository has are not " +
            "stored again",
    };

    private readonly Option<bool> _rewrite = new("--rewrite")
    {
        Description = "Read all data and store all its chunks again, which repairs damaged ones",
    };

    private readonly Option<bool> _protect = new("--protect")
    {
        Description = "Protect this backup from pruning, regardless of the --keep options",
    };

    private readonly Option<string?> _node =
        names.NodeOption("Node whose replica is read (default: the cluster chooses)");

    // Only the daemon gives it, to name the schedule for which the command runs.
    private readonly Option<string?> _schedule = new("--schedule") { Hidden = true };

    public Command Build()
    {
        _source.CompletionSources.Add(_ => names.Volumes.Concat(names.Snapshots));
        return RepositorySession.Of(
            new Verb("run", "Back up a volume",
                "The volume stays in use. The command reads only what has changed since the volume's last " +
                "backup.",
                examples:
                [
                    "backup run /mnt/backup db",
                    "backup run s3://backups/shop db@monday --credentials-file s3.conf",
                ])
            {
                _source, RepositoryOptions.NamingKeyFile, _freeze, _local, _node, _full, _rewrite, _protect,
                RepositoryOptions.Wait, _schedule,
            }.AsksDaemon(),
            "there is no new backup; the next run does not store again what this one has stored", RunAsync);
    }

    private static void Show(RunReport report, Output output)
    {
        output.Say($"backup {report.Backup} is in {report.Repository}" +
            (report.IsProtected ? ", and is protected" : ""));
        output.Row("read", $"{Sizes.Format(report.ReadBytes)} in {report.Seconds:0.0} s: " +
            (report.Parent is { } since ? $"the increment since {since}" : $"all data, as {report.WhyFull}"));
        output.Row("stored", $"{Sizes.Format(report.StoredBytes)} in {report.StoredChunks} new chunks" +
            (report.MendedChunks > 0 ? $", {report.MendedChunks} of them in place of damaged ones" : ""));
        output.Row("holds", $"{Sizes.Format(report.DataBytes)} of data in {Sizes.Format(report.SizeBytes)}");
    }

    private async Task<int> RunAsync(RepositorySession session)
    {
        ReadingRequest source = SnapshotRules.Source(session.Parse.GetRequiredValue(_source));
        ReadingRequest request = SnapshotRules.Checked(source with
        {
            Freeze = session.Value(_freeze), Local = session.Value(_local), Node = session.Value(_node),
        });
        using AdminClient cluster = AdminVerb.ClientOf(session.Parse, session.Context.Time);
        var outcome =
            new BackupOutcome { Repository = session.Parse.GetRequiredValue(RepositoryOptions.Repository) };
        RunReport report;
        try
        {
            IObjectStore store = session.OpenStore();
            outcome = outcome with { Repository = store.Address };
            ObjectStores.RequireLasting(store);
            using BackupRepository repository = await session.OpenAsync(store);
            report = await BackUpAsync(session, repository, cluster, request);
        }
        catch (Exception failure)
            when (ExitCodes.Of(failure) is not null && !session.Ended.IsCancellationRequested)
        {
            _ = await session.RecordAsync(
                cluster, request.Volume, outcome with { Problem = failure.Message });
            if (failure is StoreFullException && session.Value(_schedule) is not null)
            {
                _ = session.Output.Fail(ExitCode.Failure, failure.Message);
                return ChildCommand.RepositoryFullCode;
            }

            throw;
        }

        outcome = outcome with { Backup = report.Backup, At = report.TakenAt };

        // An older daemon refuses a member that it does not know.
        if (await session.RecordAsync(
            cluster, request.Volume, outcome with { DataBytes = report.DataBytes }) is not null &&
            await session.RecordAsync(cluster, request.Volume, outcome) is { } why)
        {
            session.Remark($"the backup is good, but 'qublk status' will not show it: {why}");
        }

        if (request.Snapshot is not null && !report.IsProtected)
        {
            session.Remark("This backup has the snapshot's date, so the next prune may delete it. To keep " +
                $"it: qublk backup protect {session.Word} {report.Backup}");
        }

        return session.Output.Answer(isChanged: true, report, BackupJson.Default.RunReport, Show);
    }

    // The cut comes last, as it costs space on a node for as long as it is open.
    private Task<RunReport> BackUpAsync(
        RepositorySession session, BackupRepository repository, AdminClient cluster, ReadingRequest request)
    {
        repository.UnlockWriting(session.Value(RepositoryOptions.NamingKeyFile));
        return session.AttendAsync("backing up", repository, LockKind.Run, async (attendance, held) =>
        {
            VolumeView volume = await cluster.CallAsync(VolumeApi.Volume.For(request.Volume), session.Ended);
            SnapshotReading reading =
                await SnapshotReading.OpenAsync(cluster, request, attendance.Time, session.Ended);
            await using (reading)
            {
                ReadingView view = reading.View;
                var source = new BackupSource(
                    request.Volume, view.TakenAt, view.Consistency == SnapshotConsistency.Frozen,
                    request.Snapshot) { Owner = BackupOwner.Parse(session.Value(_schedule)) };
                try
                {
                    return await new BackupRun(repository, held, attendance)
                    {
                        Rewrites = session.Value(_rewrite), Protects = session.Value(_protect),
                        Settings = BackedUpSettings.Of(volume),
                    }.RunAsync(reading, source, session.Value(_full), session.Ended);
                }
                catch (IOException lost) when (lost.InnerException is CommandException)
                {
                    throw new IOException($"{lost.Message}; a new run reuses what this one has stored", lost);
                }
            }
        });
    }
}
