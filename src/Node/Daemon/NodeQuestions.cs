using System.Collections.Concurrent;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Daemon;

/// <summary>How long a look at the cluster waits for nodes that do not answer.</summary>
internal enum Patience
{
    /// <summary>
    /// People and scripts wait for the look, and it comes again: within half a second, with all that is done
    /// beside it.
    /// </summary>
    Short,
    /// <summary>
    /// Something is decided by it: a node that is only slow is waited for, for longer than a host may be
    /// silent before its volumes go elsewhere.
    /// </summary>
    Long,
}

/// <summary>
/// Asks nodes what they say of themselves, all at once. A node that has not answered in time is known to be
/// silent: until it answers, nobody waits for it again. Any thread.
/// </summary>
/// <param name="time">Clock.</param>
internal sealed class NodeQuestions(TimeProvider time)
{
    /// <summary>Longest wait of a short look.</summary>
    public static readonly TimeSpan ShortLimit = TimeSpan.FromMilliseconds(350);

    /// <summary>Longest wait of a long look.</summary>
    public static readonly TimeSpan LongLimit = TimeSpan.FromSeconds(2);

    /// <summary>What a node has that is known to be silent: the first look sees that it is back.</summary>
    public static readonly TimeSpan SilentLimit = TimeSpan.FromMilliseconds(100);

    // The last question to each node that is silent. It ends by itself, and is not repeated before.
    private readonly ConcurrentDictionary<uint, Task<NodeReport>> _silent = [];

    /// <summary>Asks some nodes.</summary>
    /// <param name="agents">The way to them.</param>
    /// <param name="nodes">Whom.</param>
    /// <param name="patience">How long it waits.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task<NodeAnswers> AskAsync(
        INodeAgents agents, IEnumerable<NodeRecord> nodes, Patience patience,
        CancellationToken cancellationToken)
    {
        TimeSpan limit = patience == Patience.Short ? ShortLimit : LongLimit;
        var reports = new ConcurrentDictionary<uint, NodeReport>();
        var problems = new ConcurrentDictionary<uint, string>();
        await Task.WhenAll(nodes.Select(async node =>
        {
            try
            {
                reports[node.Id] = await AskAsync(agents, node, limit, cancellationToken)
                    .ConfigureAwait(false);
            }
            catch (Exception silent) when (ExitCodes.Of(silent) is not null)
            {
                problems[node.Id] = silent.Message;
            }
        })).ConfigureAwait(false);
        return new NodeAnswers(reports, problems);
    }

    private async Task<NodeReport> AskAsync(
        INodeAgents agents, NodeRecord node, TimeSpan limit, CancellationToken cancellationToken)
    {
        if (_silent.TryGetValue(node.Id, out Task<NodeReport>? before))
        {
            // Its answer may be older than this look: it only tells that the node is back.
            Task<NodeReport> last = before.IsFaulted ? Ask(agents, node) : before;
            _silent[node.Id] = last;
            _ = await WithinAsync(last, node, SilentLimit, cancellationToken).ConfigureAwait(false);
            _ = _silent.TryRemove(node.Id, out _);
        }

        Task<NodeReport> answer = Ask(agents, node);
        try
        {
            return await WithinAsync(answer, node, limit, cancellationToken).ConfigureAwait(false);
        }
        catch (CommandException) when (!answer.IsCompleted)
        {
            _silent[node.Id] = answer;
            throw;
        }
    }

    // The question goes on when nobody waits for its answer any more: it tells that a node is back.
    private static Task<NodeReport> Ask(INodeAgents agents, NodeRecord node) =>
        agents.Of(node).ReportAsync(CancellationToken.None);

    private async Task<NodeReport> WithinAsync(
        Task<NodeReport> answer, NodeRecord node, TimeSpan limit, CancellationToken cancellationToken)
    {
        try
        {
            return await answer.WaitAsync(limit, time, cancellationToken).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            throw new CommandException(
                ExitCode.TimedOut, $"node {node.Name} has not answered within {limit.TotalSeconds} s");
        }
    }
}
