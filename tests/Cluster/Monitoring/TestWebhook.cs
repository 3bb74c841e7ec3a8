using System.Collections.Concurrent;
using System.Net;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Ublk.Testing;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>One request that a webhook got.</summary>
internal sealed record Posted(string Target, string Authorization, JsonElement Body)
{
    public string this[string member] => Body.Member(member)?.ToString() ?? "";
}

/// <summary>
/// A receiver on a loopback port. /hang never answers, /moved redirects to /elsewhere, and any other
/// path takes events unless it is busy.
/// </summary>
internal sealed class TestWebhook : IAsyncDisposable
{
    private readonly WebApplication _host;

    private TestWebhook(X509Certificate2? certificate)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrel(options => options.Listen(IPAddress.Loopback, 0, listen =>
        {
            if (certificate is not null)
            {
                listen.UseHttps(certificate);
            }
        }));
        _host = builder.Build();
        _host.Run(AnswerAsync);
    }

    /// <summary>Its scheme, host and port.</summary>
    public string Url => _host.Urls.Single();

    /// <summary>Whether it answers 503, and asks for another attempt in a second.</summary>
    public bool IsBusy { get; set; }

    public ConcurrentQueue<Posted> Tried { get; } = [];

    public ConcurrentQueue<Posted> Taken { get; } = [];

    public static async Task<TestWebhook> StartAsync(X509Certificate2? certificate = null)
    {
        var webhook = new TestWebhook(certificate);
        await webhook._host.StartAsync();
        return webhook;
    }

    /// <summary>The different events of a kind that it has taken.</summary>
    public Posted[] Of(string kind, string subject) =>
        [.. Taken.Where(one => one["kind"] == kind && one["subject"] == subject)
            .DistinctBy(one => one["id"], StringComparer.Ordinal)];

    public Task UntilAsync(string kind, string subject, int count = 1) => Wait.UntilAsync(
        () => Task.FromResult(Of(kind, subject).Length >= count),
        () => $"no {kind} of {subject} among:\n{string.Join('\n', Taken.Select(one => one["text"]))}");

    public async ValueTask DisposeAsync()
    {
        await _host.StopAsync(new CancellationToken(canceled: true));
        await _host.DisposeAsync();
    }

    private async Task AnswerAsync(HttpContext context)
    {
        HttpRequest request = context.Request;
        using JsonDocument body =
            await JsonDocument.ParseAsync(request.Body, default, context.RequestAborted);
        var posted = new Posted(
            $"{request.Method} {request.Path}{request.QueryString} {request.ContentType}",
            $"{request.Headers.Authorization}", body.RootElement.Clone());
        Tried.Enqueue(posted);
        if (request.Path == "/hang")
        {
            await Task.Delay(Timeout.Infinite, context.RequestAborted);
        }
        else if (request.Path == "/moved")
        {
            context.Response.Redirect("/elsewhere", permanent: true, preserveMethod: true);
        }
        else if (IsBusy)
        {
            context.Response.StatusCode = StatusCodes.Status503ServiceUnavailable;
            context.Response.Headers.RetryAfter = "1";
        }
        else
        {
            Taken.Enqueue(posted);
        }
    }
}
