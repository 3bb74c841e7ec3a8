using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Cli.Drill;
using Ublk.Cli.Events;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Audit;
using Ublk.Node.Drills;
using Ublk.Node.Drills.Reports;

namespace Ublk.Cli.Support;

/// <summary>What an archive holds of the cluster: from the daemon, or else from this node's files.</summary>
/// <param name="daemon">This node's daemon, which need not run.</param>
/// <param name="data">The node's data directory, which is only read; null if it is not known.</param>
internal sealed class NodeFacts(SupportContents contents, AdminClient daemon, string? data, TimeProvider time)
{
    private const string Status = "status.json";
    private const string Findings = "findings.json";
    private const string Counters = "counters.json";
    private const string Events = "events.jsonl";
    private const string Drills = "drills.json";

    private const int MostEvents = 100_000;
    private const int MostDrills = 20;
    private const int ExplainedAtOnce = 8;

    private static readonly TimeSpan s_short = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan s_long = TimeSpan.FromMinutes(3);

    /// <summary>The members of the metadata that hold no secret, each chosen here.</summary>
    public static MetadataView Shown(MetadataView view) => new(
        new ClusterState
        {
            Cluster = view.State.Cluster, Revision = view.State.Revision, Level = view.State.Level,
            OvercommitSet = view.State.OvercommitSet,
            Volumes = [.. view.State.Volumes.Select(volume =>
                volume.Nvme is { Key: not null } nvme
                    ? volume with { Nvme = nvme with { Key = "" } } : volume)],
            Nodes = [.. view.State.Nodes.Select(node => node with { Keys = [] })],
            RecordedJobs = view.State.RecordedJobs,
        },
        view.Voters, view.Leader)
    {
        Level = view.Level,
    };

    public async Task AddAsync(DateTimeOffset since)
    {
        await contents.AddAsync("metadata.json", "this node's copy of the nodes, volumes and jobs", s_short,
            _ => Task.FromResult(ReadMetadata()));
        ClusterView? status =
            await contents.TryAsync(Status, s_short, ended => daemon.CallAsync(ClusterApi.Status, ended));
        if (status?.Node is null)
        {
            await AddStoredAsync(status, since);
            return;
        }

        await contents.AddAsync(Status, "nodes with their versions, volumes, replicas and jobs now", s_short,
            _ => Task.FromResult(Json(status, AdminJson.Default.ClusterView)));
        await contents.AddAsync(Findings, "what 'volume explain' says of each volume", s_long + s_short,
            token => ExplainAsync(status, token));
        await contents.AddAsync(Counters, "requests, bytes and latencies on each node", s_short, CountAsync);
        await contents.AddAsync(Events, $"events of all nodes since {since:u}", s_long,
            token => EventsAsync(status.Nodes.Select(node => node.Name), daemon.AuditAsync, since, token));
        await contents.AddAsync(Drills, "verdicts and reasons of the last drills", s_long, DrillsAsync);
    }

    private static string Json<T>(T value, JsonTypeInfo<T> type) =>
        JsonSerializer.Serialize(value, AdminJson.ToShow(type));

    private static string Json(List<DrillSummary> drills) =>
        JsonSerializer.Serialize(drills, SupportJson.Default.ListDrillSummary);

    private async Task AddStoredAsync(ClusterView? status, DateTimeOffset since)
    {
        string why = status is null ? contents.Missing[^1].Reason : "the daemon runs no node of a cluster";
        Array.ForEach([Status, Findings, Counters], name => contents.Miss(name, why));
        await contents.AddAsync(Events, $"events of this node only, since {since:u}", s_long, token =>
        {
            var log = new AuditSegments(Path.Combine(Data(), "audit"));
            AuditHead head = log.ReadHead();
            return EventsAsync([""], (_, next, _) => Task.FromResult(log.Read(next, head)), since, token);
        });
        await contents.AddAsync(Drills, "verdicts and reasons of this node's last drills", s_long, async _ =>
        {
            ReportStore reports = new DrillFiles(Data()).Reports;
            return Json(await SummarizeAsync(reports.Ids, (drill, token) =>
                File.ReadAllBytesAsync(Path.Combine(reports.PathOf(drill), ReportStore.Json), token)));
        });
    }

