using System.CommandLine;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Ublk.Backups;
using Ublk.Cli.Backup;
using Ublk.Cli.Help;
using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Mounting;
using Ublk.Replication.Snapshots;
using Ublk.Uring;

namespace Ublk.Cli.Mounts;

/// <summary>A mounted snapshot or backup.</summary>
/// <param name="Source">VOLUME@NAME, or VOLUME/TIME.</param>
/// <param name="Pid">The process that serves it.</param>
internal sealed record MountReport(string Source, string Directory, string Filesystem, int Pid);

/// <summary>The verbs 'snapshot mount' and 'backup mount'.</summary>
internal static class MountCommands
{
    private const string Details =
        "The mount is read-only, open only to root, and reads only what is used. A process serves " +
        "it in the background until 'umount DIR'. This needs root, and the program nbdfuse.";

    // The process in the background has this variable, and prints its value when the filesystem is mounted.
    private const string ServerVariable = "QUBLK_MOUNT_READY";
    private const string Ready = "ready";

    private static readonly Argument<string> s_directory = new("DIR")
    {
        Description = "Where to mount it; the directory is created if it is missing",
    };

    private static readonly Option<int?> s_partition = new("--partition")
    {
        Description = "The number of the partition, if the image has several", HelpName = "N",
    };

    private static readonly Option<string?> s_scratch = new("--scratch")
    {
        Description =
            "The directory for what the replay of a journal writes (default: $TMPDIR, else /var/tmp)",
        HelpName = "DIR",
    };

    private static readonly Option<bool> s_foreground = new("--foreground")
    {
        Description = "Serve it in this process until Ctrl-C, and say why a read has failed",
    };

    public static Command OfSnapshot(CompletionNames names)
    {
        Argument<string> snapshot = names.Snapshot();
        return new Verb("mount", "Mount a snapshot's filesystem, to get files back", Details,
            examples: ["snapshot mount db@monday /mnt/monday"])
        {
            snapshot, s_directory, s_partition, s_scratch, s_foreground,
        }.Runs(session =>
        {
            (string volume, string name) = SnapshotRules.Snapshot(session.Value(snapshot));
            var request = new ReadingRequest { Volume = volume, Snapshot = name };
            async Task<(IFrozenImage, string)> OpenAsync(TimeProvider time) =>
                (await SnapshotReading.OpenAsync(session.Cluster, request, time, session.Ended),
                    $"{volume}@{name}");
            return RunAsync(session.Parse, session.Output, OpenAsync, session.Ended);
        });
    }

    public static Command OfBackup()
    {
        var backup =
            new Argument<string>("BACKUP") { Description = "VOLUME/TIME, or VOLUME for its newest backup" };
        return RepositorySession.Of(
            new Verb("mount", "Mount a backup's filesystem, to get files back", Details,
                examples: ["backup mount /mnt/backup db /mnt/old"])
            {
                backup, s_directory, RepositoryOptions.KeyFile, s_partition, s_scratch, s_foreground,
            },
            "the backup is not mounted",
            session => RunAsync(
                session.Parse, session.Output, _ => OpenAsync(session, backup), session.Ended));
    }

    private static async Task<(IFrozenImage, string)> OpenAsync(
        RepositorySession session, Argument<string> backup)
    {
        BackupImage image = await BackupImage.OpenAsync(
            session.Parse.GetRequiredValue(RepositoryOptions.Repository),
            session.Parse.GetRequiredValue(backup), session.Value(RepositoryOptions.CredentialsFile),
            session.Value(RepositoryOptions.KeyFile), session.Context.Time, session.Ended);

        // A mount that somebody forgets must not stop the pruning, and with it the schedules.
        await image.UnlockAsync();
        return (image, image.Id);
    }

