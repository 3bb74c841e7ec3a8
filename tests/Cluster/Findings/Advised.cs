using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>Runs the commands that findings advise, as an operator would.</summary>
internal static class Advised
{
    /// <summary>Runs the findings' commands that change nothing, and asserts success.</summary>
    public static Task LookAsync(this TestNode node, IEnumerable<JsonElement> findings) => Task.WhenAll(
        findings.Select(finding => finding.Member("command")?.GetString() ?? "")
            .Where(line => Regex.IsMatch(line, "^qublk (status|[a-z]+ (show|list))"))
            .Distinct(StringComparer.Ordinal).Select(line => node.TypeAsync(line)));

    /// <summary>Waits for a finding at alpha, runs its command, and waits until it is gone.</summary>
    /// <returns>The finding.</returns>
    public static async Task<JsonElement> FollowAsync(this TestCluster cluster, string volume, string code)
    {
        JsonElement finding = await cluster.Alpha.FindingAsync(volume, code);
        string line = finding.GetProperty("command").GetString()!;
        TestNode node = cluster.HostOf(finding);
        if (line == "systemctl start qublk")
        {
            Assert.False(node.IsRunning, $"{node.Name} is running: {finding}");
            await node.StartAsync();
        }
        else
        {
            await node.TypeAsync(line);
        }

        await Wait.UntilAsync(
            async () => (await cluster.Alpha.FindingsAsync(volume)).All(one => one.Code() != code),
            () => $"the advice has not helped: {finding}");
        return finding;
    }

    /// <summary>The node that a finding's command is for.</summary>
    public static TestNode HostOf(this TestCluster cluster, JsonElement finding) =>
        cluster.Nodes.Single(node => node.Name == (finding.Member("runOn")?.GetString() ?? "alpha"));

    /// <summary>Runs the command in a finding's text that has this verb.</summary>
    public static Task TypeQuotedAsync(this TestNode node, JsonElement finding, string verb) =>
        node.TypeAsync(Assert.Single(Regex.Matches(
            finding.GetProperty("text").GetString()!, $"(?<=')qublk [a-z]+ {verb} [^']*")).Value);

    // Tests have no terminal on which to confirm.
    private static async Task TypeAsync(this TestNode node, string line)
    {
        string[] words = line.Split(' ')[1..];
        bool asks = words.Any(word => word is "delete" or "remove-replica" or "--takeover");
        Outcome outcome = await node.AskAsync(asks ? [.. words, "--yes"] : words);
        Assert.True(outcome.Code == 0, $"{line}: {outcome.Text}");
    }
}
