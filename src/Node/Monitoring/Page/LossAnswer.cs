using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Monitoring.Page;

/// <summary>The page's forecast: whether any one node may be lost. It sums up 'qublk drill plan'.</summary>
/// <param name="Word">yes, takeover (yes, but an operator must act), no or unknown.</param>
/// <param name="Because">The reason in a clause; null for yes.</param>
/// <param name="Remarks">What else an operator should know, in sentences.</param>
internal sealed record LossAnswer(string Word, string? Because, IReadOnlyList<string> Remarks)
{
    private const int ShownRisks = 5;
    private const int ShownNames = 3;

    /// <summary>How many volumes would stop, or have stopped.</summary>
    public int Stopping { get; init; }

    /// <summary>The first few of them.</summary>
    public IReadOnlyList<LossRisk> Risks { get; init; } = [];

    /// <summary>What the loss of each node would do.</summary>
    public IReadOnlyList<NodeLoss> Nodes { get; init; } = [];

    public static LossAnswer Of(WhatIfView plan)
    {
        (string Node, VolumeFateView Fate)[] fates =
            [.. plan.Losses.SelectMany(loss => loss.Volumes.Select(fate => (loss.Node, fate)))];
        NodeLoss[] nodes =
        [
            .. plan.Losses.Select(loss => new NodeLoss(
                loss.Node, loss.Volumes.Count(WouldStop),
                loss.Volumes.Count(fate => fate.NeedsTakeover == true),
                loss.Volumes.Count(fate => fate.Outcome == WhatIfOutcome.FailsOver), loss.KeepsMetadata)),
        ];
        if (plan.IsSafe)
        {
            return OfSafePlan(nodes, fates) with { Nodes = nodes };
        }

        // One risk for each volume, and first those that need no further loss.
        IGrouping<string, (string Node, VolumeFateView Fate)>[] stops =
        [
            .. fates.Where(one => one.Fate.IsUnsafe())
                .GroupBy(one => one.Fate.Volume, StringComparer.Ordinal)
                .OrderBy(volume => WouldStop(volume.First().Fate))
                .ThenBy(volume => volume.Key, StringComparer.Ordinal),
        ];
        string[] standing =
            [.. stops.Where(volume => !WouldStop(volume.First().Fate)).Select(volume => volume.Key)];
        string because = standing.Length > 0
            ? $"{Volumes(standing)} {(standing.Length == 1 ? "stands" : "stand")} still already"
            : $"{Volumes([.. stops.Select(volume => volume.Key)])} would stop without " +
                AnyOf(nodes.Where(node => node.Stops > 0).Select(node => node.Node));
        return new LossAnswer("no", because, [])
        {
            Stopping = stops.Length, Risks = [.. stops.Take(ShownRisks).Select(RiskOf)], Nodes = nodes,
        };
    }

    /// <summary>The answer if there is no plan.</summary>
    public static LossAnswer Without(ExitCode code, string problem, string? advice = null)
    {
        // Without a leader that answers, nothing fails over. Other errors say nothing about the cluster.
        return new LossAnswer(code == ExitCode.TimedOut ? "no" : "unknown", problem,
            advice is { Length: > 0 } ? [$"{char.ToUpperInvariant(advice[0])}{advice[1..]}"] : []);
    }

    private static LossAnswer OfSafePlan(NodeLoss[] nodes, (string Node, VolumeFateView Fate)[] fates)
    {
        string[] takeovers = VolumesWhere(fates, fate => fate.NeedsTakeover == true);
        string[] remarks = [Comfort(fates, takeovers.Length), .. Caveats(nodes, fates)];

        // Nothing would stop, but the lost node may hold the only copy of a volume that nobody uses now.
        if (VolumesWhere(fates, fate => fate.CanAttach == false) is [_, ..] stranded)
        {
            string needed = AnyOf(fates.Where(one => one.Fate.CanAttach == false).Select(one => one.Node));
            return new LossAnswer(
                "no", $"{Volumes(stranded, "detached ")} could not be attached without {needed}", remarks);
        }

        return takeovers.Length == 0 ? new LossAnswer("yes", null, remarks)
            : new LossAnswer("takeover", $"{Volumes(takeovers)} would need a takeover", remarks);
    }

