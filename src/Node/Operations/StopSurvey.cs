using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>
/// Observes the cluster before a node is told that it may stop. The absence of a complaint is not enough for
/// that: an idle disk may hang unnoticed, and a voter that has just started is not judged yet.
/// </summary>
internal sealed class StopSurvey(ClusterAccess cluster, TimeProvider time)
{
    // A sound voter hears the leader well within these 3 s.
    private const int Attempts = 7;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(500);

    public async Task<ObservedCluster> TakeAsync(ClusterState state, string? leader, CancellationToken ended)
    {
        Task<ObservedCluster> ObserveAsync() =>
            cluster.ObserveAsync(state, leader, _ => true, QueryTimeout.Long, ended);

        // A node of release 0.5 does not know the request. The next report tells what each has found.
        ObservedCluster now = await ObserveAsync();
        _ = await Task.WhenAll(
            from node in now.Nodes
            where node is { IsReachable: true, Replicas: > 0, Level: >= ClusterRules.Level }
            select ExitCodes.ProblemOfAsync(
                cluster.AskAsync(node.Id, NodeRpcs.TryDisks, Nothing.Value, ended)));

        now = await ObserveAsync();
        for (int attempt = 1; attempt < Attempts && now.Nodes.Any(one => one.IsCatchingUp == true); attempt++)
        {
            await Task.Delay(s_pause, time, ended);
            now = await ObserveAsync();
        }

        return now;
    }
}
