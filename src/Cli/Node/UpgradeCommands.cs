using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;

namespace Ublk.Cli.Node;

/// <summary>Whether a program can use a data directory, as JSON.</summary>
/// <param name="DirectoryLevel">The level that the directory needs; 0 if it belongs to no node.</param>
internal sealed record LevelReport(string Directory, int ProgramLevel, int DirectoryLevel);

/// <summary>The verbs for upgrades and downgrades.</summary>
internal static class UpgradeCommands
{
    private static readonly TimeSpan s_lookPause = TimeSpan.FromSeconds(1);

    /// <summary>The command group.</summary>
    public static Command Build(CompletionNames names) =>
        new("upgrade", "Plan a rolling upgrade, or check a downgrade")
        {
            Plan(names), Check(),
        };

    private static Command Plan(CompletionNames names)
    {
        var node = new Option<string?>("--node")
        {
            Description = "Ask about this node's restart (default: the next one in the plan)",
            HelpName = "NAME",
        };
        node.CompletionSources.Add(_ => names.Nodes);
        var wait = new Option<bool>("--wait") { Description = "Wait until that restart is safe" };
        return new Verb("plan", "Show in which order to restart the daemons",
            "The exit code is 0 if the next restart is safe now, and 6 if it is not.",
            examples: ["upgrade plan", "upgrade plan --node beta --wait"])
        {
            node, wait,
        }.AsksDaemon().Runs(session => PlanAsync(
            session, session.Value(node) is { } name ? RequestRules.Node(name) : null, session.Value(wait)));
    }

    private static async Task<int> PlanAsync(AdminSession session, string? node, bool waits)
    {
        string? said = null;
        while (true)
        {
            UpgradeView plan = await session.Cluster.CallAsync(NodeApi.PlanUpgrade, session.Ended);
            RestartView next = plan.Restarts.FirstOrDefault(one => one.Node == (node ?? plan.Next)) ??
                throw new CommandException(
                    ExitCode.NotFound, $"there is no node {node}", "see 'qublk node list'");
            if (next.IsSafe || !waits)
            {
                _ = session.Answer(
                    plan with { IsSafe = next.IsSafe, Next = next.Node }, AdminJson.Default.UpgradeView,
                    (view, output) => Show(view, next, output));
                return (int)(next.IsSafe ? ExitCode.Success : ExitCode.Busy);
            }

            if (said != next.Obstacles[0].Code && !session.Output.IsJson)
            {
                session.Output.Remark($"waiting: {next.Obstacles[0].Text}");
                said = next.Obstacles[0].Code;
            }

            await Task.Delay(s_lookPause, session.Context.Time, session.Ended);
        }
    }

    private static void Show(UpgradeView plan, RestartView next, Output output)
    {
        output.Table(["STEP", "NODE", "ROLE", "VERSION", "LEVEL", "SAFE NOW"], plan.Restarts.Select(
            (one, at) => new[]
            {
                $"{at + 1}", one.Node, one.Role, (one.Version ?? "-") + (one.IsBehind ? " (older)" : ""),
                one.Level is { } level ? $"{level}" : "-",
                one.IsSafe ? "yes" : $"no: {string.Join(", ", CodesOf(one))}",
            }));
        output.Say("");
        output.Say($"the cluster has level {plan.Level}");
        foreach (AbilityView waiting in plan.Abilities.Where(one => one.HeldBackBy.Count > 0))
        {
            output.Say($"level {waiting.Level} waits for {Phrase.And(waiting.HeldBackBy)}; it brings " +
                waiting.Description);
        }

        output.Say($"a restart of node {next.Node} is {(next.IsSafe ? "safe" : "not safe")} now");
        foreach (string line in next.Obstacles.Select(one => $"{one.Text}; see '{one.Command}'")
            .Concat(next.Effects))
        {
            output.Say($"  {line}");
        }

        static IEnumerable<string> CodesOf(RestartView restart) =>
            restart.Obstacles.Select(obstacle => obstacle.Code).Distinct(StringComparer.Ordinal);
    }

    private static Verb Check()
    {
        var data = new Option<string?>("--data")
        {
            Description = "The node's data directory (default: the daemon's setting)", HelpName = "DIRECTORY",
        };
        var command = new Verb("check", "Check whether this program can use a data directory",
            "Run the check before you install the program. It needs no daemon and changes nothing. The " +
            "exit code is 7 if the directory needs a newer program.",
            examples: ["upgrade check --data /var/lib/qublk"])
        {
            data,
        };
        command.Run((parse, output) =>
        {
            string path = Path.GetFullPath(parse.GetValue(data) is { Length: > 0 } given ? given
                : NodeSettings.Read(null, new Dictionary<string, string?>(StringComparer.Ordinal)).Data);
            IdentityFile? file = IdentityFile.Read(path);
            _ = file?.Admit(path);
            return Task.FromResult(output.Answer(
                new LevelReport(path, ClusterRules.Level, file?.Level ?? 0), ReportJson.Default.LevelReport,
                (report, text) => text.Say($"this program has level {report.ProgramLevel}; " + (file is null
                    ? $"{path} belongs to no node" : $"it can use {path}, which needs level {file.Level}"))));
        });
        return command;
    }
}
