using System.CommandLine;

namespace Ublk.Node.Cli.Backing;

/// <summary>What the commands that use a repository have in common.</summary>
internal static class RepositoryOptions
{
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
}
