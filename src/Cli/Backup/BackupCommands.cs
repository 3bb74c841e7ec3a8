using System.CommandLine;
using Ublk.Cli.Backup.Recovery;
using Ublk.Cli.Help;
using Ublk.Cli.Mounts;
using Ublk.Cli.Snapshot;

namespace Ublk.Cli.Backup;

/// <summary>The commands about backups.</summary>
internal static class BackupCommands
{
    /// <summary>The command group. Only its verbs that need a daemon have the options for one.</summary>
    public static Command Build(CompletionNames names) =>
        new Verb("backup", "Back up volumes to a directory or S3, and restore them",
            "You can restore a backup without a cluster.")
        {
            new BackupInitCommand().Build(),
            new BackupRunCommand(names).Build(),
            BackupCheckCommands.List(names),
            new BackupCheckCommands().Verify(),
            new BackupRestoreCommand().Build(),
            MountCommands.OfBackup(),
            new RecoverCommand().Build(),
            new BackupPruneCommand(names).Build(),
            BackupProtectCommands.Protect(),
            BackupProtectCommands.Unprotect(),
            BackupUpgradeCommand.Build(),
            DiffCommand.Build(names),
            new BackupScheduleCommands(names).Build(),
        };
}
