using System.Diagnostics;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Standbys;

/// <summary>The figures of 'eng/bench site'.</summary>
public sealed class SiteMeasurement(ITestOutputHelper output)
{
    private const int DataMebibytes = 512, LimitMebibytes = 10, EverySeconds = 10, Rounds = 3;

    private readonly List<string> _missed = [];

    [Fact(Explicit = true)]
    [Trait("Kind", "Measurement")]
    public Task MeasuresASecondSite() => TwoSites.RunAsync("xfs", diskMebibytes: 6000, test: async sites =>
    {
        (TestNode a, TestNode b) = (sites.A.Alpha, sites.B.Alpha);
        foreach (TestCluster cluster in (TestCluster[])[sites.A, sites.B])
        {
            await cluster.Alpha.DoAsync("cluster", "set", "--overcommit", "40");
        }

        // A real second site takes no processor from the first.
        foreach (TestNode node in sites.B.Nodes)
        {
            _ = (await Qublk.ProgramAsync(
                new Dictionary<string, string>(StringComparer.Ordinal),
                ["chrt", "--all-tasks", "--idle", "--pid", "0", $"{node.ProcessId}"])).Done();
        }

        await a.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 100L << 30 });
        await WriteLatency.FillAsync(a, "db", $"--size={DataMebibytes}M");
        string file = await TwoSites.AccessAsync(a, "site-b", "db");
        string[] follow = ["standby", "create", "db", "--from", file, "--every", "1d", "--wait"];
        output.WriteLine($"first copy: {DataMebibytes / await SecondsAsync(b, follow):F0} MiB/s");
        await RestAsync(b);

        await WriteLatency.FillAsync(
            a, "db", "--rw=randwrite", "--bs=4k", $"--size={DataMebibytes}M", "--io_size=100M");
        (double mebibytes, double seconds, _) = await RoundAsync(sites, "none");
        Report($"MiB on the link for 100 MiB of 4K writes, in {seconds:F0} s", mebibytes, most: 150);
        await WriteLatency.FillAsync(a, "db", "--size=200M", "--randseed=7");
        (_, seconds, double rate) = await RoundAsync(sites, $"{LimitMebibytes}M");
        Report($"part of a limit of {LimitMebibytes} MiB/s, for 200 MiB in a round of {seconds:F0} s",
            rate / LimitMebibytes, most: 1.1, least: 0.8);

        await b.DoAsync("standby", "set", "db", "--limit-bandwidth", "none");
        await MeasureUnderLoadAsync(a, b);
        await TwoSites.CaughtUpAsync(b);
        await RestAsync(b);
        await a.DoAsync("volume", "detach", "db");
        Report("seconds of a planned promotion", await SecondsAsync(b, "standby", "promote", "db"), most: 5);

        await b.DoAsync(follow);
        await a.DoAsync("standby", "promote", "db", "--force", "--yes");
        await a.DoAsync("volume", "attach", "db", "--nbd");
        await WriteLatency.FillAsync(a, "db", "--size=400M", "--randseed=8");
        await b.DoAsync("standby", "set", "db", "--every", "1s");
        await TestCluster.UntilVolumeAsync(
            b, "db", one => one.Member("filledBytes")?.GetInt64() > 100 * Mebibyte, "has a part of a round");
        sites.Cut();
        Report("seconds of a forced promotion, after 100 MiB of a round",
            await SecondsAsync(b, "standby", "promote", "db", "--force", "--yes"), most: 5);
        Assert.Empty(_missed);
    });

    private static async Task<double> SecondsAsync(TestNode node, params string[] command)
    {
        long start = Stopwatch.GetTimestamp();
        await node.DoAsync(command);
        return Stopwatch.GetElapsedTime(start).TotalSeconds;
    }

    // Ends the rounds, and waits until the last one has kept its point.
    private static async Task RestAsync(TestNode b)
    {
        await b.DoAsync("standby", "set", "db", "--every", "1d");
        await TestCluster.UntilVolumeAsync(
            b, "db", one => !one.GetProperty("standby").GetProperty("isReceiving").GetBoolean(), "rests");
        string point = (await TwoSites.StandbyAsync(b)).GetProperty("point").GetString()!;
        await Wait.UntilAsync(
            async () => (await b.NamesAsync()).Contains($"db@{point}"), () => $"{point} is not kept");
    }

    // The rate, in MiB/s, is that of the link between a tenth and nine tenths of the round's bytes.
    private static async Task<(double Mebibytes, double Seconds, double Rate)> RoundAsync(
        TwoSites sites, string limit)
    {
        TestNode b = sites.B.Alpha;
        (long start, long before) = (Stopwatch.GetTimestamp(), sites.Line!.CarriedBytes);
        List<(double Mebibytes, double Seconds)> seen = [];
        Task caughtUp = TwoSites.CaughtUpAsync(b);
        await b.DoAsync("standby", "set", "db", "--every", "1s", "--limit-bandwidth", limit);
        for (; !caughtUp.IsCompleted; await Task.Delay(100))
        {
            seen.Add((
                (double)(sites.Line.CarriedBytes - before) / Mebibyte,
                Stopwatch.GetElapsedTime(start).TotalSeconds));
        }

        await caughtUp;
        await RestAsync(b);
        (double all, double seconds) = seen[^1];
        (double Mebibytes, double Seconds) first = seen.Find(one => one.Mebibytes >= 0.1 * all);
        (double Mebibytes, double Seconds) last = seen.Find(one => one.Mebibytes >= 0.9 * all);
        return (all, seconds, (last.Mebibytes - first.Mebibytes) / (last.Seconds - first.Seconds));
    }

    // A turn has 2,000 writes a second for two intervals. Every other turn has no rounds.
    private async Task MeasureUnderLoadAsync(TestNode a, TestNode b)
    {
        (List<double> ratios, double oldest) = ([], 0);
        for (int round = 0; round < Rounds; round++)
        {
            await RestAsync(b);
            (WriteLatency alone, _) = await TurnAsync(a, b);
            await b.DoAsync("standby", "set", "db", "--every", $"{EverySeconds}s");
            await TwoSites.CaughtUpAsync(b);
            (WriteLatency beside, double age) = await TurnAsync(a, b);
            oldest = Math.Max(oldest, age);
            ratios.Add(beside.High / alone.High);
            output.WriteLine(beside.Describe("with rounds", alone));
        }

        Report($"greatest age, in intervals of {EverySeconds} s", oldest / EverySeconds, most: 2);
        Report("p99 of the host with rounds, to without", ratios.Order().ElementAt(Rounds / 2), most: 1.3);
    }

    private static async Task<(WriteLatency Latency, double Oldest)> TurnAsync(TestNode a, TestNode b)
    {
        Task<WriteLatency> turn =
            WriteLatency.MeasureAsync(a, "db", 2 * EverySeconds, "--size=64M", "--rate_iops=2000");
        double oldest = 0;
        for (; !turn.IsCompleted; await Task.Delay(500))
        {
            JsonElement standby = await TwoSites.StandbyAsync(b);
            oldest = Math.Max(oldest, standby.GetProperty("ageSeconds").GetDouble());
        }

        return (await turn, oldest);
    }

    private void Report(string what, double value, double most, double least = 0)
    {
        output.WriteLine($"{what}: {value:F2} (goal: {least} to {most})");
        _missed.AddRange(value >= least && value <= most ? [] : [what]);
    }
}
