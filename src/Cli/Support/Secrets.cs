using System.Text.RegularExpressions;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.Cli.Support;

/// <summary>
/// Takes from free text what may be secret. The daemon logs no secret, but a log also holds what operators
/// mistyped and what their programs printed.
/// </summary>
internal static partial class Secrets
{
    public static string Hide(string text)
    {
        text = Key().Replace(text, "[hidden key]");
        text = HookOutput().Replace(text, "${end}: [hidden output]");
        text = Url().Replace(text, "${scheme}${host}/[hidden]");
        return Credential().Replace(text, "${name}[hidden]");
    }

    [GeneratedRegex(@"-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z)")]
    private static partial Regex Key();

    [GeneratedRegex(
        @"(?<end>has ended after [\d.]+ s|has failed with exit code \d+|was killed after \d+ s): .*")]
    private static partial Regex HookOutput();

    // Not a URL that has only a host, as the daemon names a receiver.
    [GeneratedRegex(@"(?<scheme>https?://)(?:[^\s/]*@(?<host>[\w.:\[\]-]*)|(?<host>[\w.:\[\]-]*)[/?#])\S*",
        RegexOptions.IgnoreCase)]
    private static partial Regex Url();

    [GeneratedRegex(
        $@"(?<name>{JoinToken.Prefix}|{NvmeSecret.Prefix}:)\S+|" +
        @"(?<name>\b(?:authorization|OTEL_\w*HEADERS)\s*[=:]\s*).*",
        RegexOptions.IgnoreCase)]
    private static partial Regex Credential();
}
