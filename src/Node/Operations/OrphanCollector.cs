using System.Globalization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>
/// Asks for the removal of orphans: replica files that the metadata no longer lists.
/// Their node decides which stay.
/// </summary>
internal sealed class OrphanCollector(ClusterAccess cluster, RecentEvents events, TimeProvider time)
{
    private static readonly TimeSpan s_period = TimeSpan.FromMinutes(10);

    /// <summary>Removes a node's orphans now.</summary>
    /// <exception cref="CommandException">The node does not answer, or an orphan has to stay.</exception>
    public async Task CleanAsync(string node, bool isForced, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        NodeRecord record = NodeIn(observed.State, node);
        NodeReport report = observed.ReportOf(record.Id) ??
            throw new CommandException(
                ExitCode.TimedOut, $"node {node} does not answer; nothing was changed");

        RemovalCause cause = isForced ? RemovalCause.Forced : RemovalCause.Leftover;
        var kept = new List<string>();
        foreach (string image in report.Orphans)
        {
            if (await RemoveAsync(record, image, cause, cancellationToken) is { } why)
            {
                kept.Add($"{image} stays, because {why}");
            }
        }

        if (kept.Count > 0)
        {
            throw new CommandException(ExitCode.Busy, string.Join("; ", kept),
                isForced ? null : $"if nobody needs that data: qublk node clean {node} --force");
        }
    }

    /// <summary>Removes this node's orphans when they are old enough, until it is cancelled.</summary>
    /// <param name="orphanLife">Null for ever.</param>
    public async Task RunAsync(TimeSpan? orphanLife, CancellationToken ending)
    {
        if (orphanLife is { } life)
        {
            TimeSpan period = life < s_period ? life : s_period;
            await Rounds.RepeatAsync(ended => SweepAsync(life, ended), period, time, ending);
        }
    }

    private static ReplicaName? NameOf(string image) =>
        Path.GetFileNameWithoutExtension(image).Split('-') is [var volume, var number] &&
        ClusterRules.IsId(volume) &&
        uint.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out uint replica)
            ? new ReplicaName(volume, replica) : null;

    private async Task SweepAsync(TimeSpan life, CancellationToken ending)
    {
        NodeRecord own = NodeIn(cluster.Metadata.State, cluster.Node.Identity.Name);
        NodeReport report = await cluster.AskAsync(own.Id, NodeRpcs.Report, null, ending);
        foreach (string image in cluster.Node.Storage.OlderThan(life, report.Orphans))
        {
            _ = await RemoveAsync(own, image, RemovalCause.Leftover, ending);
        }
    }

    // Returns why the orphan stays; null if it is gone.
    private async Task<string?> RemoveAsync(
        NodeRecord node, string image, RemovalCause cause, CancellationToken cancellationToken)
    {
        string? reason = NameOf(image) is not { } name ? "its name is not a replica's"
            : await cluster.RemoveFilesAsync(
                node.Id, new PeerRemovalRequest(name.Volume, name.Replica, cause), cancellationToken);
        if (reason is null)
        {
            events.Add(EventKinds.OrphanRemoved, node.Name, $"{image} was removed from node {node.Name}");
        }

        return reason;
    }
}
