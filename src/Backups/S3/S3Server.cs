using System.Buffers;
using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Polly;
using Polly.Retry;
using Ublk.Common;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups.S3;

/// <summary>Sends signed requests to one endpoint, and repeats them. Thread-safe.</summary>
internal sealed class S3Server : IDisposable
{
    // The pauses double from a quarter of a second: two minutes in all, enough for a server's restart.
    private const int Retries = 10;

    // An endpoint that has never answered is more likely mistyped than busy.
    private const int RetriesOfUnknown = 2;
    private const int SlowestBytesPerSecond = 8 << 10;

    // The largest object is a manifest, whose lines have up to 74 bytes.
    private const int MaxBodyBytes = Chunks.ChunkLayout.MaxChunks * 80;

    private const int SliceBytes = 64 << 10, UsualBodyBytes = 32 << 20;

    private static readonly TimeSpan s_connectLimit = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan s_stallLimit = TimeSpan.FromSeconds(50);

    private readonly S3Credentials _credentials;
    private readonly TimeProvider _time;
    private readonly HttpMessageInvoker _http;
    private readonly ResiliencePipeline _retrying;
    private volatile bool _hasAnswered;
    private volatile string _region;

    /// <summary>Sends nothing yet.</summary>
    /// <exception cref="CommandException">The certificate authorities cannot be read.</exception>
    public S3Server(S3Credentials credentials, TimeProvider time)
    {
        _credentials = credentials;
        _time = time;
        _region = credentials.Region.ToLowerInvariant();
        X509ChainPolicy? authorities =
            credentials.Endpoint.Scheme == Uri.UriSchemeHttps ? Authorities() : null;
        _http = new HttpMessageInvoker(new SocketsHttpHandler
        {
            // Only the endpoint that the operator named gets the data.
            AllowAutoRedirect = false,
            UseCookies = false,
            UseProxy = !credentials.Endpoint.IsLoopback,
            ConnectTimeout = s_connectLimit,
            PooledConnectionLifetime = TimeSpan.FromMinutes(10), // Follows a name to its new address.
            ActivityHeadersPropagator = null,
            SslOptions = { CertificateChainPolicy = authorities },
        });
        _retrying = new ResiliencePipelineBuilder { TimeProvider = time }.AddRetry(new RetryStrategyOptions
        {
            ShouldHandle = attempt => ValueTask.FromResult(
                attempt.Outcome.Exception is S3Exception { IsPassing: true } &&
                (_hasAnswered || attempt.AttemptNumber < RetriesOfUnknown)),
            BackoffType = DelayBackoffType.Exponential, UseJitter = true, MaxRetryAttempts = Retries,
            Delay = TimeSpan.FromMilliseconds(250), MaxDelay = TimeSpan.FromSeconds(30),
        }).Build();
    }

    /// <summary>Returns a good reply, or one that says that the object is absent or archived.</summary>
    /// <param name="method">GET, PUT or DELETE: each may be repeated.</param>
    /// <param name="target">Path and query, escaped.</param>
    /// <param name="body">What a PUT stores.</param>
    /// <param name="part">What a GET wants; null for all.</param>
    /// <param name="window">Where each attempt waits for its turn; null to send at once.</param>
    /// <exception cref="S3Exception">Its message says what the server does.</exception>
    public async Task<S3Reply> SendAsync(
        HttpMethod method, string target, ReadOnlyMemory<byte> body, ByteRange? part, S3Window? window,
        CancellationToken cancellationToken)
    {
        int attempts = 0, stalls = 0;
        Task<S3Reply> TryAsync(string region, CancellationToken token) =>
            window?.RunAsync(() => TryNowAsync(region, token), token) ?? TryNowAsync(region, token);

        async Task<S3Reply> TryNowAsync(string region, CancellationToken token)
        {
            // Buffers on the way hide how a slow upload advances, so it gets more time after each stall.
            TimeSpan patience = TimeSpan.FromSeconds(Math.Min(
                s_stallLimit.TotalSeconds * (1 << Math.Min(stalls, Retries)),
                s_stallLimit.TotalSeconds + (body.Length / SlowestBytesPerSecond)));
            using var stall = new CancellationTokenSource(patience, _time);
            void Advance() => stall.CancelAfter(patience);
            using HttpRequestMessage request = Signed(method, target, body, region, Advance);
            request.Headers.Range =
                part is { } range ? new RangeHeaderValue(range.OffsetBytes, range.EndBytes - 1) : null;

            // A server that refuses an upload may hang up without reading it. Asked first, it says why.
            request.Headers.ExpectContinue = attempts++ > 0 && !body.IsEmpty;
            try
            {
                return await ExchangeAsync(request, Advance, stall.Token, token);
            }
            finally
            {
                stalls += stall.IsCancellationRequested ? 1 : 0;
            }
        }

        return await _retrying.ExecuteAsync(
            async token =>
            {
                // Most servers want the region in lower case, however it is written; some compare it exactly.
                string region = _region;
                S3Reply reply = await TryAsync(region, token);
                if (region != _credentials.Region && reply.IsUnauthorized &&
                    await TryAsync(_credentials.Region, token) is { IsUnauthorized: false } accepted)
                {
                    reply = accepted;
                    _region = accepted.IsGood ? _credentials.Region : region;
                }

                // The object ends before that part.
                if (part is not null && reply.Status == HttpStatusCode.RequestedRangeNotSatisfiable)
                {
                    return new S3Reply(HttpStatusCode.OK, [], HasTag: true, Region: null);
                }

                if (target.Contains("?list-type=", StringComparison.Ordinal) && reply.IsBrokenList)
                {
                    throw new S3Exception("sends no complete list: its XML is broken") { IsPassing = true };
                }

                if (method == HttpMethod.Put && reply.IsLateError)
                {
                    throw new S3Exception("reports an error after it has accepted the request")
                    {
                        IsPassing = true,
                    };
                }

                return reply.IsGood || reply.IsNoSuchKey || reply.IsArchived ? reply
                    : throw reply.Refusal(_credentials);
            },
            cancellationToken);
    }

