using System.Buffers;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Security;

namespace Ublk.Node.Peers;

/// <summary>
/// Serves other nodes' requests over HTTP and TLS. The client certificate is checked on each request, so a
/// removed node is refused at once, with the reason. A client without a certificate may only fetch the
/// authority's certificate and join. A client with an expired one may also renew it.
/// </summary>
internal sealed class PeerServer : IAsyncDisposable
{
    private const long MaxBodyBytes = 4 << 20;

    // Unauthenticated clients must not hold connections for long. Nodes close idle ones sooner.
    private static readonly TimeSpan s_requestLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_idleLimit = TimeSpan.FromSeconds(40);
    private static readonly TimeSpan s_watchLimit = TimeSpan.FromSeconds(10);

    private readonly WebApplication _app;
    private readonly PeerServices _services;
    private readonly PeerGuard _guard;

    private PeerServer(WebApplication app, PeerServices services)
    {
        _app = app;
        _services = services;
        _guard = new PeerGuard(services.Credentials.Trust, services.Addresses, services.Log);
    }

    /// <summary>Listens.</summary>
    /// <exception cref="SocketException">The address cannot be bound.</exception>
    public static async Task<PeerServer> StartAsync(IPEndPoint listen, PeerServices services)
    {
        // Kestrel would log a failure to bind with a stack trace.
        Socket socket = SocketTransportOptions.CreateDefaultBoundListenSocket(listen);
        WebApplicationBuilder builder = QuietHost.CreateBuilder(services.Logs);
        builder.WebHost.UseKestrelCore();
        builder.WebHost.UseSockets(transport => transport.CreateBoundListenSocket = _ => socket);
        builder.WebHost.UseKestrelHttpsConfiguration();
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxRequestBodySize = MaxBodyBytes;
            kestrel.Limits.RequestHeadersTimeout = s_requestLimit;
            kestrel.Limits.KeepAliveTimeout = s_idleLimit;
            kestrel.Listen(listen, options =>
            {
                options.Protocols = HttpProtocols.Http1;
                options.Use(new PeerConnectionLimit(() => services.Metadata.State, services.Log).Around);
                options.UseHttps(new TlsHandshakeCallbackOptions
                {
                    OnConnection = _ => ValueTask.FromResult(TlsOf(services.Credentials.Tls)),
                    HandshakeTimeout = services.Credentials.Tls.HandshakeLimit,
                });
            });
        });
        var server = new PeerServer(builder.Build(), services);
        server._app.Run(server.AnswerAsync);
        await server._app.StartAsync();
        return server;
    }

    /// <summary>Stops accepting requests, and ends those in flight.</summary>
    public async ValueTask DisposeAsync()
    {
        using var limit = new CancellationTokenSource(TimeSpan.FromMilliseconds(200));
        await _app.StopAsync(limit.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _app.DisposeAsync();
    }

    // The handshake accepts any certificate, so that the HTTP reply can say what is wrong with it.
    private static SslServerAuthenticationOptions TlsOf(TlsOptions tls) => TlsSides.SetUp(
        new SslServerAuthenticationOptions { ServerCertificateContext = tls.Certificate() },
        (_, shown, _, _) => shown is null or X509Certificate2);

    private async Task AnswerAsync(HttpContext context)
    {
        Activity? span = null;
        try
        {
            string path = context.Request.Path.Value?.TrimStart('/') ?? "";
            if (path is not
                (PeerRoutes.Authority or PeerRoutes.Join or PeerRoutes.JoinAsWitness or PeerRoutes.Certify))
            {
                span = await _guard.RefusalOfAsync(context) is { } refusal
                    ? throw _guard.Refuse(context, refusal) : PeerSpans.Answer(context.Request, path);
            }

            await RouteAsync(path, context);
        }
        catch (OperationCanceledException) when (context.RequestAborted.IsCancellationRequested)
        {
        }
        catch (MetadataException failure) when (failure.Error == MetadataError.NotLeader)
        {
            await WriteAsync(
                context, HttpStatusCode.MisdirectedRequest, new LeaderHint(failure.Leader),
                PeerJson.Default.LeaderHint);
        }
        catch (Exception failure)
        {
            span.Fail(failure.Message);
            await RefuseAsync(context, failure);
        }
        finally
        {
            span?.Dispose();
        }
    }

    // A trusted node may request a certificate for any node; a peer whose certificate is refused, only for
    // its own key.
    private async Task<PeerCertifyResponse> CertifyAsync(HttpContext context, PeerCertifyRequest request)
    {
        if (await _guard.RefusalOfAsync(context) is not { } refusal)
        {
            return new PeerCertifyResponse(_services.Join.Certify(request));
        }

        try
        {
            return await _services.Join.ReadmitAsync(
                request,
                PeerGuard.ShownBy(context) is { } shown ? ClusterAuthority.HashOf(shown.PublicKey) : null,
                context.RequestAborted);
        }
        catch (CommandException)
        {
            throw _guard.Refuse(context, refusal);
        }
    }

    private Task RouteAsync(string path, HttpContext context)
    {
        CancellationToken aborted = context.RequestAborted;
        ClusterMetadata metadata = _services.Metadata;
        return path switch
        {
            PeerRoutes.Authority => context.Response.WriteAsync(
                _services.Credentials.Introduction, aborted),
            PeerRoutes.Join or PeerRoutes.JoinAsWitness => AskedAsync(
                context, PeerJson.Default.PeerJoinRequest, PeerJson.Default.PeerJoinResponse,
                request => _services.Join.AdmitAsync(request, aborted)),
            PeerRoutes.Certify => AskedAsync(
                context, PeerJson.Default.PeerCertifyRequest, PeerJson.Default.PeerCertifyResponse,
                request => CertifyAsync(context, request)),
            PeerRoutes.Commands => ProposedAsync(context),
            PeerRoutes.View => ViewedAsync(context),
            PeerRoutes.Barrier => AnsweredAsync(
                context, PeerJson.Default.Revision,
                async () => new Revision(await (IsRelayed(context) ? metadata.RelayBarrierAsync(aborted)
                    : metadata.BarrierHereAsync(aborted)))),
            PeerRoutes.Invite => ToldAsync(
                context, PeerJson.Default.VoterList, list => metadata.InviteAsync(list.Voters, aborted)),
            PeerRoutes.Dismiss => ToldAsync(
                context, PeerJson.Default.VoterList, _ => metadata.DismissAsync(aborted)),
            PeerRoutes.Heartbeat => AskedAsync(
                context, PeerJson.Default.Heartbeat, PeerJson.Default.HeartbeatReply, beat =>
                {
                    _services.Control.Hear(beat);
                    return Task.FromResult(new HeartbeatReply(metadata.State.Revision));
                }),
            PeerRoutes.Addresses => AskedAsync(
                context, PeerJson.Default.NodeContactArray, PeerJson.Default.NodeContactArray, heard =>
                {
                    _services.Addresses.Merge(heard);
                    return Task.FromResult(_services.Addresses.Contacts);
                }),
            _ when _services.Rpcs.ReaderOf(path) is { } read => ReadAsync(read, context),
            _ => QuestionedAsync(path, context),
        };
    }

    private static async Task ReadAsync(BytesReader read, HttpContext context)
    {
        (string source, long offset, int length) = RpcRoutes.Read(
            await BodyOfAsync(context), PeerJson.Default.PeerBytesRequest);
        byte[] buffer = length is > 0 and <= PeerBytesRequest.MaxBytes ? ArrayPool<byte>.Shared.Rent(length)
            : throw new CommandException(ExitCode.Usage, $"{length} bytes cannot be read at once");
        try
        {
            Memory<byte> bytes = buffer.AsMemory(0, length);
            await read(source, offset, bytes, context.RequestAborted);
            await context.Response.WriteWholeAsync(bytes, context.RequestAborted);
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }

    private async Task QuestionedAsync(string path, HttpContext context)
    {
        byte[] answer = await _services.Rpcs.AnswerAsync(
            path, await BodyOfAsync(context), context.RequestAborted);
        await WriteAsync(context, HttpStatusCode.OK, answer);
    }

    private static async Task<byte[]> BodyOfAsync(HttpContext context)
    {
        using var body = new MemoryStream();
        await context.Request.Body.CopyToAsync(body, context.RequestAborted);
        return body.ToArray();
    }

    private async Task ProposedAsync(HttpContext context)
    {
        byte[] body = await BodyOfAsync(context);
        await AnsweredAsync(
            context, PeerJson.Default.CommandAnswer,
            () => IsRelayed(context) ? _services.Metadata.RelayAsync(body, context.RequestAborted)
                : _services.Metadata.ProposeHereAsync(body, context.RequestAborted));
    }

    private static bool IsRelayed(HttpContext context) => context.Request.Query.ContainsKey(PeerRoutes.Relay);

    private Task ViewedAsync(HttpContext context)
    {
        IQueryCollection query = context.Request.Query;
        _ = ulong.TryParse(query["after"], NumberStyles.None, CultureInfo.InvariantCulture, out ulong after);
        _ = ulong.TryParse(query["known"], NumberStyles.None, CultureInfo.InvariantCulture, out ulong known);
        StateMark? mark = Guid.TryParse(query["digest"], out Guid digest) ? new(known, digest) : null;
        return AnsweredAsync(context, PeerJson.Default.ViewReply, () => _services.Metadata.ReplyAsync(
            after, mark, s_watchLimit, context.RequestAborted));
    }

    private static Task ToldAsync<T>(HttpContext context, JsonTypeInfo<T> type, Func<T, Task> work) =>
        AskedAsync(context, type, PeerJson.Default.VoterList, async request =>
        {
            await work(request);
            return new VoterList([]);
        });

    private static async Task AskedAsync<TRequest, TResponse>(
        HttpContext context, JsonTypeInfo<TRequest> type, JsonTypeInfo<TResponse> answerType,
        Func<TRequest, Task<TResponse>> work)
    {
        TRequest request = RpcRoutes.Read(await BodyOfAsync(context), type);
        await AnsweredAsync(context, answerType, () => work(request));
    }

    private static async Task AnsweredAsync<T>(
        HttpContext context, JsonTypeInfo<T> type, Func<Task<T>> work) =>
        await WriteAsync(context, HttpStatusCode.OK, await work(), type);

    private async Task RefuseAsync(HttpContext context, Exception failure)
    {
        if (context.Response.HasStarted)
        {
            context.Abort();
            return;
        }

        if (Problems.Of(failure, _services.Stopping.IsCancellationRequested) is { } problem)
        {
            await WriteAsync(context, (HttpStatusCode)problem.Status, problem, PeerJson.Default.Problem);
            return;
        }

        PeerLog.Failed(_services.Log, context.Request.Path, failure);
        await WriteAsync(
            context, HttpStatusCode.InternalServerError,
            Problems.Of(
                (int)HttpStatusCode.InternalServerError, "a defect of this program; see its log",
                ExitCode.Failure),
            PeerJson.Default.Problem);
    }

    private static Task WriteAsync<T>(
        HttpContext context, HttpStatusCode status, T answer, JsonTypeInfo<T> type) =>
        WriteAsync(context, status, JsonSerializer.SerializeToUtf8Bytes(answer, type));

    private static async Task WriteAsync(HttpContext context, HttpStatusCode status, byte[] bytes)
    {
        context.Response.StatusCode = (int)status;
        context.Response.ContentType = "application/json";
        context.Response.ContentLength = bytes.Length;
        await context.Response.Body.WriteAsync(bytes, context.RequestAborted);
    }
}

/// <summary>The services that handle other nodes' requests.</summary>
internal sealed record PeerServices
{
    /// <summary>Cancelled when the daemon begins to stop its parts.</summary>
    public CancellationToken Stopping { get; init; }

    public required NodeCredentials Credentials { get; init; }

    public required ClusterMetadata Metadata { get; init; }

    public required AddressBook Addresses { get; init; }

    public required SynchronizedController Control { get; init; }

    public required Admission Join { get; init; }

    /// <summary>Handles the requests of parts that lie above this server.</summary>
    public RpcRoutes Rpcs { get; init; } = new();

    public required ILoggerFactory Logs { get; init; }

    public required ILogger Log { get; init; }
}

/// <summary>What is logged of other nodes.</summary>
internal static partial class PeerLog
{
    [LoggerMessage(20, LogLevel.Error, "a peer's request for {Path} failed unexpectedly",
        EventName = "PeerDefect")]
    public static partial void Failed(ILogger log, string path, Exception failure);

    [LoggerMessage(21, LogLevel.Warning, "a peer at {Address} was refused: {Text}",
        EventName = "PeerRefused")]
    public static partial void Refused(ILogger log, string address, string text);
}
