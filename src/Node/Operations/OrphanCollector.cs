using System.Globalization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>
/// Asks for the removal of orphans: replica files that the metadata no longer lists.
/// <see cref="RemovalRules"/> decides which stay.
/// </summary>
internal sealed class OrphanCollector(ClusterAccess cluster, RecentEvents events, TimeProvider time)
{
    // An empty file beside an image. Its date says since when the image is an orphan.
    private const string Mark = ".orphan";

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
    public Task RunAsync(TimeSpan life, CancellationToken ending) =>
        Rounds.RepeatAsync(ended => SweepAsync(life, ended), life < s_period ? life : s_period, time, ending);

    private static ReplicaName? NameOf(string image) =>
        Path.GetFileNameWithoutExtension(image).Split('-') is [var volume, var number] &&
        ClusterRules.IsId(volume) &&
        uint.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out uint replica)
            ? new ReplicaName(volume, replica) : null;

    private async Task SweepAsync(TimeSpan life, CancellationToken ending)
    {
        IReadOnlyList<string> orphans = (await cluster.Node.Agent.ReportAsync(ending)).Orphans;
        string[] folders = [.. cluster.Node.Services.Replicas.Disks.All
            .Where(disk => disk.Health.State is DiskState.Ok or DiskState.Full).Select(disk => disk.Folder)];
        foreach (string stale in folders.SelectMany(folder => Directory.GetFiles(folder, $"*.img{Mark}"))
            .Except(orphans.Select(image => image + Mark), StringComparer.Ordinal))
        {
            File.Delete(stale);
        }

        foreach (string image in orphans.Where(
            image => folders.Contains(Path.GetDirectoryName(image), StringComparer.Ordinal)))
        {
            if (!File.Exists(image + Mark))
            {
                await File.WriteAllBytesAsync(image + Mark, [], ending);
            }
            else if (time.GetUtcNow().UtcDateTime - File.GetLastWriteTimeUtc(image + Mark) >= life)
            {
                NodeRecord own = NodeIn(cluster.Metadata.State, cluster.Node.Identity.Name);
                _ = await RemoveAsync(own, image, RemovalCause.Leftover, ending);
            }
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
            events.Add("orphan-removed", node.Name, $"{image} was removed from node {node.Name}");
        }

        return reason;
    }
}
