using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Operations;

namespace Ublk.Node.Drills;

/// <summary>The prechecks of a drill, with the nodes' answers that they rest on.</summary>
internal sealed record DrillSurvey(
    IReadOnlyList<Precheck> Checks, IReadOnlyList<AffectedVolume> Affected, IReadOnlyList<DrillNode> Nodes)
{
    /// <summary>What forbids the drill; null if nothing does.</summary>
    public string? Refusal => Checks.All(check => check.Holds) ? null
        : string.Join("; ", Checks.Where(check => !check.Holds).Select(check => check.Text));

    /// <summary>Asks all nodes. Changes nothing.</summary>
    public static async Task<DrillSurvey> TakeAsync(DrillContext services, PeerDrillRequest request)
    {
        ObservedCluster observed = await services.Cluster.ReadAsync(CancellationToken.None);
        ClusterView view = services.Operations.Status.ViewOf(observed);
        var answers = await Task.WhenAll(view.Nodes
            .Where(node => request.Scenario.IsRehearsal ? node.Id == services.Self : node.IsReachable)
            .Select(async node => (Node: node, Ready: await ReadyAsync(services, request, node),
                Clock: await services.ClockOfAsync(node.Id))));
        var checks = new Prechecks(request, new PrecheckFacts(
            observed.State, view,
            [
                .. answers.Where(one => one.Ready.Problem is not null)
                    .GroupBy(one => one.Ready.Problem, one => one.Node.Name, StringComparer.Ordinal)
                    .Select(same => $"node {string.Join(", node ", same)}: {same.Key}"),
            ],
            answers.ToDictionary(one => one.Node.Name, one => one.Clock, StringComparer.Ordinal),
            services.Time.GetUtcNow()));
        return new DrillSurvey(checks.All, checks.Affected,
        [
            .. answers.Select(
                one => new DrillNode(one.Node.Id, one.Node.Name, one.Node.Version ?? "", one.Ready.AuditSeq)),
        ]);
    }

    private static async Task<Readiness> ReadyAsync(
        DrillContext services, PeerDrillRequest request, NodeView node)
    {
        Task<Readiness> answer = services.AskAsync(node.Id, DrillRpcs.Ready, request);
        return await ExitCodes.ProblemOfAsync(answer) is { } problem
            ? new Readiness(problem) : await answer;
    }
}
