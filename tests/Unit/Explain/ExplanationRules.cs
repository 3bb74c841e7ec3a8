using System.Reflection;
using System.Text.RegularExpressions;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Xunit;

namespace Ublk.Tests.Unit.Explain;

/// <summary>Invariants of every explanation, computed independently of the product.</summary>
internal static partial class ExplanationRules
{
    private const string Name = "[a-z][a-z0-9.-]*";

    // All commands that may be suggested. Only accept-loss can lose acknowledged writes.
    private static readonly Regex[] s_commands =
    [
        Verb("systemctl (re)?start qublk"), Verb("journalctl -u qublk"), Verb("qublk node list"),
        Verb("qublk status"), Verb("qublk token create"), Verb("qublk disk list"),
        Verb("systemctl list-jobs"), Verb($"qublk service (explain|move|resume|start) {Name}"),
        Verb($"qublk node (show|rotate|drain|clean) {Name}"),
        Verb($"qublk node maintain {Name} --end"), Verb($"qublk backup schedule show {Name}"),
        Verb($"qublk backup schedule run (--name )?{Name}"),
        Verb($"qublk volume (show|scrub|detach|delete|add-replica) {Name}"),
        Verb($"qublk volume add-replica {Name} --node {Name} --quorum [0-9]+"),
        Verb($"qublk volume remove-replica {Name} [0-9]+"),
        Verb($"qublk volume accept-loss {Name} --keep {Name}( --(keep|is-off) {Name})*"),
        Verb($"qublk node join - --address HOST (--replaces {Name}|--witness)"),
        Verb($"qublk volume (move|unshare) {Name} {Name}"),
        Verb($"qublk volume set {Name} (--failover auto|--degrade auto|--quorum [0-9]+)"),
        Verb($"qublk volume replace-replica {Name} [0-9]+( --node {Name})?"),
        Verb($"qublk volume attach {Name} --node {Name} --(ublk|nbd|takeover)"),
        Verb($"qublk snapshot (list {Name}|rollback {Name}@{Name})"),
        Verb($"qublk standby (list|create {Name} --from ACCESS|promote {Name}( --force)?)"),
        Verb($"qublk job cancel --switch {Name}"), Verb($"qublk volume resolve {Name} --(keep|resume)"),
        Verb("qublk (replica check|disk add) (/[^ ]+|'[^']+')"),
    ];

    /// <summary>All codes there are.</summary>
    public static IReadOnlySet<string> Codes { get; } = typeof(FindingCode)
        .GetFields(BindingFlags.Public | BindingFlags.Static)
        .Select(field => (string)field.GetRawConstantValue()!).ToHashSet(StringComparer.Ordinal);

    /// <summary>Explains, and fails where a rule does not hold.</summary>
    public static void AssertHold(VolumeFacts facts)
    {
        IReadOnlyList<Finding> findings = VolumeExplainer.Explain(facts);
        Assert.NotEmpty(findings);
        Assert.Equal(
            findings.OrderBy(finding => Array.IndexOf(s_severities, finding.Severity)), findings);
        foreach (Finding finding in findings)
        {
            Assert.Contains(finding.Severity, s_severities, StringComparer.Ordinal);
            Assert.Contains(finding.Code, Codes);
            AssertReads(facts, finding);
            Assert.True(
                finding.Severity is Severity.Note or Severity.Ok ||
                FindingSummaries.Of(finding.Code) != finding.Code,
                $"add {finding.Code} to FindingSummaries");
            Assert.Equal(NeedsHost().IsMatch(finding.Command ?? ""), finding.RunOn is not null);
            foreach (string command in CommandsOf(finding))
            {
                Assert.True(s_commands.Any(verb => verb.IsMatch(command)), $"no command: {command}");
                AssertSafe(facts, finding, command);
                string complaints = command.StartsWith("qublk ", StringComparison.Ordinal)
                    ? AdvisedCommands.ComplaintsOf(command) : "";
                Assert.True(complaints.Length == 0, $"{command}: {complaints}");
            }
        }

        AssertLossIsForeseen(facts, findings);
        string health = VolumeHealth.Of(facts);
        Assert.Contains(health, s_healths, StringComparer.Ordinal);
        Assert.True(findings.All(finding => finding.Code != FindingCode.Healthy) || health == "healthy");
        Assert.True(health != "healthy" || findings.All(finding => finding.Severity != "critical"));
        Assert.True(health != "healthy" || !facts.Record.IsExcluded(2));
        Assert.True(health != "suspended" || findings.Any(finding => finding.Severity != "note"));
    }

    private static readonly string[] s_severities = ["critical", "warning", "note", "ok"];

    private static readonly string[] s_healths =
        ["healthy", "degraded", "suspended", "detached", "creating", "deleting", "unknown"];

    private static void AssertReads(VolumeFacts facts, Finding finding)
    {
        Assert.DoesNotContain('\n', finding.Text);
        Assert.DoesNotContain("  ", finding.Text, StringComparison.Ordinal);
        Assert.EndsWith(".", finding.Text, StringComparison.Ordinal);
        Assert.True(
            finding.Text.Contains(facts.Record.Name, StringComparison.Ordinal) ||
            finding.Text.Contains($"service {facts.Service?.Name} ", StringComparison.Ordinal) ||
            facts.Nodes.Any(node => finding.Text.Contains(node.Name, StringComparison.Ordinal)),
            $"it names nobody: {finding.Text}");
    }

