using Ublk.ControlPlane.Metadata;
using Ublk.Wire;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// Decides when the metadata leader resigns. It asks the nodes directly for failovers and jobs, so a node
/// behind a broken link is neither lost nor of any use to it. Has no clock.
/// </summary>
internal sealed class LeadHandover(uint self, NodeWatch nodes, LinkWatch links, ControlOptions options)
{
    // After an hour without a resignation, the pause is the shortest again.
    private const long QuietMs = 3_600_000;

    // An election may choose a voter that is no better.
    private static readonly Backoff s_backoff = new(TimeSpan.FromSeconds(10), TimeSpan.FromSeconds(1280));

    private (int Count, long AtMs) _last;
    private long? _deafSinceMs;

    /// <summary>Why this node resigns now; null if it does not, or does not lead.</summary>
    public string? Decide(ControlMoment moment)
    {
        long nowMs = moment.NowMs;
        bool isDeaf = moment.Leads && !nodes.IsSteady;
        _deafSinceMs = isDeaf ? _deafSinceMs ?? nowMs : null;
        int count = nowMs - _last.AtMs < QuietMs ? _last.Count : 0;
        if (!moment.Leads || (count > 0 && nowMs - _last.AtMs < s_backoff.After(count).TotalMilliseconds) ||
            (nodes.IsSteady ? BrokenLinkOf(moment) : DeafnessOf(moment)) is not { } cause)
        {
            return null;
        }

        _last = (count + 1, nowMs);
        return $"node {moment.State.Node(self)?.Name} gives up the lead of the metadata, because {cause}";
    }

    // A daemon starts its log long before its heartbeats if it has many replicas to open.
    private int StartOfOthersMs(ControlMoment moment)
    {
        uint[] others = [.. moment.Voters.Where(voter => voter != self && nodes.BeatOf(voter) is not null)];
        return others is [_, ..] && Array.TrueForAll(others, voter => nodes.BeatOf(voter)!.IsPausing)
            ? others.Min(nodes.SilenceLimitMs) : 0;
    }

    // Its log goes on, so nobody else would be elected. A deaf node never learns that a start is over.
    private string? DeafnessOf(ControlMoment moment) =>
        moment.NowMs - _deafSinceMs >= options.BrokenLinkMs + StartOfOthersMs(moment)
            ? "it gets no heartbeats from the other voters; check that all three of its ports are open"
            : null;

    private string? BrokenLinkOf(ControlMoment moment)
    {
        if (links.LastingOf(self).ToArray() is not [var first, ..] broken)
        {
            return null;
        }

        bool IsBetter(NodeRecord node) => node.Id != self && moment.Voters.Contains(node.Id) &&
            nodes.BeatOf(node.Id) is { LogFault: null } && moment.LagOf(node.Id) is null &&
            links.MissedBy(node.Id, moment.NowMs) < broken.Length;
        return moment.State.Nodes.FirstOrDefault(IsBetter) is { } better
            ? $"{first.TitleIn(moment.State)} is broken, and node {better.Name} reaches more nodes" : null;
    }
}
