using System.Globalization;
using System.Text.Json;
using Ublk.Testing;

namespace Ublk.Tests.Cluster;

/// <summary>Latency of fio's 4 KiB writes, with 32 in flight.</summary>
/// <param name="PerSecond">How many a second.</param>
/// <param name="Median">In microseconds.</param>
/// <param name="High">99th percentile in microseconds.</param>
internal sealed record WriteLatency(double PerSecond, double Median, double High)
{
    /// <summary>Writes all over a volume.</summary>
    /// <param name="seconds">For how long.</param>
    public static Task<WriteLatency> MeasureAsync(
        TestNode host, string volume, int seconds, params string[] options) => RunAsync(
        host, volume,
        ["--rw=randwrite", "--bs=4k", "--iodepth=32", "--time_based", $"--runtime={seconds}", .. options]);

    /// <summary>Writes all over a volume, except the first 64 MiB, which the verifying load uses.</summary>
    /// <param name="seconds">For how long.</param>
    public static Task HeatAsync(TestNode host, string volume, int seconds) =>
        RunAsync(
            host, volume, "--rw=randwrite", "--bs=4k", "--iodepth=32", "--offset=64M", "--time_based",
            $"--runtime={seconds}");

    /// <summary>Writes all of a volume once, so that there is something in it.</summary>
    /// <param name="options">More options of fio.</param>
    public static Task FillAsync(TestNode host, string volume, params string[] options) => RunAsync(
        host, volume,
        ["--rw=write", "--bs=1M", "--iodepth=8", "--refill_buffers", "--end_fsync=1", .. options]);

    /// <summary>A line of a report.</summary>
    /// <param name="what">The measured case.</param>
    public string Describe(string what, WriteLatency healthy) => string.Create(
        CultureInfo.InvariantCulture,
        $"{what}: {PerSecond:F0} writes a second, median {Median:F0} us, p99 {High:F0} us, " +
        $"{High / healthy.High:F2} times that of a healthy volume");

    private static async Task<WriteLatency> RunAsync(TestNode host, string volume, params string[] options)
    {
        string uri = $"nbd+unix:///{volume}?socket={host.SocketOf(volume)}";
        Outcome outcome = await Qublk.ProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal),
            ["fio", "--name=load", "--ioengine=nbd", $"--uri={uri}", "--output-format=json", .. options]);

        // The I/O engine of fio prints text before the report.
        string output = outcome.Done().Output;
        using var report = JsonDocument.Parse(output[output.IndexOf('{')..]);
        JsonElement write = report.RootElement.GetProperty("jobs")[0].GetProperty("write");
        JsonElement percentiles = write.GetProperty("clat_ns").GetProperty("percentile");
        return new WriteLatency(
            write.GetProperty("iops").GetDouble(), percentiles.GetProperty("50.000000").GetDouble() / 1000,
            percentiles.GetProperty("99.000000").GetDouble() / 1000);
    }
}
