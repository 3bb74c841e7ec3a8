using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Standby;
using Ublk.Common;

namespace Ublk.Cli.Backup;

/// <summary>What the commands that use a repository have in common.</summary>
internal static class RepositoryOptions
{
    /// <summary>The repository's address.</summary>
    public static Argument<string> Repository { get; } = new("REPO")
    {
        Description = "The repository: a directory, or s3://BUCKET/PREFIX",
    };

    /// <summary>The endpoint and the keys of S3.</summary>
    public static Option<string?> CredentialsFile { get; } = new("--credentials-file")
    {
        Description = "File with the endpoint and the keys of an s3:// repository", HelpName = "FILE",
    };

    /// <summary>The secret key of an encrypted repository.</summary>
    public static Option<string?> KeyFile { get; } = new("--key-file")
    {
        Description = "File with the restore key of an encrypted repository", HelpName = "FILE",
    };

    /// <summary>The key that a run needs for an encrypted repository.</summary>
    public static Option<string?> NamingKeyFile { get; } = new("--naming-key-file")
    {
        Description = "File with the naming key of an encrypted repository", HelpName = "FILE",
    };

    /// <summary>The limit on a run's traffic.</summary>
    public static Option<long?> Limit { get; } = StandbyOptions.LimitOption("to and from the repository");

    /// <summary>How many seconds a command waits for a lock.</summary>
    public static Option<long?> Wait { get; } = new("--wait")
    {
        Description = "How long to wait while the repository is locked; a prune and other commands exclude " +
            $"each other (default: {Attendance.UsualWait.TotalMinutes}m)",
        HelpName = "DURATION",
        CustomParser = result => result.Tokens[0].Value is "0" or "0s" ? 0
            : Math.Min(ArgumentParsers.Duration(result), int.MaxValue),
    };

    /// <summary>The directory for large temporary files, unless the operator names another.</summary>
    public static string UsualScratch =>
        Environment.GetEnvironmentVariable("TMPDIR") is { Length: > 0 } usual ? usual : "/var/tmp";

    /// <summary>Refuses options that contradict each other.</summary>
    public static void RefuseIf(bool isWrong, string problem, string? advice = null)
    {
        if (isWrong)
        {
            throw new CommandException(ExitCode.Usage, problem, advice);
        }
    }
}
