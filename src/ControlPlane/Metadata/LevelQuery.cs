using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Asks nodes which command level they support. Any thread.</summary>
/// <param name="book">Remembers the levels of nodes that are down; null for none, in tests.</param>
internal sealed class LevelQuery(
    INodeMetadata metadata, Func<string, CancellationToken, Task<int>> ask, AddressBook? book,
    TimeProvider time)
{
    private static readonly TimeSpan s_askLimit = TimeSpan.FromSeconds(2);

    /// <summary>Why a level cannot be used, as a message; null if it can, or is in use already.</summary>
    public async Task<string?> ProblemOfAsync(int level, CancellationToken cancellationToken) =>
        metadata.State.Level >= level ? null
        : CommandLevels.ProblemOf(await AskAllAsync(cancellationToken), level);

    /// <summary>Whether the cluster has used a level, or can use it now.</summary>
    public async Task<bool> AllowsAsync(int level, CancellationToken cancellationToken) =>
        await ProblemOfAsync(level, cancellationToken) is null;

    /// <summary>
    /// Like <see cref="AllowsAsync"/>, for work that can do without the level. A node that is down and has
    /// never told its level holds it back too, because an operator may keep it old to be able to return.
    /// </summary>
    public async Task<bool> AllKnowAsync(int level, CancellationToken cancellationToken) =>
        metadata.State.Level >= level ||
        (await AskAllAsync(cancellationToken)).All(node => node.Level >= level);

    /// <summary>The level of the program that a node runs now; null if it does not answer.</summary>
    /// <param name="address">The node's first address.</param>
    public async Task<int?> AskAsync(string address, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(s_askLimit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        try
        {
            return await ask(address, both.Token);
        }
        catch (Exception failure) when (!cancellationToken.IsCancellationRequested &&
            failure is MetadataException or OperationCanceledException)
        {
            return null;
        }
    }

    private Task<NodeLevel[]> AskAllAsync(CancellationToken cancellationToken)
    {
        IReadOnlyList<string> voters = metadata.Voters;
        return Task.WhenAll(metadata.State.Nodes.Where(node => node.IsMember).Select(async node =>
        {
            string address = NodePorts.Normalize(node.Address) ?? node.Address;
            return new NodeLevel(
                node.Name, voters.Contains(address, StringComparer.Ordinal),
                await AskAsync(address, cancellationToken) ?? book?.LastLevelOf(node));
        }));
    }
}
