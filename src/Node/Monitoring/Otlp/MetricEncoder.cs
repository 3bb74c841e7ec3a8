using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Monitoring.Metrics;

namespace Ublk.Node.Monitoring.Otlp;

/// <summary>
/// Turns readings into OTLP requests, without clocks or I/O. OpenTelemetry's library cannot: it takes a
/// histogram only one measurement at a time, and I/O threads count into buckets. Source of the field numbers:
/// opentelemetry-proto, metrics/v1/metrics.proto.
/// </summary>
/// <param name="resource">The attributes that say who sends.</param>
/// <param name="start">When counting began.</param>
internal sealed class MetricEncoder(
    IReadOnlyList<KeyValuePair<string, string>> resource, DateTimeOffset start)
{
    /// <summary>Keeps a request near 1 MiB; gRPC servers take 4.</summary>
    public const int MaxSamples = 2000;

    private const int Cumulative = 2;

    private static readonly long[] s_bounds =
        [.. Latencies.BoundsSeconds.Select(BitConverter.DoubleToInt64Bits)];

    private Dictionary<string, (long StartNs, double Count)> _series = [];
    private long _readNs = NanosecondsOf(start);

    /// <summary>The requests (ExportMetricsServiceRequest) that carry one reading.</summary>
    public IReadOnlyList<byte[]> Encode(IReadOnlyList<Sample> samples, DateTimeOffset now)
    {
        // A series that is new, or counts anew, began after the previous reading. Others are forgotten.
        Dictionary<string, (long StartNs, double Count)> before = _series;
        _series = [];
        foreach (Sample sample in samples.Where(one => one.Metric.Kind != MetricKind.Gauge))
        {
            double count = sample.Histogram?.Count() ?? sample.Value;
            string key = KeyOf(sample);
            _series[key] =
                (before.TryGetValue(key, out var last) && count >= last.Count
                    ? last.StartNs : _readNs, count);
        }

        _readNs = NanosecondsOf(now);
        return [.. samples.Chunk(MaxSamples).Select(Request)];
    }

    private static long NanosecondsOf(DateTimeOffset time) =>
        (time - DateTimeOffset.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick;

    private static string KeyOf(Sample sample) => $"{sample.Metric.Name}\0{string.Join('\0', sample.Labels)}";

    private static ProtobufWriter Attributes(int field, IEnumerable<KeyValuePair<string, string>> pairs) =>
        pairs.Aggregate(new ProtobufWriter(), (writer, pair) => writer.Message(
            field,
            new ProtobufWriter().Text(1, pair.Key).Message(2, new ProtobufWriter().Text(1, pair.Value))));

    private static string UnitOf(string name)
    {
        if (name.Contains("_seconds", StringComparison.Ordinal))
        {
            return "s";
        }

        return name.Contains("_bytes", StringComparison.Ordinal) ? "By" : "";
    }

    private byte[] Request(Sample[] samples)
    {
        ProtobufWriter scope = new ProtobufWriter()
            .Message(1, new ProtobufWriter().Text(1, Spans.SourceName).Text(2, ProgramVersion.Text));
        foreach (IGrouping<Metric, Sample> series in samples.GroupBy(sample => sample.Metric))
        {
            _ = scope.Message(2, MetricOf(series.Key, series));
        }

        return new ProtobufWriter()
            .Message(1, new ProtobufWriter().Message(1, Attributes(1, resource)).Message(2, scope))
            .Bytes.ToArray();
    }

    private ProtobufWriter MetricOf(Metric metric, IEnumerable<Sample> series)
    {
        ProtobufWriter points =
            series.Aggregate(new ProtobufWriter(), (writer, sample) => writer.Message(1, PointOf(sample)));
        ProtobufWriter named =
            new ProtobufWriter().Text(1, metric.Name).Text(2, metric.Help).Text(3, UnitOf(metric.Name));
        return metric.Kind switch
        {
            MetricKind.Gauge => named.Message(5, points),
            MetricKind.Counter => named.Message(7, points.Number(2, Cumulative).Number(3, 1)), // Monotonic.
            _ => named.Message(9, points.Number(2, Cumulative)),
        };
    }

    private ProtobufWriter PointOf(Sample sample)
    {
        ProtobufWriter point = Attributes(
            sample.Histogram is null ? 7 : 9, sample.Metric.Labels.Zip(sample.Labels, KeyValuePair.Create));
        if (sample.Metric.Kind != MetricKind.Gauge)
        {
            _ = point.Fixed64(2, _series[KeyOf(sample)].StartNs);
        }

        _ = point.Fixed64(3, _readNs);
        return sample.Histogram is not { } histogram ? point.Real(4, sample.Value)
            : point.Fixed64(4, histogram.Count()).Real(5, histogram.SumSeconds).Packed(6, histogram.Counts)
                .Packed(7, s_bounds);
    }
}
