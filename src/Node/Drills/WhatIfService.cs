using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Drills;

/// <summary>Answers 'drill plan' on the metadata leader, which has the heartbeats. Changes nothing.</summary>
internal sealed class WhatIfService
{
    private readonly ClusterAccess _cluster;

    public WhatIfService(ClusterAccess cluster, RpcRoutes routes)
    {
        _cluster = cluster;
        routes.Map(DrillRpcs.WhatIf, AnswerAsync);
    }

    public async Task<WhatIfView> AskAsync(string? without, CancellationToken cancellationToken)
    {
        (ClusterState state, string? leader) = await _cluster.NewestAsync(cancellationToken);
        NodeRecord node = state.Nodes.LastOrDefault(one => one.Address == leader) ??
            throw new CommandException(ExitCode.TimedOut,
                "the metadata has no leader, so no volume could fail over now", "see 'qublk node list'");
        var request = new PeerWhatIfRequest(without is null ? null : ClusterAccess.NodeIn(state, without).Id);
        return await _cluster.Node.Rpcs.AskAsync(node, DrillRpcs.WhatIf, request, cancellationToken);
    }

    private async Task<WhatIfView> AnswerAsync(PeerWhatIfRequest request, CancellationToken cancellationToken)
    {
        ObservedCluster now = await _cluster.ReadAsync(cancellationToken);
        uint[] voters = [.. now.Nodes.Where(node => node.IsVoter).Select(node => node.Id)];
        return NodeLossForecast.Of(now, request.Without, lost => _cluster.Node.Control.Forecast(
            now.CurrentState, voters, lost, now.LeaderWithout(lost), node => now.ReportOf(node) is not null));
    }
}
