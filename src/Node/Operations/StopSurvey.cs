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

    /// <summary>Tries the disks, and waits for the voters.</summary>
    public async Task<ObservedCluster> TakeAsync(ClusterState state, string? leader, CancellationToken ended)
    {
        // A node of release 0.5 does not know the request. The next report tells what each has found.
        _ = await Task.WhenAll(
            from node in (await ObserveAsync(state, leader, ended)).Nodes
            where node is { IsReachable: true, Replicas: > 0, Level: > ClusterRules.PreviousLevel }
            select ExitCodes.ProblemOfAsync(
                cluster.AskAsync(node.Id, NodeRpcs.TryDisks, Nothing.Value, ended)));
        return await OfVotersAsync(state, leader, ended);
    }

    /// <summary>Only waits for the voters that are catching up.</summary>
    public async Task<ObservedCluster> OfVotersAsync(
        ClusterState state, string? leader, CancellationToken ended)
    {
        ObservedCluster now = await ObserveAsync(state, leader, ended);
        for (int attempt = 1; attempt < Attempts && now.Nodes.Any(one => one.IsCatchingUp == true); attempt++)
        {
            await Task.Delay(s_pause, time, ended);
            now = await ObserveAsync(state, leader, ended);
        }

        return now;
    }

    private Task<ObservedCluster> ObserveAsync(ClusterState state, string? leader, CancellationToken ended) =>
        cluster.ObserveAsync(state, leader, _ => true, QueryTimeout.Long, ended);
}
