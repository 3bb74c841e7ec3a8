using DotNext.Net.Cluster.Consensus.Raft;

namespace Ublk.ControlPlane.Raft;

internal static class ReplicationStatusExtensions
{
    extension(ReplicationStatus status)
    {
        /// <summary>Whether the follower has the message's entries, and all before them.</summary>
        public bool IsAccepted =>
            status.Result is HeartbeatResult.Replicated or HeartbeatResult.ReplicatedWithLeaderTerm;
    }
}