    public void Dispose() => _http.Dispose();

    private static async Task<byte[]> ReadAsync(HttpContent content, Action advance, CancellationToken ended)
    {
        long? length = content.Headers.ContentLength;
        using var body = new MemoryStream((int)Math.Min(length ?? 0, UsualBodyBytes));
        await using Stream source = await content.ReadAsStreamAsync(ended);
        using IMemoryOwner<byte> slice = MemoryPool<byte>.Shared.Rent(SliceBytes);
        for (int bytes; (bytes = await source.ReadAsync(slice.Memory, ended)) > 0; advance())
        {
            if ((length ?? body.Length + bytes) > MaxBodyBytes)
            {
                throw new HttpRequestException(HttpRequestError.ConfigurationLimitExceeded);
            }

            body.Write(slice.Memory.Span[..bytes]);
        }

        return body.Length == body.Capacity ? body.GetBuffer() : body.ToArray();
    }

    private HttpRequestMessage Signed(
        HttpMethod method, string target, ReadOnlyMemory<byte> body, string region, Action advance)
    {
        var request = new HttpRequestMessage(method, new Uri(_credentials.Endpoint, target));
        if (method == HttpMethod.Put)
        {
            // The one checksum that every store knows. Buckets with Object Lock require it.
#pragma warning disable CA5351 // It guards against accidents only.
            byte[] md5 = MD5.HashData(body.Span);
#pragma warning restore CA5351
            request.Content = new WatchedContent(body, advance) { Headers = { ContentMD5 = md5 } };
        }

        S3Signature.Sign(request, body.Span, _credentials, region, _time.GetUtcNow());
        return request;
    }

    private async Task<S3Reply> ExchangeAsync(
        HttpRequestMessage request, Action advance, CancellationToken stalled,
        CancellationToken cancellationToken)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(stalled, cancellationToken);
        try
        {
            using HttpResponseMessage response = await _http.SendAsync(request, either.Token);
            _hasAnswered = true;
            advance();
            return new S3Reply(
                response.StatusCode, await ReadAsync(response.Content, advance, either.Token),
                response.Headers.NonValidated.Contains("ETag"),
                response.Headers.TryGetValues("x-amz-bucket-region", out var region) ? region.First() : null);
        }
        catch (Exception e) when (e is HttpRequestException or IOException or OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw Unanswered(e);
        }
    }

    private S3Exception Unanswered(Exception failure)
    {
        string cause = failure.GetBaseException().Message.TrimEnd('.'), file = _credentials.FilePath;
        Uri endpoint = _credentials.Endpoint;
        IWebProxy proxies = HttpClient.DefaultProxy;
        string way = endpoint.IsLoopback || proxies.IsBypassed(endpoint) ||
            proxies.GetProxy(endpoint) is not { } proxy
            ? "" : $" (through the proxy {proxy.Authority}; no_proxy={endpoint.Host} avoids that)";
        cause += way;
        return failure switch
        {
            OperationCanceledException => new($"does not answer in time{way}") { IsPassing = true },
            HttpRequestException { HttpRequestError: HttpRequestError.ConfigurationLimitExceeded } =>
                new("answers with more bytes than any object of a repository has"),
            _ when _hasAnswered => new($"does not answer: {cause}") { IsPassing = true },
            HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError } => new(
                $"fails the handshake of TLS: {cause}; check the endpoint in {file}, and for an authority " +
                "of your own add 'ca_bundle = FILE'") { IsPassing = true },
            _ => new($"does not answer: {cause}; check the endpoint in {file}") { IsPassing = true },
        };
    }

    private X509ChainPolicy Authorities()
    {
        try
        {
            return HostAuthorities.Policy(_credentials.Authorities);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException)
        {
            throw new CommandException(ExitCode.Usage,
                $"cannot read the certificate authorities: {e.Message.TrimEnd('.')}",
                $"name a PEM file as ca_bundle in {_credentials.FilePath}");
        }
    }

    // Tells of each slice that the connection has taken.
    private sealed class WatchedContent(ReadOnlyMemory<byte> body, Action advance) : HttpContent
    {
        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            SerializeToStreamAsync(stream, context, CancellationToken.None);

        protected override async Task SerializeToStreamAsync(
            Stream stream, TransportContext? context, CancellationToken cancellationToken)
        {
            for (int at = 0; at < body.Length; at += SliceBytes)
            {
                await stream.WriteAsync(body[at..Math.Min(body.Length, at + SliceBytes)], cancellationToken);
                advance();
            }
        }

        protected override bool TryComputeLength(out long length)
        {
            length = body.Length;
            return true;
        }
    }
}
