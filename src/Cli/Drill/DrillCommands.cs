using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills;
using Ublk.Node.Drills.Agent;
using Ublk.Node.Drills.Reports;

namespace Ublk.Cli.Drill;

/// <summary>The verb <c>drill</c>.</summary>
internal static class DrillCommands
{
    public static Command Build(CompletionNames names) =>
        new Verb("drill", "Test that the cluster survives a fault",
            "A drill causes a fault, checks the result, and keeps a signed report.")
        {
            Plan(names), ScenarioCommands.List(), ScenarioCommands.Show(), new DrillRunCommand(names).Build(),
            Status(), Stop(), Allow(), Clean(), ReportCommands.Report(), ReportCommands.Verify(),
            ReportCommands.Compare(), AgentCommand.Build(),
        }.AsksDaemon();

    private static Command Plan(CompletionNames names)
    {
        var without = new Option<string?>("--without")
        {
            Description = "Ask about this node only", HelpName = "NODE",
        };
        without.CompletionSources.Add(_ => names.Nodes);
        return new Verb("plan", "Show what would happen if a node or a disk failed now",
            "The command changes nothing. The exit code is 10 unless every volume would stay writable, " +
            "fail over by itself, or need only a takeover because its failover is manual.",
            examples: ["drill plan --without gamma"])
        {
            without,
        }.Runs(async session =>
        {
            WhatIfView view = await session.Cluster.CallAsync(session.Value(without) is { } named
                ? DrillApi.WhatIfNode.For(named) : DrillApi.WhatIf, session.Ended);
            _ = session.Answer(view, AdminJson.Default.WhatIfView, WhatIfText.Show);
            return (int)(view.IsSafe ? ExitCode.Success : ExitCode.DrillFailed);
        });
    }

    private static Command Status() =>
        new Command("status", "Show the running drill and the last reports").Runs(async session =>
            Answer(session, await session.Cluster.CallAsync(DrillApi.Drills, session.Ended), Show));

    private static Command Stop()
    {
        var all = new Option<bool>("--all") { Description = "Also forbid new drills, until 'drill allow'" };
        return new Verb("stop", "End the fault and abort the drill",
            "On the node that has the fault, the command works without the daemon and without the network.",
            examples: ["drill stop", "drill stop --all"])
        {
            all,
        }.Changes(async session =>
        {
            var stop = new DrillStop(session.Value(all));
            bool hasAgent = !session.Cluster.IsRemote && await StopAgentAsync(session, stop);

            // A daemon that the fault kept down is starting now.
            var retry = new Retry(TimeSpan.FromMilliseconds(500), session.Context.Time)
            {
                Limit = TimeSpan.FromSeconds(hasAgent ? 15 : 0),
            };
            DrillsView view;
            try
            {
                view = await retry.CallAsync(
                    () => session.Cluster.CallAsync(DrillApi.StopDrill, stop, session.Ended),
                    failure => failure is CommandException, session.Ended);
            }
            catch (CommandException failure) when (hasAgent)
            {
                throw new CommandException(failure.Code,
                    $"the agent has ended its fault, but no other node was told: {failure.Message}");
            }

            return await StoppedAsync(session, stop, view);
        });
    }

    // It does not look first, as other commands do for 'changed': nothing may delay the stop.
    private static async Task<int> StoppedAsync(AdminSession session, DrillStop stop, DrillsView view)
    {
        static string? Running(DrillsView now) => now.Drills.Where(drill => drill.Stage != DrillStage.Done)
            .Select(drill => $"drill {drill.Id} has not ended yet").FirstOrDefault();
        bool isChanged = stop.Forbids || Running(view) is not null;
        using var wait = new CommandWait(session);
        return Answer(
            session,
            wait.IsFull ? await wait.UntilAsync(
                view, ended => session.Cluster.CallAsync(DrillApi.Drills, ended), Running)
                : view,
            Stopped, isChanged);
    }

    private static async Task<bool> StopAgentAsync(AdminSession session, DrillStop stop)
    {
        var agent = new AgentSocket(
            Path.GetDirectoryName(AdminVerb.PathOf(session.Parse))!, session.Context.Time);
        try
        {
            _ = await agent.AskAsync(DrillRpcs.Stop, stop);
            return true;
        }
        catch (CommandException)
        {
            return false;
        }
    }

    private static Command Allow() =>
        new Verb("allow", "Allow drills again after 'drill stop --all'",
            examples: ["drill allow"]).Changes(async session =>
        {
            DrillsView? before =
                await session.BeforeAsync(() => session.Cluster.CallAsync(DrillApi.Drills, session.Ended));
            return Answer(
                session, await session.Cluster.CallAsync(DrillApi.AllowDrills, session.Ended),
                (_, output) => output.Say("drills are allowed as far as each node's settings allow them"),
                before is not { ForbiddenOn: [] });
        });

    private static Command Clean() =>
        new Verb("clean", "Delete the test volume that a failed drill has left",
            "The reports are kept.",
            examples: ["drill clean"]).Changes(
            async session =>
            {
                VolumeView? before = await session.BeforeAsync(DrillVolume.Name);
                return Answer(
                    session, await session.Cluster.CallAsync(DrillApi.CleanDrills, session.Ended),
                    (_, output) => output.Say("no drill volume is left"), before is not null);
            });

    private static int Answer(
        AdminSession session, DrillsView view, Action<DrillsView, Output> show, bool? isChanged = null) =>
        session.Answer(isChanged, view, AdminJson.Default.DrillsView, (_, output) =>
        {
            show(view, output);
            if (view.ForbiddenOn.Count > 0)
            {
                output.Say($"drills are forbidden on {string.Join(", ", view.ForbiddenOn)}; to lift that: " +
                    "qublk drill allow");
            }

            foreach (string node in view.Unreached)
            {
                output.Remark($"node {node} did not answer, or knows no drills");
            }
        });

    private static void Stopped(DrillsView view, Output output)
    {
        output.Say(view.Drills.FirstOrDefault(drill => drill.Stage != DrillStage.Done) is { } running
            ? $"drill {running.Id} is aborted; see 'qublk drill status'" : "no drill is running");
        if (view.Unreached.Count > 0)
        {
            output.Say("a fault on a silent node ends at its deadline, or when this command is given there");
        }
    }

    private static void Show(DrillsView view, Output output)
    {
        if (view.Drills.Count == 0)
        {
            output.Say("no drill has run yet; see 'qublk drill list'");
            return;
        }

        output.Table(["DRILL", "SCENARIO", "LEVEL", "NODE", "COORDINATOR", "RESULT"], view.Drills.Select(
            drill => (string[])
            [
                drill.Id, drill.Scenario, $"{drill.Level}", drill.Node ?? "-", drill.Coordinator,
                drill.Verdict is { } verdict ? ReportText.WordOf(verdict) : ValueWords.Of(drill.Stage),
            ]));
        foreach (string step in view.Drills.SelectMany(drill => drill.Steps))
        {
            output.Say(step);
        }
    }
}
