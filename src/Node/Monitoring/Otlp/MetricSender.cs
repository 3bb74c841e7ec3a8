using System.Buffers.Binary;
using System.IO.Compression;
using System.Net;
using System.Net.Http.Headers;
using System.Text;

namespace Ublk.Node.Monitoring.Otlp;

/// <summary>Sends encoded metrics to a collector. Source: opentelemetry.io/docs/specs/otlp.</summary>
internal sealed class MetricSender(OtlpTarget target, HttpClient http)
{
    private const string GrpcMethod = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";
    private const int GrpcHeadBytes = 5;

    /// <summary>Sends a request, and returns why it failed, or null.</summary>
    public async Task<string?> SendAsync(byte[] message, CancellationToken cancellationToken)
    {
        using HttpRequestMessage request = RequestOf(target.IsCompressed ? Compressed(message) : message);
        try
        {
            using HttpResponseMessage response = await http.SendAsync(request, cancellationToken);
            if (!response.IsSuccessStatusCode)
            {
                return $"it answers with HTTP status {(int)response.StatusCode}";
            }

            if (target.IsGrpc && Trailer(response, "grpc-status") != "0")
            {
                return $"it answers with gRPC status {Trailer(response, "grpc-status") ?? "none"} " +
                    $"({Trailer(response, "grpc-message")})";
            }

            return RejectionIn(await response.Content.ReadAsByteArrayAsync(cancellationToken));
        }
        catch (HttpRequestException failure)
        {
            return failure.GetBaseException().Message;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return $"it has not answered within {target.Timeout.TotalSeconds} s";
        }
    }

    // A reply without a message has its trailers among the headers.
    private static string? Trailer(HttpResponseMessage response, string name) =>
        response.TrailingHeaders.TryGetValues(name, out IEnumerable<string>? values) ||
        response.Headers.TryGetValues(name, out values) ? values.First() : null;

    private static byte[] Compressed(byte[] message)
    {
        using var bytes = new MemoryStream();
        using (var gzip = new GZipStream(bytes, CompressionLevel.Fastest))
        {
            gzip.Write(message);
        }

        return bytes.ToArray();
    }

    // ExportMetricsServiceResponse: field 1 is partial_success, whose field 1 counts the rejected points and
    // whose field 2 says why. Encoders write fields in the order of their numbers.
    private string? RejectionIn(byte[] reply)
    {
        using var reader = new BinaryReader(new MemoryStream(reply), Encoding.UTF8);
        reader.BaseStream.Position = target.IsGrpc ? GrpcHeadBytes : 0;
        try
        {
            if (reader.ReadByte() != 0x0A || reader.Read7BitEncodedInt() == 0 || reader.ReadByte() != 0x08 ||
                reader.Read7BitEncodedInt64() == 0)
            {
                return null;
            }

            // Without their number, which changes with each export and would be logged each time.
            return "it rejects some data points" + (reader.BaseStream.ReadByte() != 0x12 ? ""
                : $" ({string.Concat(reader.ReadString().Where(c => !char.IsControl(c)).Take(300))})");
        }
        catch (Exception other) when (other is IOException or FormatException)
        {
            return null;
        }
    }

    private HttpRequestMessage RequestOf(byte[] body)
    {
        HttpRequestMessage request = target.IsGrpc ? GrpcRequestOf(body) : HttpRequestOf(body);
        foreach ((string name, string value) in target.Headers)
        {
            _ = request.Headers.TryAddWithoutValidation(name, value);
        }

        return request;
    }

    private HttpRequestMessage HttpRequestOf(byte[] body)
    {
        var content = new ByteArrayContent(body);
        content.Headers.ContentType = new MediaTypeHeaderValue("application/x-protobuf");
        if (target.IsCompressed)
        {
            content.Headers.ContentEncoding.Add("gzip");
        }

        return new HttpRequestMessage(HttpMethod.Post, target.Endpoint) { Content = content };
    }

    // Before the message: whether it is compressed, and its length.
    private HttpRequestMessage GrpcRequestOf(byte[] body)
    {
        byte[] framed = [target.IsCompressed ? (byte)1 : (byte)0, 0, 0, 0, 0, .. body];
        BinaryPrimitives.WriteInt32BigEndian(framed.AsSpan(1), body.Length);
        var url = new UriBuilder(target.Endpoint);
        url.Path = url.Path.TrimEnd('/') + GrpcMethod;
        var request = new HttpRequestMessage(HttpMethod.Post, url.Uri)
        {
            Content = new ByteArrayContent(framed),
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        request.Content.Headers.ContentType = new MediaTypeHeaderValue("application/grpc");
        request.Headers.TE.Add(new TransferCodingWithQualityHeaderValue("trailers"));
        if (target.IsCompressed)
        {
            request.Headers.Add("grpc-encoding", "gzip");
        }

        return request;
    }
}