    // To the readers of its files, a directory that may not be read would look empty.
    private string Data()
    {
        try
        {
            return data is not null && Directory.GetFiles(data, "node.json").Length > 0 ? data
                : throw new DirectoryNotFoundException();
        }
        catch (DirectoryNotFoundException)
        {
            throw new CommandException(ExitCode.NotFound,
                $"no node is in {data ?? "a known directory"}",
                "name its directory with --data");
        }
    }

    private string ReadMetadata() => JsonSerializer.Serialize(
        Shown(new MetadataFiles(Path.Combine(Data(), "metadata")).ReadView() ??
            throw new CommandException(ExitCode.NotFound, "this node has no copy of the metadata")),
        new MetadataJson(new JsonSerializerOptions(MetadataJson.Default.Options) { WriteIndented = true })
            .MetadataView);

    private async Task<string> ExplainAsync(ClusterView status, CancellationToken ended)
    {
        var findings = new SortedDictionary<string, IReadOnlyList<Finding>>(StringComparer.Ordinal);
        long start = time.GetTimestamp();

        // If time runs out, the healthy ones are left out.
        await Parallel.ForEachAsync(
            status.Volumes.OrderBy(volume => volume.Health is VolumeHealth.Healthy or VolumeHealth.Detached)
                .TakeWhile(_ => time.GetElapsedTime(start) < s_long),
            new ParallelOptions { MaxDegreeOfParallelism = ExplainedAtOnce, CancellationToken = ended },
            async (volume, _) =>
            {
                Explanation? explanation = await contents.TryAsync(
                    Findings, s_short, token =>
                        daemon.CallAsync(VolumeApi.ExplainVolume.For(volume.Name), token));
                if (explanation is not null)
                {
                    lock (findings)
                    {
                        findings[volume.Name] = explanation.Findings;
                    }
                }
            });
        if (findings.Count < status.Volumes.Count)
        {
            contents.Miss(
                Findings, $"only {findings.Count} of {status.Volumes.Count} volumes were explained");
        }

        return JsonSerializer.Serialize(findings, SupportJson.Default.Findings);
    }

    private async Task<string> CountAsync(CancellationToken ended)
    {
        LoadView load = await daemon.CallAsync(ClusterApi.Load, ended);
        MissNodes(Counters, load.Missing);
        return Json(load, AdminJson.Default.LoadView);
    }

    private async Task<string> EventsAsync(
        IEnumerable<string> nodes, Func<string, AuditRequest, CancellationToken, Task<AuditPage>> read,
        DateTimeOffset since, CancellationToken ended)
    {
        var logs = new AuditMerge(_ => Task.FromResult(nodes), read, why => contents.Miss(Events, why), time);
        Queue<string> lines = [];
        int dropped = 0;
        await foreach (AuditRecord record in logs.ReadAsync(since, ended))
        {
            lines.Enqueue(EventLines.Json(record with { Text = Secrets.Hide(record.Text) }));
            dropped += lines.Count > MostEvents && lines.TryDequeue(out _) ? 1 : 0;
        }

        if (dropped > 0)
        {
            contents.Miss(Events, $"the oldest {dropped} events are left out");
        }

        return string.Join('\n', lines);
    }

    private async Task<string> DrillsAsync(CancellationToken ended)
    {
        DrillsView all = await daemon.CallAsync(DrillApi.Drills, ended);
        MissNodes(Drills, all.Unreached);
        return Json(await SummarizeAsync(
            all.Drills.Where(drill => drill.Stage == DrillStage.Done).Select(drill => drill.Id),
            (drill, token) => daemon.ReportFileAsync(drill, ReportStore.Json, token)));
    }

    private async Task<List<DrillSummary>> SummarizeAsync(
        IEnumerable<string> drills, Func<string, CancellationToken, Task<byte[]>> read)
    {
        DrillSummary?[] summaries = await Task.WhenAll(drills.TakeLast(MostDrills).Select(drill =>
            contents.TryAsync(Drills, s_short, async token =>
                DrillSummary.Of(ReportStore.Parse(await read(drill, token))))));
        return [.. summaries.OfType<DrillSummary>()];
    }

    private void MissNodes(string file, IReadOnlyList<string> nodes)
    {
        if (nodes.Count > 0)
        {
            contents.Miss(file, $"no answer from node {string.Join(", ", nodes)}");
        }
    }
}
