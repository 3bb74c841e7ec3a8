using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Monitoring.Page;

/// <summary>
/// Follows the ends of all audit logs. What a node has said stays when it dies. One call at a time.
/// </summary>
internal sealed class LatestEvents(Func<string, AuditRequest, Task<AuditPage>> read, TimeProvider time)
{
    /// <summary>How many events are kept of each node, and shown of all; and as many requests.</summary>
    public const int Kept = 200;

    // A late answer is not lost: the next call finds it.
    private static readonly TimeSpan s_patience = TimeSpan.FromMilliseconds(500);

    private static readonly EventKind[] s_requests =
        [EventKinds.Request, EventKinds.RequestFailed, EventKinds.RemoteCall, EventKinds.RemoteRefused];

    private Dictionary<uint, Tail> _tails = [];

    /// <summary>The latest events of these nodes, newest first.</summary>
    public async Task<EventsPage> ReadAsync(IReadOnlyList<NodeView> nodes)
    {
        _tails = nodes.ToDictionary(node => node.Id, node => _tails.GetValueOrDefault(node.Id) ?? new Tail());
        Task[] asked = [.. nodes.Where(node => node.IsReachable).Select(node =>
        {
            Tail tail = _tails[node.Id];
            return tail.Fetch = tail.Fetch.IsCompleted ? FetchAsync(node.Name, tail) : tail.Fetch;
        })];
        await Task.WhenAll(asked).WaitAtMostAsync(s_patience, time);
        ILookup<bool, AuditRecord> newest = _tails.Values.SelectMany(tail => tail.Records)
            .OrderByDescending(record => record.At).ThenByDescending(record => record.Seq)
            .ToLookup(IsRequest);
        return new EventsPage(
            [.. newest[false].Take(Kept).Select(EventRow.Of)],
            [.. newest[true].Take(Kept).Select(EventRow.Of)],
            [.. nodes.Where(IsMissing).Select(node => node.Name)]);

        bool IsMissing(NodeView node) => !node.IsReachable ||
            _tails[node.Id].Fetch is not { IsCompletedSuccessfully: true } || _tails[node.Id].HasFailed;
    }

    private static bool IsRequest(AuditRecord record) => s_requests.Contains(EventKinds.Named(record.Kind));

    private async Task FetchAsync(string node, Tail tail)
    {
        try
        {
            // The head first: it costs the node no reading, and most of the time nothing is new.
            ulong head = (await read(node, new AuditRequest(ulong.MaxValue))).Head.Seq;
            ulong known = tail.Records is [.., { } last] && last.Seq <= head ? last.Seq : 0;
            if (known < head)
            {
                var request = new AuditRequest(Math.Max(known, head - Math.Min(head, Kept)));
                AuditPage page = await read(node, request);

                // Requests are cut by themselves, so that they do not push out the known events.
                tail.Records =
                [
                    .. (known == 0 ? [] : tail.Records).Concat(page.Records).GroupBy(IsRequest)
                        .SelectMany(group => group.TakeLast(Kept)).OrderBy(record => record.Seq),
                ];
            }

            tail.HasFailed = false;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            tail.HasFailed = true;
        }
    }

    private sealed class Tail
    {
        public AuditRecord[] Records { get; set; } = [];

        public bool HasFailed { get; set; }

        public Task Fetch { get; set; } = Task.CompletedTask;
    }
}

/// <summary>The latest events of the cluster.</summary>
/// <param name="Events">What has happened, newest first.</param>
/// <param name="Requests">What operators and programs have asked for, newest first.</param>
/// <param name="Missing">The nodes whose newest events may be missing.</param>
internal sealed record EventsPage(
    IReadOnlyList<EventRow> Events, IReadOnlyList<EventRow> Requests, IReadOnlyList<string> Missing);

/// <summary>What the page shows of a record of an audit log.</summary>
internal sealed record EventRow(
    string Node, ulong Seq, DateTimeOffset At, string Severity, string Text, string? By)
{
    public static EventRow Of(AuditRecord record) => new(
        record.Node, record.Seq, record.At, ValueWords.Of(EventKinds.SeverityOf(record.Kind)), record.Text,
        Caller.Of(record)?.ToString());
}
