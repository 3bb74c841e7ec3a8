using System.Net;
using Ublk.Common;

namespace Ublk.ControlPlane.Raft;

/// <summary>Why a log operation failed, or has an unknown outcome.</summary>
internal enum RaftError : byte
{
    /// <summary>This voter does not lead; nothing was done. Ask the leader, if it is known.</summary>
    NotLeader,
    /// <summary>It may have been done, or be done later: the leadership was lost in the middle.</summary>
    OutcomeUnknown,
    /// <summary>This change of voters is invalid, or not possible now.</summary>
    Membership,
    /// <summary>The directory is damaged, incomplete, in use, or another voter's.</summary>
    Directory,
    /// <summary>The log has failed and accepts nothing more, until it is started again.</summary>
    Faulted,
    /// <summary>The log has committed entries that the cluster has lost, so it cannot go on.</summary>
    Diverged,
    /// <summary>Its files are a copy, which may be old.</summary>
    Copied,
}

/// <summary>A failure of the log; the message says what to do.</summary>
/// <param name="inner">The cause, if any.</param>
internal sealed class RaftException(RaftError error, string message, Exception? inner = null)
    : IOException(message, inner), IHasExitCode
{
    public ExitCode Code => Error == RaftError.Directory ? ExitCode.BadImage : ExitCode.Failure;

    /// <summary>Kind.</summary>
    public RaftError Error { get; } = error;

    /// <summary>With <see cref="RaftError.NotLeader"/>: the leader, if known; otherwise null.</summary>
    public EndPoint? Leader { get; private init; }

    /// <summary>With <see cref="RaftError.Membership"/>: the voter that could not be added, if any.</summary>
    public EndPoint? Joining { get; init; }

    /// <summary>Nothing was done here.</summary>
    /// <param name="leader">The leader; null if unknown.</param>
    public static RaftException NotLeader(EndPoint? leader) => new(
        RaftError.NotLeader, leader is null ? "no leader of the metadata is known now; try again"
            : $"this node does not lead the metadata; {HostPort.Format(leader)} does")
    {
        Leader = leader,
    };

    /// <summary>It may have been done.</summary>
    public static RaftException OutcomeUnknown(Exception? inner) => new(
        RaftError.OutcomeUnknown,
        "the metadata lost its leader during the request: whether this was done is not known; check " +
        "before you try again",
        inner);
}
