using System.Net;
using Ublk.Node.Common;

namespace Ublk.Node.Raft;

/// <summary>Why something was not done by the log, or is not known to be.</summary>
internal enum RaftError : byte
{
    /// <summary>This voter does not lead; nothing was done. Ask the leader, where it is known.</summary>
    NotLeader,
    /// <summary>It may have been done, or be done later: the leadership was lost in the middle.</summary>
    OutcomeUnknown,
    /// <summary>The voters cannot be changed so, or not now.</summary>
    Membership,
    /// <summary>The directory is damaged, incomplete, in use, or another voter's.</summary>
    Directory,
    /// <summary>The log has failed and takes nothing any more: the process is to exit.</summary>
    Faulted,
}

/// <summary>A failure of the log; the message says what to do.</summary>
/// <param name="error">Kind.</param>
/// <param name="message">For people.</param>
/// <param name="inner">The cause, where there is one.</param>
internal sealed class RaftException(RaftError error, string message, Exception? inner = null)
    : IOException(message, inner), IHasExitCode
{
    /// <inheritdoc/>
    public ExitCode Code => Error == RaftError.Directory ? ExitCode.BadImage : ExitCode.Failure;

    /// <summary>Kind.</summary>
    public RaftError Error { get; } = error;

    /// <summary>
    /// With <see cref="RaftError.NotLeader"/>: who leads, as far as is known; null otherwise.
    /// </summary>
    public EndPoint? Leader { get; private init; }

    /// <summary>Nothing was done here.</summary>
    /// <param name="leader">Who leads; null when nobody is known to.</param>
    public static RaftException NotLeader(EndPoint? leader) => new(
        RaftError.NotLeader, leader is null ? "no leader of the metadata is known now; try again"
            : $"this node does not lead the metadata; {HostPort.Format(leader)} does")
    {
        Leader = leader,
    };

    /// <summary>It may have been done.</summary>
    /// <param name="inner">What ended the wait.</param>
    public static RaftException OutcomeUnknown(Exception? inner) => new(
        RaftError.OutcomeUnknown,
        "the leadership of the metadata was lost in the middle: whether this was done is not known; look " +
        "before it is tried again",
        inner);
}
