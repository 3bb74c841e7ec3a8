using System.Text.Json.Serialization;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Access to the cluster metadata from any node. Every change is one command, applied in log order. The data
/// path never waits for the metadata. Any thread.
/// </summary>
internal interface IClusterMetadata
{
    /// <summary>
    /// The newest state that this node has seen; it never goes back. Available even while the metadata has no
    /// majority, and right after a restart.
    /// </summary>
    ClusterState State { get; }

    /// <summary>Waits for a state newer than a revision, and returns it.</summary>
    /// <param name="revision">The revision that the caller knows.</param>
    Task<ClusterState> ChangedAsync(ulong revision, CancellationToken cancellationToken = default);

    /// <summary>
    /// Runs a command on the leader, and waits until its effect shows in <see cref="State"/> here. While
    /// there is no leader, retries for as long as the options allow.
    /// </summary>
    /// <param name="cancellationToken">Ends the wait; the command may be carried out nevertheless.</param>
    /// <returns>How it ended; anything but <see cref="CommandStatus.Done"/> has changed nothing.</returns>
    /// <exception cref="MetadataException">No leader was found in time, or the outcome is not known.
    /// </exception>
    Task<CommandAnswer> ExecuteAsync(ClusterCommand command, CancellationToken cancellationToken = default);

    /// <summary>Returns a state that includes every change acknowledged anywhere before the call.</summary>
    /// <exception cref="MetadataException">There is no leader.</exception>
    Task<ClusterState> ReadAsync(CancellationToken cancellationToken = default);
}

/// <summary>The metadata with this node's part in it, as <see cref="ClusterMetadata"/> has it.</summary>
internal interface INodeMetadata : IClusterMetadata
{
    string Address { get; }

    bool IsLeader { get; }

    string? Leader { get; }

    IReadOnlyList<string> Voters { get; }

    /// <summary>Null while this voter's log runs, and on a node that is no voter.</summary>
    LogFault? LogFault { get; }

    /// <summary>Like <see cref="IClusterMetadata.ExecuteAsync"/>, but only if this node leads.</summary>
    Task<CommandAnswer> ExecuteHereAsync(
        ClusterCommand command, CancellationToken cancellationToken = default);

    Task<ulong> BarrierHereAsync(CancellationToken cancellationToken = default);

    /// <summary>The fault of the log as a message with its remedy; null for none.</summary>
    /// <param name="data">The node's data directory.</param>
    string? LogProblem(string data) => LogFault?.Describe(Voters.Count, Leader is not null, data);

    /// <summary>Null unless it is a voter whose log runs.</summary>
    LogProgress? Progress { get; }

    /// <inheritdoc cref="SyncWatch.SlowSync"/>
    TimeSpan? SlowSync { get; }

    /// <summary>Lets another voter lead, if this node does. Ends when it may be elected again.</summary>
    Task ResignAsync();
}

/// <summary>Why the cluster's metadata did not answer.</summary>
internal enum MetadataError : byte
{
    /// <summary>No leader is reachable; nothing was done.</summary>
    Unavailable,
    /// <summary>It may have been done: the leader was lost in the middle.</summary>
    OutcomeUnknown,
    /// <summary>The node asked is not the leader; nothing was done.</summary>
    NotLeader,
}

/// <summary>The cluster's metadata does not answer; the message says what to do.</summary>
/// <param name="inner">The cause, if any.</param>
internal sealed class MetadataException(MetadataError error, string message, Exception? inner = null)
    : IOException(message, inner), IHasExitCode
{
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
/// <param name="Leader">The leader's address; null while no leader is known.</param>
internal sealed record MetadataView(ClusterState State, IReadOnlyList<string> Voters, string? Leader)
{
    /// <summary>The level of the sender's program (<see cref="ClusterState.Level"/>).</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Level { get; init; }

    /// <summary>In a voter's saved copy: how far its own log had come. Otherwise null.</summary>
    public LogMark? Applied { get; init; }
}

/// <summary>
/// The last entry that a voter's log has applied. The saved revision does not tell that, because a voter that
/// lags also hears of newer states from other nodes.
/// </summary>
/// <param name="Voter">Its address; an operator may give the file to another node.</param>
internal sealed record LogMark(string Voter, long Index);

/// <summary>
/// The client for the metadata of other nodes, which are named by address (HOST:PORT, as in
/// <see cref="NodeRecord.Address"/>). Any thread. Throws a <see cref="MetadataException"/> of kind
/// <see cref="MetadataError.Unavailable"/> if a node is unreachable, or of kind
/// <see cref="MetadataError.OutcomeUnknown"/> if a reply may have been lost.
/// </summary>
internal interface IMetadataPeers
{
    /// <summary>Asks the leader to run a command.</summary>
    /// <param name="address">The presumed leader.</param>
    /// <param name="command">JSON of the command.</param>
    /// <param name="isRelayed">Whether that node is to pass the request on to its leader.</param>
    /// <exception cref="MetadataException">Also <see cref="MetadataError.NotLeader"/>.</exception>
    Task<CommandAnswer> ProposeAsync(
        string address, ReadOnlyMemory<byte> command, bool isRelayed, CancellationToken cancellationToken);

    /// <summary>What a node knows, as soon as that is newer than a revision, or after some seconds.</summary>
    /// <param name="revision">0 for an answer at once.</param>
    /// <param name="known">The state to which the reply may give changes; null for the whole state.</param>
    Task<ViewReply> WatchAsync(
        string address, ulong revision, StateMark? known, CancellationToken cancellationToken);

    /// <summary>Runs a read barrier on the leader; returns a revision with all commits.</summary>
    /// <param name="address">The presumed leader.</param>
    /// <param name="isRelayed">Whether that node is to pass the request on to its leader.</param>
    /// <exception cref="MetadataException">Also <see cref="MetadataError.NotLeader"/>.</exception>
    Task<ulong> BarrierAsync(string address, bool isRelayed, CancellationToken cancellationToken);

    /// <summary>Asks a node to start a copy of the log, so that it can become a voter.</summary>
    /// <param name="voters">Addresses of the voters.</param>
    Task InviteAsync(string address, IReadOnlyList<string> voters, CancellationToken cancellationToken);

    /// <summary>Asks a former voter to stop and delete its copy of the log.</summary>
    /// <param name="address">The node.</param>
    Task DismissAsync(string address, CancellationToken cancellationToken);
}
