using System.Diagnostics;
using System.Net;
using System.Net.Http.Headers;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;

namespace Ublk.Node.Peers;

/// <summary>
/// An HTTP client for one other node. Each connection uses TLS with the certificates and trust in effect when
/// it opens. Any thread.
/// </summary>
internal sealed class PeerHttp : IDisposable
{
    /// <summary>How long a request waits for TCP's connect, and then for a handshake.</summary>
    private static readonly TimeSpan s_connectLimit = TimeSpan.FromSeconds(3);

    private static readonly Uri s_base = new("http://node/");

    private readonly string _address;
    private readonly Func<X509Certificate2, PeerIdentity> _identify;
    private readonly Dialer _dialer;
    private readonly HttpClient _http;

    /// <summary>Creates the client; it connects on the first request.</summary>
    /// <param name="address">The node's address.</param>
    /// <param name="certificate">The client certificate; null for none.</param>
    /// <param name="identify">Identifies the peer, and accepts or refuses it.</param>
    public PeerHttp(
        string address, SslStreamCertificateContext? certificate,
        Func<X509Certificate2, PeerIdentity> identify)
    {
        _address = address;
        Shown = certificate;
        _identify = identify;

        // A client without a certificate asks once, so no later request would profit from its handshake.
        _dialer = new Dialer(GreetAsync)
        {
            ConnectLimit = s_connectLimit,
            WaitLimit = certificate is null ? NodeCredentials.HandshakeLimit : s_connectLimit,
        };
        _http = new HttpClient(new SocketsHttpHandler
        {
            ConnectCallback = ConnectAsync,
            PooledConnectionIdleTimeout = TimeSpan.FromSeconds(30),
            UseProxy = false,
            UseCookies = false,
            ActivityHeadersPropagator = null, // PeerSpans chooses the requests that carry a trace.
        })
        {
            BaseAddress = s_base, Timeout = Timeout.InfiniteTimeSpan,
        };
    }

    /// <summary>The client certificate; null for none.</summary>
    public SslStreamCertificateContext? Shown { get; }

    /// <summary>
    /// Fetches the introduction of an unauthenticated peer. The caller must verify its signatures
    /// (<see cref="NodeCredentials.Introduction"/>).
    /// </summary>
    /// <returns>PEM.</returns>
    /// <exception cref="PeerHttpException">The peer does not answer.</exception>
    public static async Task<string> IntroductionAtAsync(string address, CancellationToken cancellationToken)
    {
        using var way = new PeerHttp(address, certificate: null, _ => new PeerIdentity(default, null));
        return Encoding.UTF8.GetString(
            await way.AskAsync(PeerRoutes.Authority, body: null, cancellationToken));
    }

    /// <summary>Sends a request and parses its JSON reply.</summary>
    /// <param name="path">The path, without a leading slash.</param>
    /// <param name="body">The body to POST; null for a GET.</param>
    /// <param name="type">Reads the answer.</param>
    /// <typeparam name="T">The answer.</typeparam>
    /// <exception cref="PeerHttpException">The node does not answer, or returns an error.</exception>
    public async Task<T> AskAsync<T>(
        string path, byte[]? body, JsonTypeInfo<T> type, CancellationToken cancellationToken)
    {
        byte[] answer = await AskAsync(path, body, cancellationToken);
        try
        {
            return JsonSerializer.Deserialize(answer, type) ??
                throw new JsonException("an empty answer");
        }
        catch (JsonException damaged)
        {
            throw new PeerHttpException(
                _address, null, mayBeDone: true, $"its reply is invalid: {damaged.Message}", damaged);
        }
    }

    /// <summary>Sends a request without parsing its reply.</summary>
    /// <param name="path">The path, without a leading slash.</param>
    /// <param name="body">The body to POST; null for a GET.</param>
    /// <returns>The answer's body.</returns>
    /// <exception cref="PeerHttpException">The node does not answer, or returns an error.</exception>
    public Task<byte[]> AskAsync(string path, byte[]? body, CancellationToken cancellationToken) => SendAsync(
        path, body, HttpCompletionOption.ResponseContentRead,
        content => content.ReadAsByteArrayAsync(cancellationToken), cancellationToken);

    /// <summary>Sends a request whose reply fills a buffer, and returns the buffer's length.</summary>
    /// <exception cref="PeerHttpException">The node does not answer, or returns an error.</exception>
    public Task<int> ReadAsync(
        string path, byte[] body, Memory<byte> buffer, CancellationToken cancellationToken) => SendAsync(
        path, body, HttpCompletionOption.ResponseHeadersRead,
        async content =>
        {
            try
            {
                Stream bytes = content.Headers.ContentLength == buffer.Length
                    ? await content.ReadAsStreamAsync(cancellationToken)
                    : throw new IOException($"its reply does not have {buffer.Length} bytes");
                await bytes.ReadExactlyAsync(buffer, cancellationToken);
                return buffer.Length;
            }
            catch (IOException broken)
            {
                throw new PeerHttpException(_address, null, mayBeDone: true, broken.Message, broken);
            }
        },
        cancellationToken);

