using System.Collections.Concurrent;
using System.IO.Compression;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>A data point of a metric, in the fields of opentelemetry-proto.</summary>
internal sealed record ReceivedPoint(string Name, ProtobufMessage Point, Dictionary<string, string> Labels)
{
    public static ReceivedPoint[] Of(ProtobufMessage resourceMetrics) =>
    [
        .. from metric in resourceMetrics.All(2).SelectMany(scope => scope.All(2))
           from kind in (int[])[5, 7, 9]
           from point in metric.One(kind).All(1)
           select new ReceivedPoint(metric.Text(1), point, point.Attributes(kind == 9 ? 9 : 7)),
    ];
}

/// <summary>A span, and the attributes of its sender.</summary>
internal sealed record ReceivedSpan(ProtobufMessage Span, Dictionary<string, string> Resource)
{
    public string Name => Span.Text(5);

    public string Node => Resource["qublk.node"];

    public string? Volume => Span.Attributes(9).GetValueOrDefault("qublk.volume");

    public string Problem => Span.One(15).Text(2);

    public bool IsChildOf(ReceivedSpan parent) => Span.Bytes(4).SequenceEqual(parent.Span.Bytes(2));
}

/// <summary>Receives OTLP on a loopback port. It refuses requests without its token.</summary>
internal sealed class TestCollector : IAsyncDisposable
{
    public const string Headers = "authorization=Bearer%20sesame";

    private readonly WebApplication _app;
    private readonly bool _isGrpc;
    private int _hung;

    private TestCollector(WebApplication app, bool isGrpc) => (_app, _isGrpc) = (app, isGrpc);

    public string Url => _app.Urls.Single();

    /// <summary>Whether it takes requests, and never answers.</summary>
    public bool Hangs { get; set; }

    public int Hung => Volatile.Read(ref _hung);

    /// <summary>The ResourceMetrics of each request.</summary>
    public ConcurrentQueue<ProtobufMessage> Metrics { get; } = [];

    public ConcurrentQueue<ReceivedSpan> Spans { get; } = [];

    public static async Task<TestCollector> StartAsync(bool isGrpc, HttpsConnectionAdapterOptions? tls = null)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(
            kestrel => kestrel.Listen(IPAddress.Loopback, 0, listen =>
            {
                listen.Protocols = isGrpc ? HttpProtocols.Http2 : HttpProtocols.Http1;
                if (tls is not null)
                {
                    listen.UseHttps(tls);
                }
            }));
        var collector = new TestCollector(builder.Build(), isGrpc);
        collector._app.Run(collector.AnswerAsync);
        await collector._app.StartAsync();
        return collector;
    }

    public ValueTask DisposeAsync() => _app.DisposeAsync();

    private async Task AnswerAsync(HttpContext context)
    {
        if (Hangs)
        {
            _ = Interlocked.Increment(ref _hung);
            await Task.Delay(Timeout.Infinite, context.RequestAborted);
        }

        bool isAllowed = context.Request.Headers.Authorization == "Bearer sesame";
        if (isAllowed)
        {
            Take(context.Request.Path.Value, await MessageOfAsync(context.Request));
        }

        context.Response.ContentType = context.Request.ContentType;
        context.Response.StatusCode = isAllowed || _isGrpc ? 200 : 401;
        if (_isGrpc)
        {
            await context.Response.Body.WriteAsync(new byte[isAllowed ? 5 : 0]);
            context.Response.AppendTrailer("grpc-status", isAllowed ? "0" : "16");
        }
    }

    private async Task<ProtobufMessage> MessageOfAsync(HttpRequest request)
    {
        byte[] frame = new byte[_isGrpc ? 5 : 0];
        await request.Body.ReadExactlyAsync(frame);
        bool isCompressed = _isGrpc ? frame[0] == 1 : request.Headers.ContentEncoding == "gzip";
        using var bytes = new MemoryStream();
        await (isCompressed ? new GZipStream(request.Body, CompressionMode.Decompress) : request.Body)
            .CopyToAsync(bytes);
        return new ProtobufMessage(bytes.ToArray());
    }

    private void Take(string? path, ProtobufMessage message)
    {
        ProtobufMessage sent = message.All(1).Single();
        switch (path)
        {
            case "/v1/metrics" or "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export":
                Metrics.Enqueue(sent);
                break;
            case "/v1/traces" or "/opentelemetry.proto.collector.trace.v1.TraceService/Export":
                sent.All(2).SelectMany(scope => scope.All(2)).ToList()
                    .ForEach(span => Spans.Enqueue(new ReceivedSpan(span, sent.One(1).Attributes(1))));
                break;
            default:
                throw new InvalidDataException(path);
        }
    }
}
