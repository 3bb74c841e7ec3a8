using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.Testing;
using Ublk.Uring;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>Runs the commands that findings and messages advise, as an operator would.</summary>
internal static class Advised
{
    /// <summary>Runs the findings' commands that change nothing, and asserts success.</summary>
    public static Task LookAsync(this TestNode node, IEnumerable<JsonElement> findings) => Task.WhenAll(
        findings.Select(finding => finding.Member("command")?.GetString() ?? "")
            .Where(line => Regex.IsMatch(line, "^qublk (status|[a-z]+ (show|list))"))
            .Distinct(StringComparer.Ordinal).Select(line => node.TypeAdviceAsync(line)));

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
            await node.TypeAdviceAsync(line);
        }

        await Wait.UntilAsync(
            async () => (await cluster.Alpha.FindingsAsync(volume)).All(one => one.Code() != code),
            () => $"the advice has not helped: {finding}");
        return finding;
    }

    /// <summary>The node that a finding's command is for.</summary>
    public static TestNode HostOf(this TestCluster cluster, JsonElement finding) =>
        cluster.Nodes.Single(node => node.Name == (finding.Member("runOn")?.GetString() ?? "alpha"));

    /// <summary>Runs the command in a finding's text that begins with a verb.</summary>
    public static Task TypeAdviceAsync(this TestNode node, JsonElement finding, string verb) =>
        node.TypeAdviceAsync(finding.GetProperty("text").GetString()!, verb);

    /// <summary>Runs the first command in a message that begins with a verb, and asserts success.</summary>
    /// <param name="verb">The words after 'qublk'.</param>
    /// <param name="values">What the operator types for the words in capitals, in their order.</param>
    public static Task<Outcome> TypeAdviceAsync(
        this TestNode node, string message, string verb, params string[] values)
    {
        // In quotes it ends with them, and otherwise with its clause.
        const string Word = @"(?:'[^']*'|\\.|[.,](?=\S)|[^\s;,().'])+";
        Match command = Regex.Match(message, $"(?<=')qublk {verb}[^']*|qublk {verb}(?: {Word})*");
        Assert.True(command.Success, $"'qublk {verb}' is not advised in: {message}");
        var left = new Queue<string>(values);
        return node.TypeAdviceAsync(
            Regex.Replace(command.Value, "(?<= )[A-Z]{3,}(?= |$)", _ => ShellWord.Quote(left.Dequeue())));
    }

    // The operator agrees when asked. On a host without ublk, an attach advises one for NBD clients.
    private static async Task<Outcome> TypeAdviceAsync(this TestNode node, string line)
    {
        string program = string.Join(' ', Qublk.Command.Select(ShellWord.Quote));
        Outcome outcome = await Qublk.RunAsync(["sh", "-c"], node.Run, program + line["qublk".Length..]);
        if (outcome.Error.Contains("so it needs --yes", StringComparison.Ordinal))
        {
            return await node.TypeAdviceAsync($"{line} --yes");
        }

        if (outcome.Error.Contains("has no ublk driver", StringComparison.Ordinal))
        {
            return await node.TypeAdviceAsync(outcome.Error, "volume attach");
        }

        Assert.True(outcome.Code == 0, $"{line}: {outcome.Text}");
        return outcome;
    }
}
