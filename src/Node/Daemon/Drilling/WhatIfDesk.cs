using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Control;
using Ublk.Node.Drills;
using Ublk.Node.Drills.Planning;
using Ublk.Node.Explain;
using Ublk.Node.Metadata;

namespace Ublk.Node.Daemon.Drilling;

/// <summary>Answers 'drill plan' on the metadata leader, which has the heartbeats. Changes nothing.</summary>
internal sealed class WhatIfDesk
{
    private readonly ClusterAccess _cluster;

    public WhatIfDesk(ClusterAccess cluster, QuestionRoutes routes)
    {
        _cluster = cluster;
        routes.Map(DrillQuestions.WhatIf, AnswerAsync);
    }

    public async Task<WhatIfView> AskAsync(string? without, CancellationToken cancellationToken)
    {
        (ClusterState state, string? leader) = await _cluster.NewestAsync(cancellationToken)
            .ConfigureAwait(false);
        NodeRecord node = state.Nodes.LastOrDefault(one => one.Address == leader) ??
            throw new CommandException(ExitCode.TimedOut,
                "the metadata has no leader, so no volume could fail over now; see 'qublk node list'");
        var order = new WhatIfOrder(without is null ? null : ClusterAccess.NodeIn(state, without).Id);
        return await _cluster.Node.Questions.AskAsync(node, DrillQuestions.WhatIf, order, cancellationToken)
            .ConfigureAwait(false);
    }

    private async Task<WhatIfView> AnswerAsync(WhatIfOrder order, CancellationToken cancellationToken)
    {
        ClusterSnapshot now = await _cluster.ReadAsync(cancellationToken).ConfigureAwait(false);
        uint[] voters = [.. now.Nodes.Where(node => node.IsVoter).Select(node => node.Id)];
        VolumeFacts[] volumes =
        [
            .. now.State.Volumes.Where(volume => !DrillVolume.Is(volume)).Select(now.FactsOf),
        ];
        NodeLossView[] losses =
        [
            .. now.Nodes.Where(node => order.Without is null || node.Id == order.Without).Select(node =>
            {
                FailoverForecast forecast = _cluster.Node.Control.Forecast(now.State, voters, node.Id);
                ClusterSnapshot then = now.Without(node.Id, forecast.Leader);
                return new NodeLossView(node.Name, forecast.Leader is not null,
                [
                    .. volumes.Select(
                        facts => VolumeFate.Of(facts, then.FactsOf(facts.Record), node.Id, forecast))
                        .OfType<VolumeFateView>(),
                ]);
            }),
        ];
        return new WhatIfView(
            losses.SelectMany(loss => loss.Volumes).All(fate => fate.Outcome != WhatIfOutcome.Stops), losses);
    }
}
