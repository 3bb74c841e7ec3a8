using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Backup;

/// <summary>Backs up volumes or their snapshots.</summary>
internal sealed class BackupRunCommand(CompletionNames names)
{
    private readonly Argument<string?> _source = new("VOLUME")
    {
        Description =
            "The volume as it is now, or VOLUME@NAME for a snapshot. Several volumes, with commas " +
            "between them, are backed up at one moment",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<string?> _service = new("--service")
    {
        Description = "Back up all volumes of this service at one moment", HelpName = "NAME",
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
        Description = "Read all data, not only what has changed; packs that the repository has are " +
            "not stored again",
    };

    private readonly Option<bool> _rewrite = new("--rewrite")
    {
        Description = "Read all data and store all of it again, in case some is damaged",
    };

    private readonly Option<bool> _protect = new("--protect")
    {
        Description = "Protect this backup from pruning, regardless of the --keep options",
    };

    private readonly Option<string?> _node =
        names.NodeOption("Node whose replica is read (default: the cluster chooses)");

    public Command Build()
    {
        _source.CompletionSources.Add(_ => names.Volumes.Concat(names.Snapshots));
        return RepositorySession.Of(
            new Verb("run", "Back up a volume, or several at one moment",
                "The volume stays in use. The command reads only what has changed since the volume's last " +
                "backup.",
                examples:
                [
                    "backup run /mnt/backup db",
                    "backup run /mnt/backup db,db-log",
                    "backup run s3://backups/shop db@monday --credentials-file s3.conf",
                ])
            {
                _source, _service, RepositoryOptions.NamingKeyFile, _freeze, _local, _node, _full, _rewrite,
                _protect, RepositoryOptions.Limit, RepositoryOptions.Wait,
            }.AsksDaemon(),
            "there is no new backup; the next run reuses what this one has stored",
            RunAsync);
    }

    private static void Show(RunReport report, Output output)
    {
        output.Say($"backup {report.Backup} is in {report.Repository}" +
            (report.IsProtected ? ", and is protected" : ""));
        output.Row("read", $"{Sizes.Format(report.ReadBytes)} in {report.Seconds:0.0} s: " +
            (report.Parent is { } since ? $"the increment since {since}" : $"all data, as {report.WhyFull}"));
        output.Row("stored", $"{Sizes.Format(report.StoredBytes)} in {report.StoredChunks} new packs" +
            (report.MendedChunks > 0 ? $", {report.MendedChunks} of them in place of damaged ones" : ""));
        if (report.CheckedBytes > 0)
        {
            output.Row("checked", $"{Sizes.Format(report.CheckedBytes)} of older packs" +
                (report.DamagedPacks == 0 ? "" : $"; {report.DamagedPacks} were damaged"));
        }

        output.Row("holds", $"{Sizes.Format(report.DataBytes)} of data in {Sizes.Format(report.SizeBytes)}");
        foreach (RunReport other in report.Others ?? [])
        {
            Show(other, output);
        }
    }

    // One request for each volume. All have the same options, and the same snapshot or none.
    private async Task<ReadingRequest[]> RequestsAsync(RepositorySession session, AdminClient cluster)
    {
        (string? text, string? service) = (session.Parse.GetValue(_source), session.Value(_service));
        RepositoryOptions.RefuseIf(
            text is null == service is null, "name a volume, or a service with --service");
        text ??= string.Join(',', (await cluster.CallAsync(ServiceApi.Service.For(service!), session.Ended))
            .Volumes.Select(one => one.Volume));
        ReadingRequest[] sources = [.. text.Split(',').Select(SnapshotRules.Source)];
        string? snapshot = sources[^1].Snapshot;
        RepositoryOptions.RefuseIf(sources.Any(one => (one.Snapshot ?? snapshot) != snapshot),
            "the volumes of a group have one snapshot, or none", "write it last, as in db,db-log@monday");
        _ = SnapshotRules.Checked(new GroupReadingRequest([.. sources.Select(one => one.Volume)]));
        return Array.ConvertAll(sources, source => SnapshotRules.Checked(source with
        {
            Snapshot = snapshot, Freeze = session.Value(_freeze), Local = session.Value(_local),
            Node = session.Value(_node),
        }));
    }

    private async Task<int> RunAsync(RepositorySession session)
    {
        long limit = session.Value(RepositoryOptions.Limit) ?? 0;
        RequestRules.Refuse("backup", StandbyRules.ProblemOfBandwidth(limit));
        var choices = new RunChoices(session.Value(RepositoryOptions.NamingKeyFile), limit > 0 ? limit : null)
        {
            ReadsAll = session.Value(_full), Rewrites = session.Value(_rewrite),
            Protects = session.Value(_protect),
        };
        using AdminClient cluster = session.Connect();
        ReadingRequest[] requests = await RequestsAsync(session, cluster);
        IReadOnlyList<RunReport> reports =
            await new VolumeBackups(session, cluster, choices).RunAsync([requests]);
        if (requests[0].Snapshot is not null && !reports[0].IsProtected)
        {
            session.Remark("This backup has the snapshot's date, so the next prune may delete it. To keep " +
                $"it: qublk backup protect {session.Word} {reports[0].Backup}");
        }

        return session.Output.Answer(
            isChanged: true, reports[0] with { Others = reports.Count > 1 ? [.. reports.Skip(1)] : null },
            BackupJson.Default.RunReport, Show);
    }
}
