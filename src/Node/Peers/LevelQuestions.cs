using Ublk.Node.Metadata;

namespace Ublk.Node.Peers;

/// <summary>Asks all nodes which command level they support. Any thread.</summary>
/// <param name="metadata">The cluster metadata.</param>
/// <param name="peers">The client for other nodes.</param>
/// <param name="book">Remembers the levels of nodes that are down.</param>
/// <param name="time">Clock.</param>
internal sealed class LevelQuestions(
    ClusterMetadata metadata, IMetadataPeers peers, AddressBook book, TimeProvider time)
{
    private static readonly TimeSpan s_askLimit = TimeSpan.FromSeconds(2);

    /// <summary>Why a command cannot be proposed, as a message; null if it can.</summary>
    /// <param name="level">Its level.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public async Task<string?> ProblemOfAsync(int level, CancellationToken cancellationToken) =>
        CommandLevels.ProblemOf(await AskAsync(cancellationToken).ConfigureAwait(false), level);

    /// <summary>Whether the cluster has used a level, or can use it now.</summary>
    /// <param name="level">The level.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public async Task<bool> AllowsAsync(int level, CancellationToken cancellationToken) =>
        metadata.State.Level >= level ||
        await ProblemOfAsync(level, cancellationToken).ConfigureAwait(false) is null;

    private async Task<NodeLevel[]> AskAsync(CancellationToken cancellationToken)
    {
        IReadOnlyList<string> voters = metadata.Voters;
        return await Task.WhenAll(VoterPlan.NodesOf(metadata.State).Select(async address => new NodeLevel(
            address, voters.Contains(address, StringComparer.Ordinal),
            address == metadata.Address ? ClusterRules.Level
                : await LevelOfAsync(address, cancellationToken).ConfigureAwait(false))))
            .ConfigureAwait(false);
    }

    private async Task<int?> LevelOfAsync(string address, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(s_askLimit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        try
        {
            return (await peers.WatchAsync(address, 0, both.Token).ConfigureAwait(false)).Level;
        }
        catch (Exception failure) when (!cancellationToken.IsCancellationRequested &&
            failure is MetadataException or OperationCanceledException)
        {
            return book.Find(address) is { Level: > 0 } last ? last.Level : null;
        }
    }
}
