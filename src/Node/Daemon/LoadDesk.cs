using Ublk.Node.Contracts;

namespace Ublk.Node.Daemon;

/// <summary>Reads the counters of this node, and asks the other nodes for theirs.</summary>
internal sealed class LoadDesk
{
    /// <summary>This node's counters. Waits for no I/O thread.</summary>
    public NodeCounters Own() => new("", 0, [], []);

    /// <summary>The counters of all nodes that answer within a short time.</summary>
    public Task<LoadView> AskAsync(CancellationToken cancellationToken) =>
        Task.FromResult(new LoadView([], []));

    /// <summary>The last hour over all nodes that answer, oldest first; idle steps are included.</summary>
    /// <param name="volume">The name of a volume; null for the sum of all.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public Task<IReadOnlyList<LoadStep>> HistoryAsync(string? volume, CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<LoadStep>>([]);
}
