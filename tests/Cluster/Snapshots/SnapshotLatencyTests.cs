using System.Diagnostics;
using Ublk.Node.Cli;
using Ublk.Node.Cli.Snapshotting;
using Ublk.Node.Contracts;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.Shelved;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>What a cut costs the host's writes. It only reports, and wants a quiet host.</summary>
public sealed class SnapshotLatencyTests
{
    private const int Seconds = 5, Rounds = 5;

    [Theory(Explicit = true)]
    [Trait("Kind", "Measurement")]
    [InlineData(2)]
    [InlineData(3)]
    public async Task WritesDuringACut(int quorum)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            using AdminClient client = host.Client();
            await host.ServeAsync(new() { Name = "db", SizeBytes = 256 * Mebibyte, WriteQuorum = quorum });
            await WriteLatency.FillAsync(host, "db");
            async Task<double> HighAsync(bool cuts)
            {
                Task<WriteLatency> writes = WriteLatency.MeasureAsync(host, "db", Seconds);
                await Task.Delay(TimeSpan.FromSeconds(1));
                await using SnapshotReading? cut =
                    cuts ? await client.OpenAsync(new ReadingRequest { Volume = "db" }) : null;
                return (await writes).High;
            }

            _ = await HighAsync(cuts: true);
            List<double> usual = [], during = [];
            for (int round = 0; round < Rounds; round++)
            {
                usual.Add(await HighAsync(cuts: false));
                during.Add(await HighAsync(cuts: true));
            }

            await using SnapshotReading reading = await client.OpenAsync(new() { Volume = "db" });
            long start = Stopwatch.GetTimestamp();
            double rate = (await reading.BytesAsync()).Length / Stopwatch.GetElapsedTime(start).TotalSeconds;
            TestContext.Current.TestOutputHelper!.WriteLine(
                $"W = {quorum}: p99 in us, usual {Listed(usual)}; with a cut {Listed(during)}; medians " +
                $"{during.Order().ElementAt(Rounds / 2) / usual.Order().ElementAt(Rounds / 2):F2} to 1; " +
                $"a relayed reading has {rate / Mebibyte:F0} MiB/s");
        });

        static string Listed(List<double> times) => string.Join(' ', times.Select(time => $"{time:F0}"));
    }
}
