namespace Ublk.Node.Contracts;

/// <summary>
/// The operations that watch daemons. They fail as those of <see cref="IClusterOperations"/> do, and need no
/// majority of the metadata.
/// </summary>
internal interface IMonitorOperations
{
    /// <summary>The counters of all nodes that answer within a short time.</summary>
    Task<LoadView> LoadAsync(CancellationToken cancellationToken);

    /// <summary>The log level of a node; without a name, of this daemon, even outside a cluster.</summary>
    Task<LogView> LogAsync(string? node, CancellationToken cancellationToken);

    /// <summary>Changes the log level of a node; without a name, of this daemon.</summary>
    Task<LogView> ChangeLogAsync(string? node, LogChange change, CancellationToken cancellationToken);
}