    private static void AssertSafe(VolumeFacts facts, Finding finding, string command)
    {
        if (command.Contains("--takeover", StringComparison.Ordinal))
        {
            // No node is known to serve it, and enough replicas answer for a new writer.
            Assert.Null(facts.Writer);
            string? attached = facts.View.Attachment?.Node ??
                facts.Nodes.FirstOrDefault(node => node.Id == facts.Record.Attachment!.Node)?.Name;
            Assert.DoesNotContain(facts.Nodes, node => node.Name == attached && node.IsReachable &&
                node.Standing != NodeStanding.Removed);
            Assert.True(facts.MetadataAnswer);
            Assert.True(MayExclude(facts, id => MayAnswer(facts, id)) || GroupsOf(facts).All(group =>
                group.Replicas.Count(id => MayAnswer(facts, id)) >=
                Math.Max(group.WriteQuorum, group.Replicas.Count + 1 - group.WriteQuorum)));
            Assert.Contains("every acknowledged write", finding.Text, StringComparison.Ordinal);
        }

        if (command.Contains("accept-loss", StringComparison.Ordinal))
        {
            // A script that runs the commands of findings must never get this one.
            Assert.NotEqual(command, finding.Command, StringComparer.Ordinal);
            Assert.Equal("critical", finding.Severity);
            Assert.DoesNotContain(facts.Nodes, node => node is { IsReachable: false, Unreached: not null } &&
                command.Split(" --is-off ").Skip(1).Contains(node.Name, StringComparer.Ordinal) &&
                node.Standing != NodeStanding.Removed);
            Assert.Contains("can lose acknowledged writes", finding.Text, StringComparison.Ordinal);
            Assert.All(command.Split(" --is-off ").Skip(1), off => Assert.True(
                !facts.Nodes.Any(node => node.Name == off && node.IsReachable) ||
                finding.Text.Contains($"on node {off} never return", StringComparison.Ordinal)));
        }

        if (Replaces().Match(command) is { Success: true } match)
        {
            uint id = uint.Parse(match.Groups[1].Value);
            Assert.True(facts.Writer is
                { Stage: PrimaryStage.Serving, Scrub: null or { BlocksNotRepaired: 0 } });
            List<GroupRecord> deciding =
                [.. GroupsOf(facts).Where(one => one.Replicas.Contains(id) || facts.Record.IsExcluded(id))];
            Assert.NotEmpty(deciding);
            Assert.All(deciding, group => Assert.True(
                group.Replicas.Count(other => other != id && IsInSync(facts, other)) >=
                group.Replicas.Count + 1 - group.WriteQuorum, command));
        }

        if (command.StartsWith("qublk volume delete", StringComparison.Ordinal))
        {
            Assert.NotEqual(VolumeStanding.Ready, facts.Record.Standing);
            Assert.True(facts.MetadataAnswer);
            Assert.Matches("nothing that was written is lost|its data is discarded", finding.Text);
        }
    }

    // Removes each reachable replica in turn, and checks again.
    private static void AssertLossIsForeseen(VolumeFacts facts, IReadOnlyList<Finding> findings)
    {
        var situation = new VolumeSituation(facts);
        if (situation.NextLoss is not { } next)
        {
            return;
        }

        foreach (ReplicaView lost in facts.View.Replicas)
        {
            var after = new VolumeSituation(facts with
            {
                View = facts.View with
                {
                    Replicas = [.. facts.View.Replicas.Select(replica => replica.Id != lost.Id ? replica
                        : replica with { Stage = ReplicaStage.Closed })],
                },
            });
            bool excludes = MayExclude(facts, id => id != lost.Id && IsInSync(facts, id));
            Assert.True(
                next.Outcome >= LossOutcome.StandsStill || after.CanServe || excludes, $"without {lost}");
            Assert.True(next.Outcome > LossOutcome.GoesOn || after.Spare >= 0 || excludes, $"without {lost}");
        }

        Assert.True(
            situation.CanServe || findings.Any(finding => finding.Severity == Severity.Critical),
            "it stands still, and nobody is told");
    }

    private static IEnumerable<string> CommandsOf(Finding finding) =>
        Quoted().Matches(finding.Text).Select(match => match.Groups[1].Value)
            .Concat(finding.Command is { } command ? [command] : []);

    private static IEnumerable<GroupRecord> GroupsOf(VolumeFacts facts) =>
        facts.Record.Configuration.Next is { } next
            ? [facts.Record.Configuration.Group, next] : [facts.Record.Configuration.Group];

    private static bool MayExclude(VolumeFacts facts, Func<uint, bool> isLeft) =>
        facts is { MetadataAnswer: true, Record: { MayExclude: true, Configuration.Group: var group } } &&
        group.Replicas.Count(isLeft) > group.Replicas.Count - group.WriteQuorum;

    private static bool IsInSync(VolumeFacts facts, uint id) =>
        facts.View.Replicas.Any(replica => replica.Id == id && replica.Stage == ReplicaStage.InSync);

    private static bool MayAnswer(VolumeFacts facts, uint id)
    {
        ReplicaView? view = facts.View.Replicas.FirstOrDefault(replica => replica.Id == id);
        uint? at = facts.Record.Replicas.FirstOrDefault(replica => replica.Id == id)?.Node;
        return view?.Stage != ReplicaStage.Closed && facts.Nodes.Any(node => node.IsReachable &&
            node.Standing != NodeStanding.Removed && (view is null ? node.Id == at : node.Name == view.Node));
    }

    private static Regex Verb(string pattern) => new($"^{pattern}$", RegexOptions.CultureInvariant);

    [GeneratedRegex("'((?:qublk|systemctl|journalctl) [^']*)'")]
    private static partial Regex Quoted();

    [GeneratedRegex("^(?:systemctl|journalctl|qublk replica) ")]
    private static partial Regex NeedsHost();

    [GeneratedRegex("(?:replace|remove)-replica [^ ]+ ([0-9]+)")]
    private static partial Regex Replaces();
}
