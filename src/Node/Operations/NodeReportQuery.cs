using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>How long a cluster query waits for nodes that do not answer.</summary>
internal enum QueryTimeout
{
    /// <summary>
    /// For interactive or repeated queries: as long as the setting status-timeout says.
    /// </summary>
    Short,
    /// <summary>
    /// For queries that a decision depends on: waits for a slow node for longer than the silence that
    /// triggers failover.
    /// </summary>
    Long,
}

/// <summary>
/// Requests reports from nodes in parallel. A node that times out is marked silent, and later queries wait
/// for it only briefly until it answers. Thread-safe.
/// </summary>
internal sealed class NodeReportQuery(TimeSpan shortLimit, TimeProvider time)
{
    /// <summary>Timeout of a long query.</summary>
    public static readonly TimeSpan LongLimit = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Timeout for a node marked silent: enough for the first query to see that it is back.
    /// </summary>
    public static readonly TimeSpan SilentLimit = TimeSpan.FromMilliseconds(100);

    // The last request to each silent node, and when the first one began. A request is not repeated until it
    // completes or times out.
    private readonly ConcurrentDictionary<uint, (Task<NodeReport> Last, long Since)> _silent = [];

    /// <summary>Whether a node has not answered the last query in time.</summary>
    public bool IsSilent(NodeRecord node) => _silent.ContainsKey(node.Id);

    /// <summary>Asks some nodes.</summary>
    public async Task<NodeReports> AskAsync(
        IRpcClient client, IEnumerable<NodeRecord> nodes, QueryTimeout timeout,
        CancellationToken cancellationToken, ReportScope? only = null)
    {
        var reports = new ConcurrentDictionary<uint, NodeReport>();
        var problems = new ConcurrentDictionary<uint, string>();
        await Task.WhenAll(nodes.Select(async node =>
        {
            try
            {
                reports[node.Id] = await AskAsync(client, node, timeout, only, cancellationToken);
            }
            catch (Exception silent) when (ExitCodes.Of(silent) is not null)
            {
                problems[node.Id] = silent.Message;
            }
        }));
        return new NodeReports(reports, problems);
    }

    private async Task<NodeReport> AskAsync(
        IRpcClient client, NodeRecord node, QueryTimeout timeout, ReportScope? only,
        CancellationToken cancellationToken)
    {
        TimeSpan limit = timeout == QueryTimeout.Short ? shortLimit : LongLimit;
        if (_silent.TryGetValue(node.Id, out (Task<NodeReport> Last, long Since) before))
        {
            // This reply may be stale: it only shows that the node is back.
            Task<NodeReport> last = before.Last.IsFaulted ? Ask(client, node, only) : before.Last;
            _silent[node.Id] = (last, before.Since);

            // A short query may have marked a node that is only slow. A long one still gives it its time.
            TimeSpan left = limit - time.GetElapsedTime(before.Since);
            bool isLong = timeout == QueryTimeout.Long && left > SilentLimit;
            _ = await WithinAsync(last, node, isLong ? left : SilentLimit, cancellationToken);
            _ = _silent.TryRemove(node.Id, out _);
        }

        long began = time.GetTimestamp();
        Task<NodeReport> answer = Ask(client, node, only);
        try
        {
            return await WithinAsync(answer, node, limit, cancellationToken);
        }
        catch (CommandException) when (!answer.IsCompleted)
        {
            _silent[node.Id] = (answer, began);
            throw;
        }
    }

    // The request continues after the caller stops waiting: its reply shows that the node is back.
    private static Task<NodeReport> Ask(IRpcClient client, NodeRecord node, ReportScope? only) =>
        client.AskAsync(node, NodeRpcs.Report, only, CancellationToken.None);

    private async Task<NodeReport> WithinAsync(
        Task<NodeReport> answer, NodeRecord node, TimeSpan limit, CancellationToken cancellationToken)
    {
        try
        {
            return await answer.WaitAsync(limit, time, cancellationToken);
        }
        catch (TimeoutException)
        {
            throw new CommandException(
                ExitCode.TimedOut, $"node {node.Name} has not answered within {limit.TotalSeconds:0.##} s");
        }
    }
}
