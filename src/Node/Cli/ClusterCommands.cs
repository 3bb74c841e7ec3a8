using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using System.Text.Json;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Cli;

/// <summary>The verbs for the cluster as a whole: how it is, what happens, how work goes on.</summary>
internal static class ClusterCommands
{
    /// <summary>How the cluster is.</summary>
    public static Command Status() => new Command("status",
        "The cluster at a glance: nodes, volumes, and work under way").AsksDaemon().Runs(async session =>
        session.Answer(
            await session.Cluster.StatusAsync(session.Ended).ConfigureAwait(false),
            AdminJson.Default.ClusterView, AdminTables.Status));

    /// <summary>What holds for all nodes.</summary>
    public static Command Cluster()
    {
        var overcommit = new Option<double>("--overcommit")
        {
            Description = "How many times what is free on a disk may be promised to volumes: 1 for once, " +
                $"to {ClusterRules.MaxOvercommit}; or in percent, as 150%",
            HelpName = "FACTOR",
            Required = true,
            CustomParser = ParseFactor,
        };
        return new Command("cluster", "What holds for all nodes")
        {
            new Command("set", "Change it; volumes that are there stay as they are") { overcommit }
                .Runs(async session => session.Answer(
                    await session.Cluster.ChangeClusterAsync(
                        new ClusterChange(session.Value(overcommit)), session.Ended).ConfigureAwait(false),
                    AdminJson.Default.ClusterView, (cluster, output) => output.Say(
                        $"free room may be promised to volumes {AdminTables.Times(cluster.Overcommit)}"))),
        }.AsksDaemon();
    }

    /// <summary>What happens.</summary>
    public static Command Events()
    {
        var after = new Option<ulong?>("--after")
        {
            Description = "Begin behind that event; without it with what comes", HelpName = "ID",
        };
        Command command = new Command("events",
            "Print what happens, as it happens, until Ctrl-C; with --json one object a line") { after };
        return command.AsksDaemon().Runs(async session =>
        {
            try
            {
                await foreach (EventView happened in session.Cluster.EventsAsync(
                    session.Value(after), session.Ended).ConfigureAwait(false))
                {
                    if (session.Output.IsJson)
                    {
                        session.Output.Text(
                            JsonSerializer.Serialize(happened, AdminJson.Line.EventView));
                    }
                    else
                    {
                        session.Output.Say(AdminTables.Line(happened));
                    }
                }
            }
            catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
            {
                // The way it is meant to end.
            }

            return (int)ExitCode.Success;
        });
    }

    /// <summary>How work goes on.</summary>
    public static Command Job()
    {
        var id = new Argument<ulong>("ID") { Description = "Number of the work" };
        return new Command("job",
            "Watch work that a node does until it ends; the exit code is that of the work") { id }
            .AsksDaemon().BeginsWork().Runs(async session => await session.FollowAsync(
                await session.Cluster.JobAsync(session.Value(id), 0, session.Ended).ConfigureAwait(false))
                .ConfigureAwait(false));
    }

    private static double ParseFactor(ArgumentResult result)
    {
        string text = result.Tokens[0].Value.Trim();
        bool isPercent = text.EndsWith('%');
        if (double.TryParse(
            isPercent ? text[..^1] : text, NumberStyles.AllowDecimalPoint | NumberStyles.AllowTrailingWhite,
            CultureInfo.InvariantCulture, out double value))
        {
            return isPercent ? value / 100 : value;
        }

        result.AddError($"'{text}' is no factor; write a number such as 1.5, or 150%");
        return 0;
    }
}
