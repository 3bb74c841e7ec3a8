using System.Collections.Concurrent;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>One value of a day.</summary>
/// <param name="Measure">What was measured, with its unit.</param>
/// <param name="Subject">The host or the load on which it was measured.</param>
internal sealed record Sample(int Day, string Measure, string Subject, double Value);

/// <summary>What the sites use, and how fast they answer, at the end of each day.</summary>
internal sealed class Measurements
{
    public const string Memory = "Private memory (MiB)", Descriptors = "Open descriptors";
    public const string Metadata = "Metadata with its log (KiB)", State = "State of the cluster (KiB)";

    private readonly ConcurrentQueue<(string Subject, TimeSpan Time)> _times = new();
    private readonly List<Sample> _samples = [];

    public IReadOnlyList<Sample> Samples => _samples;

    /// <summary>Returns what takes the durations of a load's requests, on any thread.</summary>
    public Action<TimeSpan> TimerOf(string subject) => time => _times.Enqueue((subject, time));

    public void Add(int day, string measure, string subject, double value) =>
        _samples.Add(new Sample(day, measure, subject, value));

    public void Take(AgingCluster sites)
    {
        const double KiB = 1 << 10, MiB = 1 << 20;
        int day = sites.Clock.Day;
        foreach (Supervisor host in sites.Hosts.Where(one => one.Node.IsRunning))
        {
            TestNode node = host.Node;
            var footprint = Footprint.Of(node.ProcessId);
            var disk = new DriveInfo(node.Data);
            Add(day, Memory, host.Title, footprint.MemoryKiB / KiB);
            Add(day, Descriptors, host.Title, footprint.Descriptors);
            Add(day, Metadata, host.Title, BytesIn(node.Data, "metadata") / KiB);
            Add(day, State, host.Title, BytesIn(node.Data, "metadata", "cluster.json") / KiB);
            Add(day, "Audit log (MiB)", host.Title, BytesIn(node.Data, "audit") / MiB);
            Add(day, "Daemon's log (KiB)", host.Title, new FileInfo(node.Log).Length / KiB);
            Add(day, "First disk, used (MiB)", host.Title, (disk.TotalSize - disk.TotalFreeSpace) / MiB);
        }

        Add(day, "Backups (MiB)", "repository", BytesIn(sites.First.Repository, "") / MiB);
        List<(string Subject, TimeSpan Time)> times = [];
        while (_times.TryDequeue(out (string, TimeSpan) one))
        {
            times.Add(one);
        }

        foreach (IGrouping<string, double> load in
            times.GroupBy(one => one.Subject, one => one.Time.TotalMilliseconds, StringComparer.Ordinal))
        {
            Add(day, "Median latency (ms)", load.Key, load.Order().ElementAt(load.Count() / 2));
            Add(day, "Longest latency (ms)", load.Key, load.Max());
        }
    }

    // Unlike a FileInfo of the list, this does not mind a file that a compaction has just deleted.
    private static long BytesIn(string root, string folder, string pattern = "*") =>
        Directory.EnumerateFiles(Path.Combine(root, folder), pattern, SearchOption.AllDirectories)
            .Select(path => new FileInfo(path)).Sum(file => file.Exists ? file.Length : 0);
}
