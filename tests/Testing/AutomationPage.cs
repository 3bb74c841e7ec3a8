using System.Text.RegularExpressions;

namespace Ublk.Testing;

/// <summary>What the manual says about automation, so that tests hold the program to it.</summary>
public static partial class AutomationPage
{
    private static readonly string s_text = File.ReadAllText(
        Path.Combine(Checkout.Root, "docs", "integrate/automation.md"));

    private static readonly string s_tables = File.ReadAllText(
        Path.Combine(Checkout.Root, "docs", "reference/repeating-commands.md"));

    /// <summary>
    /// The commands that change the cluster, and how each is repeated: plain, never or an option.
    /// </summary>
    public static IReadOnlyDictionary<string, string> ClusterCommands =>
        Rows("Commands that change the cluster");

    /// <summary>The same for the other changing commands.</summary>
    public static IReadOnlyDictionary<string, string> HostCommands =>
        Rows("Commands that change one host").Concat(Rows("Commands for snapshots and backups"))
            .ToDictionary(StringComparer.Ordinal);

    /// <summary>The first block of code in a language.</summary>
    public static string Example(string language) => s_text.Split($"```{language}\n")[1].Split("```")[0];

    private static Dictionary<string, string> Rows(string heading) =>
        Row().Matches(s_tables.Split($"## {heading}")[1].Split("\n#")[0]).ToDictionary(
            row => row.Groups["command"].Value, row => row.Groups["how"].Value, StringComparer.Ordinal);

    [GeneratedRegex(@"^\| `(?<command>[a-z -]+)` \| `?(?<how>[a-z-]+)`? \|", RegexOptions.Multiline, 1000)]
    private static partial Regex Row();
}