    private static async Task<int> RunAsync(
        ParseResult parse, Output output, Func<TimeProvider, Task<(IFrozenImage Image, string Name)>> open,
        CancellationToken ended)
    {
        string directory =
            Path.TrimEndingDirectorySeparator(Path.GetFullPath(parse.GetRequiredValue(s_directory)));
        directory = new DirectoryInfo(directory).LinkTarget is null ? directory
            : Directory.ResolveLinkTarget(directory, returnFinalTarget: true)!.FullName;
        string scratch = parse.GetValue(s_scratch) ?? RepositoryOptions.UsualScratch;
        RepositoryOptions.RefuseIf(
            !Directory.Exists(scratch), $"there is no directory {scratch}", "name one with --scratch");
        RequireFree(directory);
        bool isServer = Environment.GetEnvironmentVariable(ServerVariable) is not null;
        if (!isServer && !parse.GetValue(s_foreground))
        {
            return await StartServerAsync(parse, output);
        }

        TimeProvider time = ((CommandContext)parse.InvocationConfiguration).Time;
        (IFrozenImage image, string name) = await open(time);
        await using var owned = image;
        Exception? failedRead = null;
        using var overlay = new ScratchOverlay(image, scratch)
        {
            OnFailure = failure => output.Remark($"qublk: {(failedRead = failure).Message}"),
        };
        using var stop = new CancellationTokenSource();
        var listening = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var hangUp = new SignalInbox(PosixSignal.SIGHUP);
        var mount = new ImageMount(time);
        Task export = FrozenExport.ServeAsync(
            image, changes: null, new NbdOffer { Address = new(mount.Socket, "", 0) },
            _ => listening.SetResult(), time, stop.Token, overlay);
        try
        {
            await await Task.WhenAny(listening.Task, export);
            string type = await mount.MountAsync(directory, parse.GetValue(s_partition));
            _ = output.Answer(
                new MountReport(name, directory, type, Environment.ProcessId), BackupJson.Default.MountReport,
                (_, _) => output.Say($"{name} is mounted read-only at {directory}; to end that: " +
                    $"umount {ShellWord.Quote(directory)}"));
            if (isServer)
            {
                Directory.SetCurrentDirectory("/");
                ProcessSetup.LeaveTerminal();
                output.Text(Ready);
            }

            _ = await Task.WhenAny(mount.EndedAsync(ended), export, hangUp.NextAsync());
            return (int)ExitCode.Success;
        }
        catch (CommandException refusal)
        {
            // The programs take an image that cannot be read for one without a filesystem.
            throw failedRead is null
                ? new CommandException(refusal.Code, $"{name} is not mounted: {refusal.Message}")
                : new CommandException(ExitCode.BadImage, $"{name} is not mounted: {failedRead.Message}");
        }
        finally
        {
            await mount.DisposeAsync();
            await stop.CancelAsync();
            await export;
        }
    }

    private static void RequireFree(string directory)
    {
        if (!Environment.IsPrivilegedProcess)
        {
            throw new CommandException(ExitCode.NoPermission, "only root can mount a filesystem");
        }

        if (File.Exists(directory) || Mount.At(directory) is not null ||
            (Directory.Exists(directory) && Directory.EnumerateFileSystemEntries(directory).Any()))
        {
            throw new CommandException(
                ExitCode.Busy, $"{directory} is in use, and the mount would hide it",
                "name a new or empty directory");
        }
    }

    // Runs the same command line again, and passes on what that prints until it is ready or has failed.
    private static async Task<int> StartServerAsync(ParseResult parse, Output output)
    {
        ProcessStartInfo start = OwnProgram.StartOf(parse.Tokens.Select(token => token.Value));
        start.Environment[ServerVariable] = Ready;

        // The key may come from there.
        start.RedirectStandardInput = false;
        using Process server = Process.Start(start)!;
        Task<string> errors = server.StandardError.ReadToEndAsync();
        while (await server.StandardOutput.ReadLineAsync() is { } line)
        {
            if (line == Ready)
            {
                return (int)ExitCode.Success;
            }

            output.Text(line);
        }

        await server.WaitForExitAsync();
        output.Remark((await errors).TrimEnd());
        return server.ExitCode;
    }
}
