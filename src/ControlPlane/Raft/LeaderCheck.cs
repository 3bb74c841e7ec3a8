using System.Net;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Lets a follower find out whether it can call the leader. In Raft only the leader calls, so its closed port
/// would show only after the next election.
/// </summary>
internal sealed class LeaderCheck(RaftTransport transport, TimeProvider time)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(2);

    private volatile EndPoint? _unanswered;

    /// <summary>The leader, if it has not answered the last call; otherwise null.</summary>
    public EndPoint? Unanswered => _unanswered;

    /// <param name="followed">The leader; null if there is none, or this voter leads.</param>
    public async Task RunAsync(Func<EndPoint?> followed, CancellationToken ending)
    {
        while (true)
        {
            await Task.Delay(s_period, time, ending);
            if (followed() is not { } leader)
            {
                continue;
            }

            using var probe = new VoterProbe(transport, leader, time);
            while (leader.Equals(followed()))
            {
                _unanswered = await probe.AnswersAsync(ending) ? null : leader;
                await Task.Delay(s_period, time, ending);
            }

            _unanswered = null;
        }
    }
}
