using System.Globalization;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Replication.Runtime;
using static Ublk.Node.Daemon.ClusterAccess;

namespace Ublk.Node.Daemon;

/// <summary>
/// Removes orphans: replica files that the metadata no longer lists. An orphan may be the last copy of its
/// data, so it goes only while its volume is whole without it, unless the operator insists.
/// </summary>
/// <param name="cluster">The cluster.</param>
/// <param name="events">Receives an event for each removal.</param>
/// <param name="time">Clock.</param>
internal sealed class OrphanKeeper(ClusterAccess cluster, RecentEvents events, TimeProvider time)
{
    // An empty file beside an image. Its date says since when the image is an orphan.
    private const string Mark = ".orphan";

    private static readonly TimeSpan s_period = TimeSpan.FromMinutes(10);

    /// <summary>Removes a node's orphans now.</summary>
    /// <exception cref="CommandException">The node does not answer, or an orphan has to stay.</exception>
    public async Task CleanAsync(string node, bool isForced, CancellationToken cancellationToken)
    {
        ClusterSnapshot snapshot = await cluster.ReadAsync(cancellationToken).ConfigureAwait(false);
        NodeRecord record = NodeIn(snapshot.State, node);
        NodeReport report = snapshot.ReportOf(record.Id) ??
            throw new CommandException(
                ExitCode.TimedOut, $"node {node} does not answer; nothing was changed");
        var kept = new List<string>();
        foreach (string image in report.Orphans)
        {
            if (ReasonToKeep(snapshot, image, isForced) is { } reason)
            {
                kept.Add($"{image} stays, because {reason}");
            }
            else
            {
                await RemoveAsync(record, image, cancellationToken).ConfigureAwait(false);
            }
        }

        if (kept.Count > 0)
        {
            throw new CommandException(ExitCode.Busy, string.Join("; ", kept) +
                (isForced ? "" : $"; if nobody needs that data: qublk node clean {node} --force"));
        }
    }

    /// <summary>Removes this node's orphans when they are old enough, until it is cancelled.</summary>
    public async Task RunAsync(TimeSpan life, CancellationToken ending)
    {
        using var timer = new PeriodicTimer(life < s_period ? life : s_period, time);
        while (await timer.WaitForNextTickAsync(ending).ConfigureAwait(false))
        {
            try
            {
                await SweepAsync(life, ending).ConfigureAwait(false);
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                // The orphans stay visible in the status, and the next sweep tries again.
            }
        }
    }

    private static ReplicaName? NameOf(string image) =>
        Path.GetFileNameWithoutExtension(image).Split('-') is [var volume, var number] &&
        ClusterRules.IsId(volume) &&
        uint.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out uint replica)
            ? new ReplicaName(volume, replica) : null;

    private static string? ReasonToKeep(ClusterSnapshot snapshot, string image, bool isForced)
    {
        if (NameOf(image) is not { } name)
        {
            return "its name is not a replica's";
        }

        VolumeRecord? volume = snapshot.State.Volumes.FirstOrDefault(one => one.Id == name.Volume);
        return volume?.Replicas.Any(replica => replica.Id == name.Replica) == true
            ? $"volume {volume.Name} lists that replica"
            : isForced ? null
            : volume is null || name.Replica > volume.LastReplica
            ? "its volume was deleted, or recovered metadata has forgotten it"
            : volume.GivenUp?.Contains(name.Replica) == true
            ? $"it may hold the writes whose loss was accepted for volume {volume.Name}"
            : !volume.IsChanging && snapshot.ViewOf(volume).Replicas.All(replica =>
                replica is { Stage: ReplicaStage.InSync or ReplicaStage.Open, MissingRegions: 0,
                    Damage: null })
            ? null : $"volume {volume.Name} is not healthy";
    }

    private async Task SweepAsync(TimeSpan life, CancellationToken ending)
    {
        IReadOnlyList<string> orphans =
            (await cluster.Node.Agent.ReportAsync(ending).ConfigureAwait(false)).Orphans;
        foreach (string stale in Directory.GetFiles(cluster.Node.Directory.ReplicasPath, $"*.img{Mark}")
            .Except(orphans.Select(image => image + Mark), StringComparer.Ordinal))
        {
            File.Delete(stale);
        }

        foreach (string image in orphans)
        {
            if (!File.Exists(image + Mark))
            {
                await File.WriteAllBytesAsync(image + Mark, [], ending).ConfigureAwait(false);
            }
            else if (time.GetUtcNow().UtcDateTime - File.GetLastWriteTimeUtc(image + Mark) >= life &&
                await cluster.ReadAsync(ending).ConfigureAwait(false) is var snapshot &&
                ReasonToKeep(snapshot, image, isForced: false) is null)
            {
                await RemoveAsync(NodeIn(snapshot.State, cluster.Node.Identity.Name), image, ending)
                    .ConfigureAwait(false);
            }
        }
    }

    // The node checks once more that the metadata does not list the replica.
    private async Task RemoveAsync(NodeRecord node, string image, CancellationToken cancellationToken)
    {
        await cluster.AgentOf(node.Id).RemoveReplicaAsync(NameOf(image)!.Value, cancellationToken)
            .ConfigureAwait(false);
        events.Add("orphan-removed", node.Name, $"{image} was removed from node {node.Name}");
    }
}
