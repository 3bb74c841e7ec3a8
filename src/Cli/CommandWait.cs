using System.CommandLine;
using Ublk.Cli.Local;
using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Cli;

/// <summary>
/// How long one run of a command waits for the effects of its requests. The time limit never cuts off a
/// request, because that could leave a change half done.
/// </summary>
internal sealed class CommandWait : IDisposable
{
    private const long MaxSeconds = 30 * 86_400;

    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(250);

    private static readonly Option<bool> s_wait = new("--wait")
    {
        Description = "Wait until the change is complete; for a volume, until all its replicas are in sync",
    };

    private static readonly Option<bool> s_noWait = new("--no-wait")
    {
        Description = "Return once the cluster has accepted the change; watch a job with 'qublk job ID'",
    };

    private static readonly Option<long> s_timeout = TimeoutOption();

    private readonly AdminSession _session;
    private readonly CancellationTokenSource _limit;
    private readonly CancellationTokenSource _ended;

    /// <summary>Starts the time limit, if the command has one.</summary>
    public CommandWait(AdminSession session)
    {
        _session = session;
        _limit = new CancellationTokenSource(
            session.Value(s_timeout) is > 0 and long seconds ? TimeSpan.FromSeconds(seconds)
                : Timeout.InfiniteTimeSpan,
            session.Context.Time);
        _ended = CancellationTokenSource.CreateLinkedTokenSource(session.Ended, _limit.Token);
    }

    /// <summary>Whether --wait was given.</summary>
    public bool IsFull => _session.Value(s_wait);

    /// <summary>Whether --no-wait was given.</summary>
    public bool IsWaived => _session.Value(s_noWait);

    /// <summary>Adds --wait, --no-wait and --timeout to a command.</summary>
    public static void AddTo(Command command)
    {
        command.Options.Add(s_wait);
        command.Options.Add(s_noWait);
        command.Options.Add(s_timeout);
        command.Validators.Add(result =>
        {
            if (result.GetValue(s_wait) && result.GetValue(s_noWait))
            {
                result.AddError($"{s_wait.Name} and {s_noWait.Name} exclude each other");
            }
        });
    }

    /// <summary>Whether an option is one of those that <see cref="AddTo"/> adds.</summary>
    public static bool Owns(Option option) => option == s_wait || option == s_noWait || option == s_timeout;

    public void Dispose()
    {
        _ended.Dispose();
        _limit.Dispose();
    }

    /// <summary>Runs a wait within the time limit.</summary>
    /// <param name="state">Says how far things have come.</param>
    /// <exception cref="CommandException">The time is over.</exception>
    public async Task<T> LimitAsync<T>(Func<CancellationToken, Task<T>> wait, Func<string> state)
    {
        try
        {
            return await wait(_ended.Token);
        }
        catch (OperationCanceledException) when (_limit.IsCancellationRequested)
        {
            throw new CommandException(ExitCode.TimedOut,
                $"stopped waiting after {Durations.Format(_session.Value(s_timeout))}",
                $"{state()}");
        }
    }

    /// <summary>Looks at something again and again, until nothing is lacking.</summary>
    /// <param name="now">What the command has seen last.</param>
    /// <param name="lack">Says what is lacking; null if nothing is.</param>
    public Task<T> UntilAsync<T>(T now, Func<CancellationToken, Task<T>> look, Func<T, string?> lack)
    {
        if (!_session.Output.IsJson && lack(now) is { } first)
        {
            _session.Output.Remark($"qublk: {first}; Ctrl-C ends this wait only");
        }

        return LimitAsync(
            async ended =>
            {
                while (lack(now) is not null)
                {
                    await Task.Delay(s_lookPause, _session.Context.Time, ended);
                    now = await look(ended);
                }

                return now;
            },
            () => lack(now)!);
    }

    /// <summary>Looks at something that another run is about to finish, but not for long.</summary>
    /// <param name="isPending">Whether it may still change.</param>
    /// <param name="patience">The longest wait.</param>
    /// <returns>What it saw last; still pending if the patience is over.</returns>
    public Task<T> BrieflyAsync<T>(Func<Task<T>> look, Func<T, bool> isPending, TimeSpan patience) =>
        LimitAsync(
            ended => Polling.AskAsync(look, isPending, s_lookPause, patience, _session.Context.Time, ended),
            () => "another change may be under way, see 'qublk status'");

    private static Option<long> TimeoutOption()
    {
        var option = new Option<long>("--timeout")
        {
            Description = "Stop waiting after this time, with exit code 8; the change continues (default: " +
                "no limit)",
            HelpName = "DURATION",
            CustomParser = ArgumentParsers.Duration,
        };
        AttachOptions.Range(option, seconds => seconds is >= 1 and <= MaxSeconds, "1s to 30d");
        return option;
    }
}
