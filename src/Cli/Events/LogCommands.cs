using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Events;

/// <summary>Commands for a daemon's log.</summary>
internal static class LogCommands
{
    /// <summary>The command group.</summary>
    public static Command Build(CompletionNames names) =>
        new Command("log", "Control the log of a running daemon") { Level(names) }.AsksDaemon();

    private static Command Level(CompletionNames names)
    {
        var level = new Argument<string?>("LEVEL")
        {
            Description = "The lowest severity to log: trace, debug, information, warning, error or " +
                "critical. Leave it out to see the current level",
            Arity = ArgumentArity.ZeroOrOne,
        };
        level.CompletionSources.Add(ValueWords.Of<LogThreshold>());
        var duration = new Option<long>("--for")
        {
            Description = "Return to information after this time, up to 30d (default: the new level " +
                "lasts until the daemon restarts)",
            HelpName = "DURATION",
            CustomParser = ArgumentParsers.Duration,
        };
        Option<string?> nodeName = names.NodeOption("The node whose log level to show or change (default: " +
            "this one)");
        return new Verb("level", "Show or change how much a daemon logs",
            examples: ["log level debug --for 10m --node beta"])
        {
            level, duration, nodeName,
        }.Changes(async session =>
            {
                string? node = session.Value(nodeName);
                Task<LogView> LookAsync() => session.Cluster.CallAsync(
                    node is null ? NodeApi.Log : NodeApi.NodeLog.For(node), session.Ended);
                void Show(LogView view, Output output) => output.Say(
                    $"{(node is null ? "this daemon" : $"node {node}")} logs at level " +
                    ValueWords.Of(view.Level) + (view.Until is { } until ? $" until {until:u}" : ""));
                if (ChangeOf(session.Parse.GetValue(level), session.Value(duration)) is not { } change)
                {
                    return session.Answer(await LookAsync(), AdminJson.Default.LogView, Show);
                }

                LogView? before = await session.BeforeAsync(LookAsync);
                LogView log = await session.Cluster.CallAsync(node is null ? NodeApi.ChangeLog
                    : NodeApi.ChangeNodeLog.For(node), change, session.Ended);
                return session.Answer(log != before, log, AdminJson.Default.LogView, Show);
            });
    }

    private static LogChange? ChangeOf(string? word, long seconds)
    {
        if (word is null)
        {
            return seconds == 0 ? null : throw new CommandException(
                ExitCode.Usage, "--for needs a level, as in: qublk log level debug --for 10m");
        }

        return ValueWords.Read<LogThreshold>(word) is { } level
            ? new LogChange(level, seconds == 0 ? null : seconds)
            : throw new CommandException(
                ExitCode.Usage,
                $"'{word}' is not a log level",
                $"use {ValueWords.Of(typeof(LogThreshold))}");
    }
}
