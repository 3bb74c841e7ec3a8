using System.Diagnostics;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Endpoint = Ublk.ControlPlane.Contracts.Endpoint;

namespace Ublk.Node.Admin;

/// <summary>
/// Answers the admin API over a unix socket, or over HTTPS.
/// </summary>
internal sealed class AdminServer
{
    // A longer request is cut off without a reply.
    private const long MaxReadBytes = 16L << 20;

    private const string Interrupted = "interrupted";

    private readonly WebApplication _host;
    private readonly AdminServices _services;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;

    private AdminServer(WebApplication host, AdminServices services, TimeProvider time, ILoggerFactory logs)
    {
        _host = host;
        _services = services;
        _time = time;

        // Operators filter their logs by this category, so it does not follow the namespace.
        _logger = logs.CreateLogger("Ublk.Node.Admin.AdminServer");
    }

    /// <summary>Starts the server.</summary>
    /// <param name="socketPath">Path of the socket; a stale socket is replaced.</param>
    /// <exception cref="CommandException">The path is in use, or is not valid for a socket.</exception>
    public static async Task<AdminServer> StartAsync(
        string socketPath, AdminServices services, ILoggerFactory logs, TimeProvider time,
        CancellationToken cancellationToken)
    {
        string path = Path.GetFullPath(socketPath);
        await AdminSocket.MakeWayAsync(path, time, cancellationToken);
        WebApplicationBuilder builder = ListenAt(path, QuietHost.CreateBuilder(logs));
        return await StartAsync(builder, gate: null, services, logs, time, cancellationToken);
    }

