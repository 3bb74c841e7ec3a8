using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Wire;

namespace Ublk.Csi;

/// <summary>Waits for the daemon beside this process to be a member of its cluster.</summary>
internal static class OwnNode
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(500);

    // Each status asks every node, and a cluster may be without a leader for long.
    private static readonly Backoff s_leaderless = new(TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(10));

    /// <param name="needsLeader">Without a leader, the daemon shows what it knew before its restart.</param>
    public static async Task<NodeView> WaitAsync(
        AdminClient daemon, bool needsLeader, FailureLog failures, TimeProvider time,
        CancellationToken ending)
    {
        var retry = new Retry(s_pause, time) { OnFailure = failures.Tell };
        for (int round = 1; ; round++)
        {
            ClusterView cluster = await retry.CallAsync(
                () => daemon.CallAsync(ClusterApi.Status, ending),
                failure => ExitCodes.Of(failure) is not null, ending);
            if (cluster.OwnNode() is { } node && (cluster.Leader is not null || !needsLeader))
            {
                return node;
            }

            if (!needsLeader)
            {
                failures.Tell("the daemon belongs to no cluster yet");
            }

            await Task.Delay(needsLeader ? s_leaderless.After(round) : s_pause, time, ending);
        }
    }
}
