using System.CommandLine;
using System.Text.Json;
using Ublk.Cli.Help;
using Ublk.Common;

namespace Ublk.Cli.Top;

/// <summary>The verb <c>top</c>: volumes and replicas by load and latency.</summary>
internal sealed class TopCommand
{
    private const long UsualSeconds = 2;
    private const long MaxSeconds = 3600;

    private readonly Option<TopOrder?> _sort =
        AdminVerb.WordOption<TopOrder>("--sort", "The order of the rows (default: requests)");

    private readonly Option<TopTables?> _show =
        AdminVerb.WordOption<TopTables>("--show", "The tables to show (default: all)");

    private readonly Option<long> _interval = new("--interval")
    {
        Description = $"Time between updates, 1s to 1h (default: {UsualSeconds}s)",
        HelpName = "DURATION", CustomParser = ArgumentParsers.Duration,
    };

    private readonly Option<int?> _count = new("--count")
    {
        Description = "Print this number of updates as plain text, and exit (default: 1 without a terminal " +
            "or with --json)",
        HelpName = "ROUNDS",
    };

    public Command Build() => new Verb("top", "Show the load and latency of volumes and replicas",
        "The display covers all nodes, and is updated until you press 'q'. With --json, each update is one " +
        "object on one line.",
        examples: ["top --sort latency"])
    {
        _sort, _show, _interval, _count,
    }.AsksDaemon().Runs(RunAsync);

    private async Task<int> RunAsync(AdminSession session)
    {
        (long seconds, int? count) = (session.Value(_interval), session.Value(_count));
        if (seconds > MaxSeconds || count < 1)
        {
            throw new CommandException(
                ExitCode.Usage, count < 1 ? "--count: use 1 or more rounds" : "--interval: use 1s to 1h");
        }

        var view = new TopView(
            session.Value(_sort) ?? TopOrder.Requests, session.Value(_show) ?? TopTables.All);
        var reader = new TopReader(
            session.Cluster, TimeSpan.FromSeconds(seconds > 0 ? seconds : UsualSeconds),
            session.Context.Time);
        try
        {
            // Only this reading must succeed: later, the daemon may be restarting.
            TopRound first = await reader.ReadAsync(session.Ended);
            return await (count is null && !session.Output.IsJson && TopTerminal.IsOne(session.Context.Output)
                ? ShowAsync(session, reader, view, first) : PrintAsync(session, reader, view, count ?? 1));
        }
        catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
        {
            // Cancellation is a normal way to end this command.
            return (int)ExitCode.Success;
        }
    }

    // The exit code is that of the last round.
    private static async Task<int> PrintAsync(AdminSession session, TopReader reader, TopView view, int count)
    {
        int code = (int)ExitCode.Success;
        for (int left = count; left > 0; left--)
        {
            try
            {
                TopRound round = await reader.NextAsync(session.Ended);
                session.Output.Text(session.Output.IsJson
                    ? JsonSerializer.Serialize(view.Arrange(round), TopJson.Default.TopRound)
                    : string.Join('\n', TopText.Plain(round, view)) + (left > 1 ? "\n" : ""));
                code = (int)ExitCode.Success;
            }
            catch (CommandException failure)
            {
                code = session.Output.Fail(failure.Code, failure.Message);
            }
        }

        return code;
    }

    // Keys are answered while a round is being read, so that a slow daemon does not hold the terminal.
    private static async Task<int> ShowAsync(
        AdminSession session, TopReader reader, TopView? view, TopRound round)
    {
        using var terminal = new TopTerminal(session.Context.Output);
        Task<TopRound> next = reader.NextAsync(session.Ended);
        Task<ConsoleKey> key = terminal.NextKeyAsync(session.Ended);
        string? problem = null;
        while (view is not null)
        {
            (int width, int height) = TopTerminal.Size;
            TopFrame frame = TopText.Frame(round, problem, view, width, height);
            terminal.Draw(frame.Lines, height);
            if (await Task.WhenAny(key, next) == key)
            {
                view = view.After(await key, frame.PageRows, frame.HiddenRows);
                key = terminal.NextKeyAsync(session.Ended);
                continue;
            }

            try
            {
                (round, problem) = (await next, null);
            }
            catch (CommandException failure)
            {
                problem = failure.Message;
            }

            next = reader.NextAsync(session.Ended);
        }

        return (int)ExitCode.Success;
    }
}
