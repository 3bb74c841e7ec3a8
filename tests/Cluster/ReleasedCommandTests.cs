using System.Text.RegularExpressions;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>
/// The current program answers each command line of the release as the release did. With QUBLK_GOLDEN=write
/// and QUBLK_BINARY, that binary's output is recorded and the run fails; for values that differ between two
/// such runs only the kind is recorded. Remove by hand what is not guaranteed.
/// </summary>
public sealed partial class ReleasedCommandTests
{
    private const string Endless = "^C";
    private const string Indent = "  ";
    private const string Separator = ", ";
    private const int Width = 110;
    private const StringSplitOptions Words = StringSplitOptions.RemoveEmptyEntries;

    private static readonly string s_home = Path.Combine(Checkout.Root, "tests", "Cluster", "Released");

    private static readonly bool s_isWriting = Environment.GetEnvironmentVariable("QUBLK_GOLDEN") is "write";

    private readonly Dictionary<string, string> _known = new(StringComparer.Ordinal);

    [Fact]
    public async Task ReleasedCommandsKeepTheirBehavior()
    {
        const string Release = ReleasedProgram.Commit;
        Assert.SkipWhen(
            s_isWriting && !(await Qublk.RunAsync(s_home, "--version")).Output.Contains($"+{Release}"),
            $"only the program of {Release} may record its answers");
        string path = Path.Combine(s_home, $"{Release}.txt");
        string[] lines = await File.ReadAllLinesAsync(path);
        var written = new List<string>();
        var problems = new List<string>();

        // Delta is a cluster of its own, which a standby follows.
        await using TestCluster cluster = await TestCluster.PrepareAsync(4, node =>
        {
            node.Settings["nvme"] = "on";
            if (node.Name == "delta")
            {
                node.Settings["remote"] = $"{node.Address}:7454";
            }
        });
        Know(cluster);
        await cluster.GuardAsync(async () =>
        {
            for (int at = 0; at < lines.Length; at++)
            {
                written.Add(lines[at]);
                if (!lines[at].StartsWith('$'))
                {
                    continue;
                }

                string asked = lines[at];
                string[] answer = [.. lines[(at + 1)..].TakeWhile(IsAnswer).Select(line => line.Trim())];
                string[] then = string.Join(' ', answer).Split(Separator, Words);
                at += answer.Length;
                IReadOnlyList<AnswerFact> now = await AskAsync(cluster, asked[2..].Split(' '));
                written.AddRange(Wrap(now.Select(fact => Text(fact, then)).Distinct(StringComparer.Ordinal)));
                problems.AddRange(Problems(then, now).Select(problem => $"{asked}\n{Indent}{problem}"));
            }
        });
        if (s_isWriting)
        {
            await File.WriteAllLinesAsync(path, written);
            Assert.Fail($"{path} was written, not compared: read it, and run without QUBLK_GOLDEN");
        }

        Assert.True(problems.Count == 0, string.Join('\n', problems));
    }

    private static bool IsAnswer(string line) => line.StartsWith(Indent, StringComparison.Ordinal);

    private static IEnumerable<string> Problems(string[] then, IReadOnlyList<AnswerFact> now)
    {
        var there = now.SelectMany(fact => new[] { fact.Exact, fact.Loose })
            .ToHashSet(StringComparer.Ordinal);
        return then.Where(line => !AnswerFact.IsDemand(line) && !there.Contains(line))
            .Select(line => $"no more: {line}")
            .Concat(now.Where(fact => IsKnown(fact, then)).Select(fact => fact.Exact)
                .Where(AnswerFact.IsDemand).Except(then, StringComparer.Ordinal)
                .Select(line => $"asked for now, and not then: {line}"));
    }

    // The required inputs of a new request do not affect old clients.
    private static bool IsKnown(AnswerFact fact, string[] then) => !fact.Name.Contains('.') || then.Any(
        line => line.StartsWith(fact.Name[..(fact.Name.IndexOf('.') + 1)], StringComparison.Ordinal));

    // The first run records every value that looks like a word or a number exactly.
    private static string Text(AnswerFact fact, string[] then) => !fact.IsCount &&
        (then.Length == 0 ? Word().IsMatch(fact.Value) : then.Contains(fact.Exact, StringComparer.Ordinal))
        ? fact.Exact : fact.Loose;

    private static IEnumerable<string> Wrap(IEnumerable<string> facts)
    {
        string line = Indent;
        foreach (string fact in facts)
        {
            if (line.Length + fact.Length > Width)
            {
                yield return line.TrimEnd();
                line = Indent;
            }

            line += fact + Separator;
        }

        if (line != Indent)
        {
            yield return line[..^Separator.Length];
        }
    }

    [GeneratedRegex("^[a-zA-Z0-9./:-]+$")]
    private static partial Regex Word();

    // What the changelog tells the owner of a script to add.
    private static string[] WithUpgradeSteps(string[] words) => words switch
    {
        _ when s_isWriting => words,
        ["volume", "attach", _, "--nvme", ..] => [.. words, "--nvme-secret", "none"],
        ["local", "export", .. var rest] when rest.Contains("127.0.0.1:0") =>
            ["local", "export", "--insecure", .. rest],
        _ => words,
    };

    private void Know(TestCluster cluster)
    {
        _known["dir"] = Directory.GetParent(cluster.Alpha.Run)!.FullName;
        _known["capture"] = Path.Combine(Checkout.Root, "tests", "Fuzz", "corpus", "stream", "from-claim");
        foreach (TestNode node in cluster.Nodes)
        {
            _known[node.Name] = node.Address;
            _known[$"{node.Name}-data"] = node.Data;
        }
    }

    private async Task<IReadOnlyList<AnswerFact>> AskAsync(TestCluster cluster, string[] words)
    {
        TestNode node = cluster.Nodes.First(one => one.Name == words[0]);
        string[] arguments = [.. words[1..].Select(word => Regex.Replace(
            word, @"\{[\w-]+\}", name => _known[name.Value[1..^1]]))];
        arguments = WithUpgradeSteps(arguments);
        switch (arguments[0])
        {
            case "terminate":
                await node.TerminateAsync();
                return [];
            case "voters":
                await TestCluster.UntilVotersAsync(node, 3);
                return [];
            case "in-sync":
                await TestCluster.UntilInSyncAsync(node, arguments[1]);
                return [];
            case "api":
                return [.. AnswerFact.OfApi(await node.GetAsync("openapi.json"))];
            default:
                break;
        }

        Outcome outcome = arguments[^1] == Endless
            ? await Qublk.InterruptedAsync(node.Run, arguments[..^1]) : await node.AskAsync(arguments);
        IReadOnlyList<AnswerFact> facts = [.. AnswerFact.Of(outcome, arguments)];
        foreach (AnswerFact fact in facts.Where(fact => !fact.Name.Contains('.')))
        {
            _known[fact.Name] = fact.Value;
        }

        return facts;
    }
}
