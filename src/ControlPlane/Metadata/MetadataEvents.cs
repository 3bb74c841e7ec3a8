using Microsoft.Extensions.Logging;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Log messages about the metadata.</summary>
internal static partial class MetadataEvents
{
    [LoggerMessage(Level = LogLevel.Information, Message = "This node has a copy of the metadata log")]
    public static partial void PartBegun(this ILogger logger);

    [LoggerMessage(Level = LogLevel.Information,
        Message = "This node is no longer a metadata voter; its copy of the log was removed")]
    public static partial void PartRemoved(this ILogger logger);

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "This node's former log may hold changes that the cluster has lost, so it is kept in " +
        "{Path}. It holds the voters' secrets too: delete it when the cluster is as it should be")]
    public static partial void LogSetAside(this ILogger logger, string path);

    [LoggerMessage(Level = LogLevel.Error,
        Message = "Other nodes count this node ({Address}) as a metadata voter, but it has no copy " +
        "of the log; the leader gives it a new one")]
    public static partial void PartIsMissing(this ILogger logger, string address);

    [LoggerMessage(Level = LogLevel.Error,
        Message = "The cluster state cannot be saved in {Path}; this node keeps retrying")]
    public static partial void CannotKeep(this ILogger logger, string path, Exception failure);

    [LoggerMessage(Level = LogLevel.Error,
        Message = "Volumes keep running, but this node does not vote on the metadata: {Problem}")]
    public static partial void LogFailed(this ILogger logger, string problem);

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "Revision {Revision} of the metadata, made by {Leader}, has not reached this node yet")]
    public static partial void NotShown(this ILogger logger, ulong revision, string leader);

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "A voter has revision {Revision} of the metadata, which is old, and the leader does not " +
        "answer")]
    public static partial void IsOld(this ILogger logger, ulong revision, Exception failure);

    [LoggerMessage(Level = LogLevel.Error,
        Message = "{Leader} leads a log that ends at revision {Revision}, but this node has seen revision " +
        "{Seen}, and keeps its own log. That leader has missed a recovery: stop the former voters, and " +
        "move their directories metadata/raft elsewhere")]
    public static partial void LeaderIsOld(this ILogger logger, string leader, ulong revision, ulong seen);

    [LoggerMessage(Level = LogLevel.Warning, Message = "No leader of the metadata is known; {Reason}")]
    public static partial void NoLeader(this ILogger logger, string reason);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Address} belongs to another cluster: {Cluster}")]
    public static partial void OtherCluster(this ILogger logger, string address, string cluster);

    [LoggerMessage(Level = LogLevel.Debug, Message = "{Address} does not answer a metadata request")]
    public static partial void Silent(this ILogger logger, string address, Exception failure);

    [LoggerMessage(Level = LogLevel.Information,
        Message = "The voters of the metadata have changed ({Kind}): {Voters}")]
    public static partial void VotersChanged(
        this ILogger logger, VoterStepKind kind, IReadOnlyList<string> voters);

    [LoggerMessage(Level = LogLevel.Warning, Message = "The voters of the metadata cannot be changed now")]
    public static partial void VotersStay(this ILogger logger, Exception failure);

    [LoggerMessage(Level = LogLevel.Debug, Message = "{Address} was not dismissed as a voter")]
    public static partial void NotDismissed(this ILogger logger, string address, Exception failure);
}
