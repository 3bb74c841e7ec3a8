using System.Text.Json.Serialization;
using Ublk.Node.Common;

namespace Ublk.Node.Metadata;

/// <summary>
/// What the cluster knows, on any of its nodes. Every change is one command in the order of the log. The path
/// of reads and writes never waits for any of this. Any thread.
/// </summary>
internal interface IClusterMetadata
{
    /// <summary>
    /// The newest state that this node has heard of; never older than one that was seen here before. Also
    /// there while the cluster's metadata has no majority, and right after a restart.
    /// </summary>
    ClusterState State { get; }

    /// <summary>Ends with the newest state as soon as that is newer than a revision.</summary>
    /// <param name="revision">The revision that the caller knows.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    Task<ClusterState> ChangedAsync(ulong revision, CancellationToken cancellationToken = default);

    /// <summary>
    /// Has a command carried out by whoever leads, and waits until its effect shows in <see cref="State"/>
    /// here. While nobody leads it is tried again, for as long as the options say.
    /// </summary>
    /// <param name="command">The command.</param>
    /// <param name="cancellationToken">Ends the wait; the command may be carried out nevertheless.</param>
    /// <returns>How it ended; anything but <see cref="CommandStatus.Done"/> has changed nothing.</returns>
    /// <exception cref="MetadataException">No leader was found in time, or the outcome is not known.
    /// </exception>
    Task<CommandAnswer> ExecuteAsync(ClusterCommand command, CancellationToken cancellationToken = default);

    /// <summary>
    /// A state in which everything shows that was acknowledged anywhere before the call.
    /// </summary>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="MetadataException">Nobody leads.</exception>
    Task<ClusterState> ReadAsync(CancellationToken cancellationToken = default);
}

/// <summary>Why the cluster's metadata did not answer.</summary>
internal enum MetadataError : byte
{
    /// <summary>Nobody leads, or who does cannot be reached; nothing was done.</summary>
    Unavailable,
    /// <summary>It may have been done: the leader was lost in the middle.</summary>
    OutcomeUnknown,
    /// <summary>Who was asked does not lead; nothing was done.</summary>
    NotLeader,
}

/// <summary>The cluster's metadata does not answer; the message says what to do.</summary>
/// <param name="error">Kind.</param>
/// <param name="message">For people.</param>
/// <param name="inner">The cause, where there is one.</param>
internal sealed class MetadataException(MetadataError error, string message, Exception? inner = null)
    : IOException(message, inner), IHasExitCode
{
    /// <inheritdoc/>
    public ExitCode Code => Error == MetadataError.OutcomeUnknown ? ExitCode.TimedOut : ExitCode.Failure;

    /// <summary>Kind.</summary>
    public MetadataError Error { get; } = error;

    /// <summary>
    /// With <see cref="MetadataError.NotLeader"/>: address of the node that leads, as far as is known.
    /// </summary>
    public string? Leader { get; init; }
}

/// <summary>What one node tells another of the cluster.</summary>
/// <param name="State">The state; without secrets for nodes that do not keep it.</param>
/// <param name="Voters">Addresses of the nodes that keep it.</param>
/// <param name="Leader">Address of the node that leads; null while nobody is known to.</param>
internal sealed record MetadataView(ClusterState State, IReadOnlyList<string> Voters, string? Leader)
{
    /// <summary>The newest kind of commands that who tells this knows (<see cref="ClusterState.Level"/>).
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Level { get; init; }
}

/// <summary>
/// The way to the metadata of other nodes. Nodes are named by their addresses (HOST:PORT, as in
/// <see cref="NodeRecord.Address"/>). Any thread. Whoever cannot be reached is an
/// <see cref="MetadataException"/> of kind <see cref="MetadataError.Unavailable"/>; where an answer may have
/// been lost, of kind <see cref="MetadataError.OutcomeUnknown"/>.
/// </summary>
internal interface IMetadataPeers
{
    /// <summary>Has the leader carry out a command.</summary>
    /// <param name="address">Who is believed to lead.</param>
    /// <param name="command">JSON of the command.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="MetadataException">Also <see cref="MetadataError.NotLeader"/>.</exception>
    Task<CommandAnswer> ProposeAsync(
        string address, ReadOnlyMemory<byte> command, CancellationToken cancellationToken);

    /// <summary>
    /// What a node knows, as soon as that is newer than a revision, or after some seconds.
    /// </summary>
    /// <param name="address">The node.</param>
    /// <param name="revision">The revision that the caller has; 0 for none.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    Task<MetadataView> WatchAsync(string address, ulong revision, CancellationToken cancellationToken);

    /// <summary>A point of reading on the leader; answers the revision that shows everything.</summary>
    /// <param name="address">Who is believed to lead.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="MetadataException">Also <see cref="MetadataError.NotLeader"/>.</exception>
    Task<ulong> BarrierAsync(string address, CancellationToken cancellationToken);

    /// <summary>Has a node begin to take part in the log, so that it can be made a voter.</summary>
    /// <param name="address">The node.</param>
    /// <param name="voters">Addresses of the voters.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    Task InviteAsync(string address, IReadOnlyList<string> voters, CancellationToken cancellationToken);

    /// <summary>Has a node that is no voter any more end its part in the log and forget it.</summary>
    /// <param name="address">The node.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    Task DismissAsync(string address, CancellationToken cancellationToken);
}
