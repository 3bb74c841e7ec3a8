using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Audit;

namespace Ublk.Cli.Events;

/// <summary>The verb <c>events</c>: this daemon's new events, or the audit logs of all nodes.</summary>
internal sealed class EventsCommand(CompletionNames names)
{
    private readonly Option<ulong?> _after = new("--after")
    {
        Description = "Start after this event of this daemon (default: new events only)", HelpName = "ID",
    };

    private readonly Option<long> _since = new("--since")
    {
        Description = "Print the events of all nodes from this long ago, such as 2h",
        HelpName = "DURATION", CustomParser = ArgumentParsers.Duration,
    };

    private readonly Option<bool> _follow = new("--follow")
    {
        Description = "Keep printing the events of all nodes, until Ctrl-C",
    };

    private readonly Option<string?> _node = names.NodeOption("With --since or --follow: this node only");

    private readonly Option<string?> _volume = new("--volume")
    {
        Description = "Only events about this volume", HelpName = "NAME",
    };

    private readonly Option<EventSeverity?> _severity = AdminVerb.WordOption<EventSeverity>(
        "--severity", "Only events that are at least this severe, and those that end them (default: note)");

    /// <summary>The time some seconds ago, but not before 1970.</summary>
    public static DateTimeOffset Ago(long seconds, TimeProvider time)
    {
        DateTimeOffset now = time.GetUtcNow();
        return now.AddSeconds(-Math.Min(seconds, now.ToUnixTimeSeconds()));
    }

    public Command Build()
    {
        _volume.CompletionSources.Add(_ => names.Volumes);
        return new Verb("events", "Print new or past events",
            "By default, the command prints events as they happen, until you press Ctrl-C. With --json, it " +
            "prints one object per line.",
            examples: ["events --follow", "events --since 2h --severity warning"])
        {
            _after, _since, _follow, _node, _volume, _severity, EventsTestCommand.Build(),
        }.AsksDaemon().Runs(RunAsync);
    }

    private async Task<int> RunAsync(AdminSession session)
    {
        bool isAudit = session.Value(_since) > 0 || Follows(session);
        if (isAudit && session.Value(_after) is not null)
        {
            throw new CommandException(ExitCode.Usage,
                "--after counts this daemon's events", "leave it out with --since, --follow or --cluster");
        }

        if (!isAudit && session.Value(_node) is not null)
        {
            throw new CommandException(ExitCode.Usage, "--node needs --since or --follow");
        }

        // The volume need not exist: its events outlast it.
        var filter = new EventFilter(
            session.Value(_severity) ?? EventSeverity.Note,
            session.Value(_volume) is { } volume ? RequestRules.Volume(volume) : null);
        try
        {
            return await (isAudit ? PrintAuditAsync(session, filter) : PrintLiveAsync(session, filter));
        }
        catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
        {
            // Cancellation is the normal way to end this command.
            return (int)ExitCode.Success;
        }
    }

    // A remote cluster has no "this daemon".
    private bool Follows(AdminSession session) =>
        session.Value(_follow) || (session.Cluster.IsRemote && session.Value(_since) == 0);

    private async Task<int> PrintLiveAsync(AdminSession session, EventFilter filter)
    {
        await foreach (EventView one in session.Cluster.EventsAsync(session.Value(_after), session.Ended))
        {
            if (filter.Passes(one.Kind, one.Subject, one.Text))
            {
                session.Output.Text(session.Output.IsJson ? EventLines.Json(one) : EventLines.Text(one));
            }
        }

        return (int)ExitCode.Success;
    }

    private async Task<int> PrintAuditAsync(AdminSession session, EventFilter filter)
    {
        DateTimeOffset since = Ago(session.Value(_since), session.Context.Time);
        var logs = new AuditMerge(
            ended => NodesAsync(session, ended), session.Cluster.AuditAsync, session.Output.Remark,
            session.Context.Time);
        await foreach (AuditRecord one in (Follows(session)
            ? logs.FollowAsync(since, session.Ended) : logs.ReadAsync(since, session.Ended)))
        {
            if (filter.Passes(one.Kind, one.Subject, one.Text))
            {
                session.Output.Text(session.Output.IsJson ? EventLines.Json(one) : EventLines.Text(one));
            }
        }

        return (int)logs.Outcome;
    }

    private async Task<IEnumerable<string>> NodesAsync(AdminSession session, CancellationToken ended) =>
        session.Value(_node) is { } name
            ? [(await session.Cluster.CallAsync(NodeApi.Node.For(name), ended)).Name]
            : (await session.Cluster.CallAsync(NodeApi.Nodes, ended)).Select(node => node.Name);
}
