using System.Net;
using System.Runtime.CompilerServices;
using DotNext.IO;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Membership;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;

namespace Ublk.ControlPlane.Raft;

/// <summary>A leader's term, and a token that is cancelled at the latest when it stops leading.</summary>
internal readonly record struct Leadership(long Term, CancellationToken Token);

/// <summary>The leader's messages outside the library's rounds. None of them counts for a majority.</summary>
internal sealed class FollowerCalls(
    RaftCluster raft, DurableWal wal, IClusterConfigurationStorage voters, TimeProvider time)
{
    // Attempts to notify a voter of a change; after that it learns from a later heartbeat.
    private const int TellAttempts = 10;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(200);

    /// <summary>
    /// Whether a voter has the last committed entry, which is of this leader's term, and now knows that it is
    /// committed. The library's rounds do not tell, because they end once a majority replies.
    /// </summary>
    public async Task<bool> TellAsync(IRaftClusterMember voter, Leadership lead)
    {
        long committed = wal.LastCommittedEntryIndex, began = time.GetTimestamp();
        for (int attempt = 0; attempt < TellAttempts && !IsLate(began); attempt++)
        {
            await raft.ForceReplicationAsync(lead.Token);
            try
            {
                Result<ReplicationStatus> reply = await voter
                    .AppendEntriesAsync<EmptyLogEntry, EmptyLogEntry[]>(
                        lead.Term, [], committed, lead.Term, committed, lead.Token);
                if (reply.Value.IsAccepted)
                {
                    return true;
                }
            }
            catch (MemberUnavailableException)
            {
                await Task.Delay(s_pause, time, lead.Token);
            }
        }

        return false;
    }

    /// <summary>Sends the log to a node that is no voter yet, for as long as that makes progress.</summary>
    /// <returns>Whether it lacks only the entries that were added during the last message.</returns>
    public async Task<bool> CatchUpAsync(EndPoint node, Leadership lead)
    {
        using RaftClusterMember member = CreateMember(raft, node);
        long next = wal.LastEntryIndex + 1, progressAt = time.GetTimestamp();
        while (!IsLate(progressAt))
        {
            long last = wal.LastEntryIndex;
            try
            {
                (next, bool isAccepted) = await SendAsync(member, next, last, lead);
                if (isAccepted && next > last)
                {
                    return true;
                }

                progressAt = isAccepted ? time.GetTimestamp() : progressAt;
            }
            catch (MemberUnavailableException)
            {
                await Task.Delay(s_pause, time, lead.Token);
            }
        }

        return false;
    }

    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    private static extern RaftClusterMember CreateMember(RaftCluster raft, EndPoint address);

    private bool IsLate(long since) => time.GetElapsedTime(since) > RaftLogOptions.DiskLimit;

    // Returns the entry to send next.
    private async Task<(long Next, bool IsAccepted)> SendAsync(
        IRaftClusterMember node, long first, long last, Leadership lead)
    {
        long termBefore = await wal.TermAtAsync(first - 1, lead.Token);
        (ISnapshot? snapshot, List<ReceivedEntry> entries) =
            await wal.ReadMessageAsync(first, last, lead.Token);

        // Otherwise they may be the next leader's entries.
        lead.Token.ThrowIfCancellationRequested();
        if (snapshot is not null)
        {
            (IDataTransferObject configuration, long version) =
                await voters.LoadConfigurationAsync(lead.Token);
            Result<HeartbeatResult> installed = await node.InstallSnapshotAsync(
                lead.Term, snapshot, snapshot.Index, configuration, version, lead.Token);
            return (snapshot.Index + 1, installed.Value is
                HeartbeatResult.Replicated or HeartbeatResult.ReplicatedWithLeaderTerm);
        }

        // No commit is told yet: half a log may name the node as a voter, even as the only one.
        Result<ReplicationStatus> reply = await node.AppendEntriesAsync<ReceivedEntry, List<ReceivedEntry>>(
            lead.Term, entries, first - 1, termBefore, commitIndex: 0, lead.Token);
        if (reply.Value.IsAccepted)
        {
            return (first + entries.Count, true);
        }

        if (reply.Term > lead.Term || first == 1)
        {
            throw new MemberUnavailableException(node);
        }

        return (Math.Min(first - 1, reply.Value.LastIndex + 1), false);
    }
}
