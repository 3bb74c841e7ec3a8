using System.Net;
using DotNext.Net.Cluster.Consensus.Raft;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Sends heartbeats while the leader's round waits for a slow disk, its own or a follower's. The library
/// sends none then, so a follower that has answered would begin an election. A leader whose disk hangs stops
/// them after <see cref="RaftLogOptions.DiskLimit"/>.
/// </summary>
internal sealed class KeepAlive(RaftCluster raft, DurableWal wal, RaftTransport transport, TimeProvider time)
{
    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_followerPeriod = TimeSpan.FromMilliseconds(500);

    // A follower that has not replied for longer is gone.
    private static readonly TimeSpan s_silence = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_overdue = RaftLogOptions.HeartbeatPeriod * 1.2;

    private readonly Dictionary<EndPoint, Task> _sending = [];

    /// <param name="leadership">This voter's leadership; null while it does not lead.</param>
    public async Task RunAsync(Func<Leadership?> leadership, CancellationToken ending)
    {
        while (true)
        {
            Leadership? now = leadership();
            if (now is { } lead && wal.SinceSent < RaftLogOptions.DiskLimit)
            {
                foreach (RaftClusterMember follower in raft.Members.Where(IsDue))
                {
                    _sending[follower.EndPoint] = SendAsync(follower, lead);
                }
            }

            await Task.Delay(now is null ? s_followerPeriod : s_period, time, ending);
        }
    }

    // It follows entry 0, which every log has, and commits nothing. The rounds learn of any failure too.
    private static async Task SendAsync(IRaftClusterMember follower, Leadership lead)
    {
        Task sent = follower.AppendEntriesAsync<EmptyLogEntry, EmptyLogEntry[]>(
            lead.Term, [], prevLogIndex: 0, prevLogTerm: 0, commitIndex: 0, lead.Token);
        await sent.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private bool IsDue(RaftClusterMember member) =>
        transport.SinceReplyOf(member.EndPoint) is { } since && since > s_overdue && since < s_silence &&
        _sending.GetValueOrDefault(member.EndPoint) is not { IsCompleted: false };
}
