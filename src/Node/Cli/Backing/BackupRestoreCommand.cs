using System.CommandLine;
using Ublk.Node.Backups;
using Ublk.Node.Cli.Bench;
using Ublk.Node.Common;
using Ublk.Uring;

namespace Ublk.Node.Cli.Backing;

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

    public Command Build() => RepositorySession.Of(
        new Command("restore", "Restore a backup as a raw image; for a new volume, see 'volume create'")
        {
            _backup, _target, RepositoryOptions.KeyFile, _overwrite, RepositoryOptions.Wait,
        },
        "the backup is not restored", RunAsync);

    // A mistyped device would become a file in memory.
    private static void RequireFreeDevice(string path)
    {
        if (!Path.Exists(path))
        {
            throw new CommandException(ExitCode.NotFound, $"there is no device {path}");
        }

        if (Directory.Exists($"/sys/class/block/{Path.GetFileName(path)}") &&
            DeviceUsers.Find(path) is { } user)
        {
            throw new CommandException(ExitCode.Busy, $"{path} is in use by {user}; stop that first");
        }
    }

    private async Task<int> RunAsync(RepositorySession session)
    {
        string word = session.Parse.GetRequiredValue(_target);
        RepositoryOptions.RefuseIf(word == "-", "an image cannot be restored to a pipe; name a file");
        string path = Path.GetFullPath(word);
        path = new FileInfo(path).LinkTarget is null ? path
            : File.ResolveLinkTarget(path, returnFinalTarget: true)!.FullName;
        bool overwrites = session.Value(_overwrite);
        if (path.StartsWith("/dev/", StringComparison.Ordinal) &&
            PathStatus.DeviceOf(Path.GetDirectoryName(path)!) == PathStatus.DeviceOf("/dev"))
        {
            RequireFreeDevice(path);
        }

        using BackupRepository repository = await session.OpenAsync().ConfigureAwait(false);
        await repository.UnlockReadingAsync(session.Value(RepositoryOptions.KeyFile), session.Ended)
            .ConfigureAwait(false);
        async Task<Manifest> RestoreAsync(Attendance attendance, RepositoryLock held)
        {
            string name = await repository.FindAsync(
                session.Parse.GetRequiredValue(_backup), attendance.Time, session.Ended)
                    .ConfigureAwait(false);
            Manifest manifest = await repository.ReadAsync(name, session.Ended).ConfigureAwait(false);
            await new Restoring(repository, manifest, attendance).ToPathAsync(path, overwrites, session.Ended)
                .ConfigureAwait(false);
            return manifest;
        }

        Manifest restored = await session.AttendAsync("restoring", repository, LockKind.Read, RestoreAsync)
            .ConfigureAwait(false);
        return session.Output.Answer(
            isChanged: true, new RestoreReport(restored.Id, path, restored.SizeBytes, restored.DataBytes),
            BackupJson.Default.RestoreReport, (report, output) => output.Say(
                $"{report.Backup} is restored to {path}: {Sizes.Format(report.DataBytes)} of data in " +
                Sizes.Format(report.SizeBytes)));
    }
}