    private async Task<T> SendAsync<T>(
        string path, byte[]? body, HttpCompletionOption completion, Func<HttpContent, Task<T>> read,
        CancellationToken cancellationToken)
    {
        using var request = new HttpRequestMessage(body is null ? HttpMethod.Get : HttpMethod.Post, path);
        using Activity? span = PeerSpans.Ask(request, path, _address);
        try
        {
            if (body is not null)
            {
                request.Content = new ByteArrayContent(body);
                request.Content.Headers.ContentType = new MediaTypeHeaderValue("application/json");
            }

            using HttpResponseMessage response =
                await _http.SendAsync(request, completion, cancellationToken);
            return response.IsSuccessStatusCode ? await read(response.Content)
                : throw Refused(
                    response.StatusCode,
                    await response.Content.ReadAsByteArrayAsync(cancellationToken));
        }
        catch (Exception failure) when (failure is PeerHttpException or OperationCanceledException)
        {
            span.Fail(failure.Message);
            throw;
        }
        catch (HttpRequestException failure)
        {
            span.Fail(failure.GetBaseException().Message);
            bool isConnected = failure.HttpRequestError is not
                (HttpRequestError.ConnectionError or HttpRequestError.SecureConnectionError
                or HttpRequestError.NameResolutionError);
            throw new PeerHttpException(
                _address, null, mayBeDone: isConnected, failure.GetBaseException().Message, failure);
        }
    }

    public void Dispose()
    {
        _http.Dispose();
        _dialer.Dispose();
    }

    private PeerHttpException Refused(HttpStatusCode status, byte[] body)
    {
        Problem? problem = null;
        try
        {
            problem = JsonSerializer.Deserialize(body, PeerJson.Default.Problem);
        }
        catch (JsonException)
        {
            // The reply comes from another program, or from a proxy.
        }

        return new PeerHttpException(
            _address, problem, mayBeDone: (int)status >= 500,
            problem?.Detail ?? $"it returned HTTP status {(int)status}", inner: null)
        {
            Status = status, Body = body,
        };
    }

    private async ValueTask<Stream> ConnectAsync(
        SocketsHttpConnectionContext context, CancellationToken cancellationToken) =>
        (await _dialer.ConnectAsync(NodePorts.Http(_address), cancellationToken))
            .Stream;

    private async Task<Stream> GreetAsync(Stream plain)
    {
        var tls = new SslStream(plain);
        string? refusal = null;
        try
        {
            await tls.AuthenticateAsClientAsync(Options(text => refusal = text))
                .WaitAsync(NodeCredentials.HandshakeLimit, TimeProvider.System);
            return tls;
        }
        catch (AuthenticationException failure)
        {
            await tls.DisposeAsync();

            // The innermost exception is reported, so a refusal must have no inner one.
            throw refusal is null ? new IOException(failure.GetBaseException().Message, failure)
                : new IOException(refusal);
        }
    }

    private SslClientAuthenticationOptions Options(Action<string> onRefused) => TlsSides.SetUp(
        new SslClientAuthenticationOptions { ClientCertificateContext = Shown },
        (_, certificate, _, _) =>
        {
            string? refusal = certificate is X509Certificate2 shown
                ? _identify(shown).Refusal : "it shows no certificate";
            if (refusal is not null)
            {
                onRefused(refusal);
            }

            return refusal is null;
        });
}

/// <summary>A node does not answer, or returns an error.</summary>
/// <param name="problem">The error that it returned; null for none.</param>
/// <param name="mayBeDone">Whether the request may have been carried out.</param>
internal sealed class PeerHttpException(
    string address, Problem? problem, bool mayBeDone, string text, Exception? inner)
    : IOException(text, inner)
{
    /// <summary>The node.</summary>
    public string Address { get; } = address;

    /// <summary>Whether the request may have been carried out.</summary>
    public bool MayBeDone { get; } = mayBeDone;

    /// <summary>Status of the answer; 0 without one.</summary>
    public HttpStatusCode Status { get; init; }

    /// <summary>The body of the reply.</summary>
    public byte[] Body { get; init; } = [];

    /// <summary>Converts this to a command error.</summary>
    public CommandException ToCommand(string node) => problem is not null
        ? CommandException.FromMessage(
            (ExitCode)problem.ExitCode, problem.Detail, problem.Advice, problem.Reason)
        : new CommandException(ExitCode.TimedOut, $"node {node} ({Address}) does not answer: {Message}");
}