    private static bool WouldStop(VolumeFateView fate) => fate.IsUnsafe() && fate.HasStopped != true;

    private static LossRisk RiskOf(IEnumerable<(string Node, VolumeFateView Fate)> losses)
    {
        VolumeFateView fate = losses.First().Fate;
        string[] others = [.. losses.Skip(1).Select(loss => loss.Node)];
        return new LossRisk(fate.Volume, fate.Command, !WouldStop(fate) ? $"Volume {fate.Volume} {fate.Text}"
            : $"Without node {losses.First().Node}, volume {fate.Volume} {fate.Text.TrimEnd('.')}." +
                (others.Length == 0 ? "" : $" It also stops without {AnyOf(others)}."));
    }

    private static string Comfort((string Node, VolumeFateView Fate)[] fates, int takeovers)
    {
        if (takeovers > 0)
        {
            return "If its host is lost, a volume with manual failover waits until an operator attaches it " +
                "to another node. It keeps every acknowledged write.";
        }

        return fates.Max(one => one.Fate.PauseSeconds) is { } seconds
            ? $"Every attached volume would stay writable, or fail over by itself in about {seconds} s."
            : "No volume is attached, so none would stop.";
    }

    private static IEnumerable<string> Caveats(NodeLoss[] nodes, (string Node, VolumeFateView Fate)[] fates)
    {
        string[] needed = [.. nodes.Where(node => !node.KeepsMetadata).Select(node => node.Node)];
        if (needed.Length > 0)
        {
            yield return $"Without {AnyOf(needed)} the metadata would have no majority: nothing could be " +
                "attached, moved or created.";
        }

        string[] alone = VolumesWhere(fates, fate => fate.IsAlone == true);
        if (alone.Length > 0)
        {
            yield return $"A loss could leave {Volumes(alone)} with one replica until the node is back.";
        }

        string[] slower = VolumesWhere(fates, fate => fate.IsSlower == true);
        if (slower.Length > 0)
        {
            yield return $"Until a resync ends, a loss could slow down the writes of {Volumes(slower)}.";
        }
    }

    private static string[] VolumesWhere(
        (string Node, VolumeFateView Fate)[] fates, Func<VolumeFateView, bool> isMeant) =>
    [
        .. fates.Select(one => one.Fate).Where(isMeant).Select(fate => fate.Volume)
            .Distinct(StringComparer.Ordinal),
    ];

    private static string Volumes(string[] names, string kind = "") =>
        names.Length == 1 ? $"{kind}volume {names[0]}" : $"{names.Length} {kind}volumes";

    private static string AnyOf(IEnumerable<string> nodes)
    {
        string[] names = [.. nodes.Distinct(StringComparer.Ordinal)];
        return names.Length <= ShownNames ? $"node {Phrase.Or(names)}" : $"one of {names.Length} nodes";
    }
}

/// <summary>Why a volume would stop, or has stopped.</summary>
/// <param name="Command">What prevents or ends that; null for no command.</param>
/// <param name="Text">The reason, in sentences.</param>
internal sealed record LossRisk(string Volume, string? Command, string Text);

/// <summary>What the loss of one node would do.</summary>
/// <param name="Stops">How many volumes that are served now would stop.</param>
/// <param name="NeedsTakeover">How many would wait until an operator takes them over.</param>
/// <param name="FailsOver">How many would move to another node by themselves.</param>
/// <param name="KeepsMetadata">Whether the metadata would keep its majority.</param>
internal sealed record NodeLoss(string Node, int Stops, int NeedsTakeover, int FailsOver, bool KeepsMetadata);