    /// <summary>Starts the server on a host that has a listener.</summary>
    /// <param name="gate">Lets requests in; null for all.</param>
    public static async Task<AdminServer> StartAsync(
        WebApplicationBuilder builder, RemoteGate? gate, AdminServices services, ILoggerFactory logs,
        TimeProvider time, CancellationToken cancellationToken)
    {
        builder.Services.AddRoutingCore();
        WebApplication host = builder.Build();
        try
        {
            var server = new AdminServer(host, services, time, logs);
            server.Map(gate);
            await host.StartAsync(cancellationToken);
            return server;
        }
        catch
        {
            await host.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Stops accepting requests, gives those in flight some seconds to finish, and removes the socket.
    /// </summary>
    public async Task StopAsync(CancellationToken cancellationToken)
    {
        await _host.StopAsync(cancellationToken);
        await _host.DisposeAsync();
    }

    private static WebApplicationBuilder ListenAt(string socketPath, WebApplicationBuilder builder)
    {
        builder.Services.Configure<SocketTransportOptions>(
            options => options.CreateBoundListenSocket = _ => AdminSocket.Bind(socketPath));
        builder.WebHost.UseKestrelCore().ConfigureKestrel(options =>
        {
            options.AddServerHeader = false;
            options.Limits.MaxRequestBodySize = MaxReadBytes;
            options.ListenUnixSocket(socketPath, listen => listen.Protocols = HttpProtocols.Http1);
        });
        return builder;
    }

    private void Map(RemoteGate? gate)
    {
        if (gate is not null)
        {
            _host.Use(gate.AnswerAsync);
        }

        _host.Use((context, next) => ObserveAsync(context, next));
        foreach ((Endpoint endpoint, Func<AdminCall, Task> handle) in _services.Routes.All)
        {
            RequestDelegate answer = context => AnswerAsync(context, endpoint, handle);
            _host.MapMethods(endpoint.Path, [endpoint.Method], answer).WithMetadata(endpoint);
        }
    }

    private async Task AnswerAsync(HttpContext context, Endpoint endpoint, Func<AdminCall, Task> handle)
    {
        string? strange = context.Request.Query.Keys.FirstOrDefault(
            key => endpoint.After is null || key != "after");
        if (strange is not null)
        {
            throw new CommandException(ExitCode.Usage, $"there is no parameter '{strange}'",
                endpoint.After is null ? null : "use 'after'");
        }

        RequestAudit? audit = endpoint.IsAudited ? new RequestAudit(_services.Audit, context, _time) : null;
        if (endpoint.RequestType == typeof(Nothing))
        {
            RequestReader.ExpectNone(context.Request);
            if (audit is not null)
            {
                await audit.BeginAsync("");
            }
        }

        var remote = RemoteCall.Of(context);
        using var stopping = CancellationTokenSource.CreateLinkedTokenSource(
            context.RequestAborted, _host.Lifetime.ApplicationStopping, remote?.Revoked ?? default);
        try
        {
            context.Response.StatusCode = (int)endpoint.Status;
            await handle(new AdminCall(
                context, audit, failure => ProblemOf(failure, volume: null),
                endpoint.EndsAtStop ? stopping.Token : context.RequestAborted));
        }
        catch (Exception failure) when (audit is not null)
        {
            await audit.FailAsync(failure);
            throw;
        }
        catch (OperationCanceledException) when (
            !context.Response.HasStarted && !context.RequestAborted.IsCancellationRequested &&
            remote?.Ended is { } ended)
        {
#pragma warning disable MA0027 // It is another exception than the one that was caught.
            throw ended;
#pragma warning restore MA0027
        }
    }

    private async Task ObserveAsync(HttpContext context, RequestDelegate next)
    {
        long start = _time.GetTimestamp();
        Endpoint? endpoint = context.GetEndpoint()?.Metadata.GetMetadata<Endpoint>();
        using Activity? span = endpoint is { IsTraced: true }
            ? Spans.Answer(context.Request, endpoint.Path)?.SetTag(Spans.Volume, VolumeOf(context)) : null;
        string? problem = await GuardAsync(context, next);
        int status = problem == Interrupted ? StatusCodes.Status499ClientClosedRequest
            : context.Response.StatusCode;
        span?.SetTag("http.response.status_code", status).Fail(problem);
        if (_logger.IsEnabled(LogLevel.Debug))
        {
            AdminLog.Answered(
                _logger, $"{context.Request.Method} {context.Request.Path}", VolumeOf(context),
                status, _time.GetElapsedTime(start), problem);
        }
    }

    private static string? VolumeOf(HttpContext context) =>
        context.Request.Path.StartsWithSegments("/v1/volumes", StringComparison.Ordinal)
            ? context.Request.RouteValues["name"] as string : null;

    // However a request fails, the client gets a reply with a message. Returns that message.
    private async Task<string?> GuardAsync(HttpContext context, RequestDelegate next)
    {
        HttpResponse response = context.Response;
        Problem? problem;
        try
        {
            await next(context);
            problem = ProblemOf(context);
        }
        catch (Exception failure) when (
            !response.HasStarted && !context.RequestAborted.IsCancellationRequested)
        {
            problem = ProblemOf(failure, VolumeOf(context));
        }
        catch (OperationCanceledException)
        {
            // The client has disconnected, or shutdown interrupted a reply that had started.
            context.Abort();
            return Interrupted;
        }

        if (problem is not null && !response.HasStarted)
        {
            await AdminCall.AnswerAsync(response, problem);
        }

        return problem?.Detail;
    }

    private static Problem? ProblemOf(HttpContext context)
    {
        string asked = $"{context.Request.Method} {context.Request.Path}";
        return context.Response.StatusCode switch
        {
            StatusCodes.Status404NotFound => Problems.Of(StatusCodes.Status404NotFound,
                new CommandException(
                    ExitCode.Usage, $"there is no {asked}", "GET /v1/openapi.json lists the routes")),
            StatusCodes.Status405MethodNotAllowed => Problems.Of(StatusCodes.Status405MethodNotAllowed,
                new CommandException(ExitCode.Usage,
                    $"there is no {asked}", $"that path supports {context.Response.Headers.Allow}")),
            _ => null,
        };
    }

    private Problem ProblemOf(Exception failure, string? volume)
    {
        bool isStopping = _services.Stopping.IsCancellationRequested ||
            _host.Lifetime.ApplicationStopping.IsCancellationRequested;
        if (Problems.Of(failure, isStopping) is { } problem)
        {
            return problem;
        }

        AdminLog.Failed(_logger, volume, failure);
        return Problems.Of(StatusCodes.Status500InternalServerError,
            new CommandException(ExitCode.Failure,
                $"a defect of this program ({failure.GetType().Name})", "see the daemon's log"));
    }
}
