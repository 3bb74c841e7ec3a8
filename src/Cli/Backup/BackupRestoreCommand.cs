using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.Frontend.Ublk;
using Ublk.Uring;

namespace Ublk.Cli.Backup;

/// <summary>Restores a backup to a file or a device.</summary>
internal sealed class BackupRestoreCommand
{
    private readonly Argument<string> _backup = new("BACKUP")
    {
        Description = "VOLUME/TIME, or VOLUME for its newest backup",
    };

    private readonly Argument<string> _target = new("FILE") { Description = "A new file, or a block device" };

    private readonly Option<bool> _overwrite = new("--overwrite")
    {
        Description = "Replace a file that exists, or write to a block device",
    };

    private readonly Option<bool> _skipDamaged = new("--skip-damaged")
    {
        Description = "Restore what is left of a damaged backup, with zeros for the rest; lists what is " +
            "lost, and then ends with exit code 7",
    };

    public Command Build() => RepositorySession.Of(
        new Verb("restore", "Restore a backup as a raw image",
            "To restore it as a new volume, use 'volume create --from-backup'.",
            examples: ["backup restore /mnt/backup db db.img"])
        {
            _backup, _target, RepositoryOptions.KeyFile, _overwrite, _skipDamaged, RepositoryOptions.Wait,
        },
        "the backup is not restored", RunAsync);

    private static void Show(RestoreReport report, Output output)
    {
        output.Say(
            $"{report.Backup} is restored {(report.Lost is null ? "" : "in part ")}to {report.Path}: " +
            $"{Sizes.Format(report.DataBytes)} of data in {Sizes.Format(report.SizeBytes)}");
        foreach (LostRange range in report.Lost ?? [])
        {
            output.Say($"lost: {range.LengthBytes} bytes at offset {range.OffsetBytes}");
        }
    }

    // A mistyped device would become a file in memory.
    private static void RequireFreeDevice(string path)
    {
        if (!Path.Exists(path))
        {
            throw new CommandException(ExitCode.NotFound, $"there is no device {path}");
        }

        if (Directory.Exists($"/sys/class/block/{Path.GetFileName(path)}") &&
            DeviceOpeners.FindOther(path) is { } user)
        {
            throw new CommandException(ExitCode.Busy, $"{path} is in use by {user}", "stop that first");
        }
    }

    private async Task<int> RunAsync(RepositorySession session)
    {
        string word = session.Parse.GetRequiredValue(_target);
        RepositoryOptions.RefuseIf(word == "-",
            "an image cannot be restored to a pipe",
            "name a file");
        string path = Path.GetFullPath(word);
        path = new FileInfo(path).LinkTarget is null ? path
            : File.ResolveLinkTarget(path, returnFinalTarget: true)!.FullName;
        bool overwrites = session.Value(_overwrite);
        if (path.StartsWith("/dev/", StringComparison.Ordinal) &&
            PathStatus.DeviceOf(Path.GetDirectoryName(path)!) == PathStatus.DeviceOf("/dev"))
        {
            RequireFreeDevice(path);
        }

        using BackupRepository repository = await session.OpenAsync();
        await repository.UnlockReadingAsync(session.Value(RepositoryOptions.KeyFile), session.Ended);
        async Task<RestoreReport> RestoreAsync(Attendance attendance, RepositoryLock held)
        {
            string name = await repository.FindAsync(
                session.Parse.GetRequiredValue(_backup), attendance.Time, session.Ended);
            Manifest manifest = await repository.ReadAsync(name, session.Ended);
            var restoring = new Restoring(repository, manifest, attendance)
            {
                SkipsDamaged = session.Value(_skipDamaged),
            };
            try
            {
                await restoring.ToPathAsync(path, overwrites, session.Ended);
            }
            catch (DamageException damage)
            {
                throw new DamageException($"{damage.Message}. To restore what is left, add --skip-damaged")
                {
                    Loss = damage.Loss,
                };
            }

            await session.RecordDamageAsync(repository.Address, restoring.Lost is [] ? [] : [name]);
            return new RestoreReport(manifest.Id, path, manifest.SizeBytes, manifest.Layout.DataBytes)
            {
                Lost = restoring.Lost is [_, ..] lost
                    ? [.. lost.Select(range => new LostRange(range.OffsetBytes, range.LengthBytes))] : null,
            };
        }

        RestoreReport restored = await session
            .AttendAsync("restoring", repository, LockKind.Read, RestoreAsync);
        int code = session.Output.Answer(isChanged: true, restored, BackupJson.Default.RestoreReport, Show);
        return restored.Lost is null ? code : session.Output.Fail(ExitCode.BadImage,
            $"{Sizes.Format(restored.Lost.Sum(range => range.LengthBytes))} of {restored.Backup} could not " +
            $"be read, and are zeros in {path}");
    }
}
