using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Monitoring.Notify;

namespace Ublk.Node.Monitoring.Conditions;

/// <summary>Looks at this node now and then, and makes events of the troubles that are states.</summary>
internal sealed class ConditionMonitor(MonitoringContext services)
{
    // Two such looks outlast the restart of a daemon, a failover's wait for the lease, and an election.
    private static readonly TimeSpan s_volumePeriod = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_diskPeriod = TimeSpan.FromSeconds(10);

    private readonly ILogger _log = services.Context.Logs.CreateLogger("qublk");

    private RunningNode Node => services.Host.Required;

    public static IAsyncDisposable Start(MonitoringContext services) =>
        new BackgroundTask(
            "monitor of conditions", new ConditionMonitor(services).RunAsync, services.Context);

    private async Task RunAsync(CancellationToken ending)
    {
        await services.Host.Started.WaitAsync(ending);

        // Apart, because a disk that hangs stops the second.
        await Task.WhenAll(
            WatchAsync("volumes", s_volumePeriod, looks: 2, LookAtVolumesAsync, ending),
            WatchAsync("disk", s_diskPeriod, looks: 1, LookAtDiskAsync, ending));
    }

    private async Task WatchAsync(
        string name, TimeSpan period, int looks, Func<Condition[], Task<List<ConditionObservation>>> look,
        CancellationToken ending)
    {
        // In the run directory: it outlasts the daemon, and has room when the disk has none.
        string path = Path.Combine(services.Settings.Run, $"troubles-{name}.json");
        Condition[] open = Load(path);
        var book = new ConditionTracker(looks, open);
        using var timer = new PeriodicTimer(period, services.Context.Time);
        while (await timer.WaitForNextTickAsync(ending))
        {
            try
            {
                List<ConditionObservation> observations = await look(open).WaitAsync(ending);
                foreach (ControlNote note in book.See(observations))
                {
                    _log.Tell(services.Context.Events, note.Kind, note.Subject, note.Text);
                }

                (Condition[] before, open) = (open, book.Open);
                if (!before.SequenceEqual(open))
                {
                    WholeFile.Write(
                        path, JsonSerializer.Serialize(open, ConditionJson.Default.ConditionArray));
                }
            }
            catch (Exception failure) when (!ending.IsCancellationRequested)
            {
                // The next look may succeed.
                NotifyLog.Failed(_log, $"the check of the {name}", failure);
            }
        }
    }

    private static Condition[] Load(string path)
    {
        try
        {
            return [.. JsonSerializer.Deserialize(
                File.ReadAllBytes(path), ConditionJson.Default.ConditionArray)
                ?.Where(condition => condition is { Kind: not null, Subject: not null }) ?? []];
        }
        catch (Exception failure) when (failure is JsonException || ExitCodes.Of(failure) is not null)
        {
            // Conditions that last are told once more.
            return [];
        }
    }

    private async Task<List<ConditionObservation>> LookAtVolumesAsync(Condition[] open)
    {
        RunningNode node = Node;
        ClusterState state = node.Metadata.State;
        ILookup<string, AttachmentReport> writers = (await node.Volumes.ReportAsync())
            .ToLookup(report => report.Volume, StringComparer.Ordinal);
        string[] silent = [.. node.Control.Notes.Where(note => note.Kind == EventKinds.NodeSilent)
            .Select(note => note.Subject)];
        uint[] heard = [.. node.Control.Heard().Where(one => one.AgeMs < services.Settings.Control.SilenceMs)
            .Select(one => one.Node)];
        string? leader = node.Metadata.Leader is not { } address ? null
            : state.Nodes.FirstOrDefault(one => one.Address == address)?.Name ?? address;

        // The other nodes are asked only while it matters which of them tells.
        bool asks = leader is null && state.Node(node.Identity.Node) is not null &&
            !open.Any(condition => condition.Kind == EventKinds.MetadataNoLeader);
        IReadOnlyList<NodeView> nodes = !asks ? []
            : await services.Operations.Nodes.NodesAsync(CancellationToken.None);
        return
        [
            ClusterConditions.OfLeader(node.Identity.Name, leader, nodes),
            ClusterConditions.OfLog(
                node.Identity.Name, ((INodeMetadata)node.Metadata).LogProblem(node.Directory.Root)),
            ClusterConditions.OfSyncs(node.Identity.Name, node.Directory.Root, node.Metadata.SlowSync),
            .. !node.Metadata.IsLeader ? [] : ClusterConditions.OfAccesses(
                state, services.Context.Time.GetUtcNow()),
            .. silent.Length + open.Length == 0 ? [] : ClusterConditions.OfHosts(state, silent, heard),
            .. !node.Metadata.IsLeader ? [] : ClusterConditions.OfBackups(
                state, services.Context.Time.GetUtcNow().ToUnixTimeMilliseconds(), open),
            .. state.Volumes.Where(one => one.Attachment?.Node == node.Identity.Node && IsWatched(one))
                .SelectMany(one => VolumeConditions.Of(state, one, writers[one.Name].FirstOrDefault())),
            .. VolumeConditions.OfReplaced(state, open),
        ];
    }

    private async Task<List<ConditionObservation>> LookAtDiskAsync(Condition[] open)
    {
        RunningNode node = Node;
        ClusterState state = node.Metadata.State;
        (IReadOnlyList<DiskView> disks, IReadOnlyList<ReplicaStatus> replicas, _) =
            await node.Services.Replicas.ReportAsync(state);
        ILookup<string, ReplicaStatus> byVolume =
            replicas.ToLookup(replica => replica.Name.Volume, StringComparer.Ordinal);

        // The metadata needs room too, also if the replicas have another filesystem, or the node has no disk.
        var root = new DriveInfo(node.Directory.Root);
        string name = node.Identity.Name;
        DiskView first = disks.FirstOrDefault(disk => disk.Name == DiskRecord.FirstName) ??
            new() { Node = name, Name = DiskRecord.FirstName };
        first = (double)first.FreeBytes / first.TotalBytes <= (double)root.AvailableFreeSpace / root.TotalSize
            ? first : first with { FreeBytes = root.AvailableFreeSpace, TotalBytes = root.TotalSize };
        return
        [
            .. disks.Where(disk => disk.Name != first.Name).Prepend(first).SelectMany(disk => DiskConditions
                .OfSpace(disk, replicas.Where(
                    one => one.Image.StartsWith($"{disk.Path}/", StringComparison.Ordinal)))
                .Append(DiskConditions.OfNewFiles(disk))),
            .. from volume in state.Volumes.Where(IsWatched)
               from replica in byVolume[volume.Id]
               where VolumeConditions.IsNeeded(volume, replica.Name.Replica)
               from observation in DiskConditions.OfReplica(name, volume, replica)
               select observation,
            .. VolumeConditions.OfReplaced(state, open),
        ];
    }

    // A drill harms its own volume on purpose.
    private static bool IsWatched(VolumeRecord volume) =>
        volume.Standing == VolumeStanding.Ready && !DrillVolume.Is(volume);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(Condition[]))]
internal sealed partial class ConditionJson : JsonSerializerContext;
