using System.CommandLine;
using System.Text.Json;
using Ublk.Node.Common;
using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <summary>The verb <c>events</c>: this daemon's new events, or the audit logs of all nodes.</summary>
internal sealed class EventsCommand(CompletionNames names)
{
    private static readonly TimeSpan s_look = TimeSpan.FromSeconds(1);

    private readonly Option<ulong?> _after = new("--after")
    {
        Description = "Start after this event of this daemon (default: new events only)", HelpName = "ID",
    };

    private readonly Option<long> _since = new("--since")
    {
        Description = "Print the audit logs of all nodes from this long ago, such as 2h, and end",
        HelpName = "DURATION", CustomParser = ArgumentParsers.Duration,
    };

    private readonly Option<bool> _follow = new("--follow")
    {
        Description = "Keep printing what the audit logs of all nodes get, until Ctrl-C",
    };

    private readonly Option<string?> _node = names.NodeOption("With --since or --follow: this node only");

    public Command Build() => new Command("events",
        "Print events as they happen, until Ctrl-C, or those of the past; with --json, one object per line")
    {
        _after, _since, _follow, _node,
    }.AsksDaemon().Runs(async session =>
    {
        bool isAudit = session.Value(_since) > 0 || session.Value(_follow);
        if (isAudit ? session.Value(_after) is not null : session.Value(_node) is not null)
        {
            throw new CommandException(ExitCode.Usage, isAudit
                ? "--after counts this daemon's events; leave it out with --since or --follow"
                : "--node needs --since or --follow");
        }

        try
        {
            return await (isAudit ? PrintAuditAsync(session) : PrintLiveAsync(session)).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
        {
            // Cancellation is the normal way to end this command.
            return (int)ExitCode.Success;
        }
    });

    private async Task<int> PrintLiveAsync(AdminSession session)
    {
        await foreach (EventView happened in session.Cluster.EventsAsync(session.Value(_after), session.Ended)
            .ConfigureAwait(false))
        {
            session.Output.Text(session.Output.IsJson
                ? JsonSerializer.Serialize(happened, AdminJson.Line.EventView) : AdminTables.Line(happened));
        }

        return (int)ExitCode.Success;
    }

    private async Task<int> PrintAuditAsync(AdminSession session)
    {
        DateTimeOffset now = session.Around.Time.GetUtcNow();
        DateTimeOffset since = now.AddSeconds(-Math.Min(session.Value(_since), now.ToUnixTimeSeconds()));
        IEnumerable<NodeView> nodes = session.Value(_node) is { } name
            ? [await session.Cluster.NodeAsync(name, session.Ended).ConfigureAwait(false)]
            : await session.Cluster.NodesAsync(session.Ended).ConfigureAwait(false);
        Cursor[] logs = [.. nodes.Select(node => new Cursor(session, node.Name, since))];
        while (true)
        {
            await Task.WhenAll(logs.Select(log => log.FetchAsync())).ConfigureAwait(false);
            while (logs.Where(log => log.Records.Count > 0).MinBy(log => log.Records.Peek().At) is { } next)
            {
                Print(session.Output, next.Records.Dequeue());
                await (next is { Records.Count: 0, HasMore: true } ? next.FetchAsync() : Task.CompletedTask)
                    .ConfigureAwait(false);
            }

            if (!session.Value(_follow))
            {
                return (int)(logs.Select(log => log.Failure).Max() ?? ExitCode.Success);
            }

            await Task.Delay(s_look, session.Around.Time, session.Ended).ConfigureAwait(false);
        }
    }

    private static void Print(Output output, AuditRecord record) => output.Text(output.IsJson
        ? JsonSerializer.Serialize(record, AdminJson.Line.AuditRecord)
        : $"{record.At:u}  {record.Node,-12} {record.Subject,-16} " +
        string.Concat(record.Text.Select(one => char.IsControl(one) ? ' ' : one)) +
        (record.Uid is { } uid ? $" (by {new Caller(uid, record.Login)})" : ""));

    // The unprinted records of one node.
    private sealed class Cursor(AdminSession session, string node, DateTimeOffset since)
    {
        private ulong _known;

        public Queue<AuditRecord> Records { get; private set; } = [];

        public bool HasMore { get; private set; }

        public ExitCode? Failure { get; private set; }

        public async Task FetchAsync()
        {
            try
            {
                AuditPage page = await session.Cluster
                    .AuditAsync(node, new AuditRequest(_known, since), session.Ended).ConfigureAwait(false);
                (Records, HasMore, Failure) = (new(page.Records), page.HasMore, null);
                _known = page.HasMore ? page.Records[^1].Seq : Math.Max(_known, page.Head.Seq);
            }
            catch (CommandException failure)
            {
                if (Failure is null)
                {
                    session.Output.Remark($"the events of node {node} are missing: {failure.Message}");
                }

                (HasMore, Failure) = (false, failure.Code);
            }
        }
    }
}
