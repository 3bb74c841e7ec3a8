using System.Net;
using System.Net.Http.Headers;
using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using System.Text.Json;

namespace Ublk.Client;

/// <summary>
/// One request and its reply, on a connection of their own. HttpClient would repeat a request whose
/// connection closes without a reply; here it gets no second connection, so no order is sent twice.
/// </summary>
internal sealed class Exchange : IDisposable
{
    private readonly Daemon _daemon;
    private readonly Call _call;
    private readonly HttpMessageInvoker _http;
    private Stream? _unused;
    private HttpResponseMessage? _response;

    /// <summary>Takes over a connection.</summary>
    public Exchange(Daemon daemon, Stream connection, Call call)
    {
        (_daemon, _unused, _call) = (daemon, connection, call);
        _http = new HttpMessageInvoker(new SocketsHttpHandler
        {
            UseProxy = false,
            UseCookies = false,
            AllowAutoRedirect = false,
            // An event stream never ends, so there is no use in reading on when its reader leaves.
            MaxResponseDrainSize = 0,
            ConnectCallback = (_, _) => new(
                Interlocked.Exchange(ref _unused, null) ?? throw new IOException("it closed the connection")),
        });
    }

    public void Dispose()
    {
        _response?.Dispose();
        _http.Dispose();
        Interlocked.Exchange(ref _unused, null)?.Dispose();
    }

    /// <summary>Sends the request, and returns once the headers of a successful reply have arrived.</summary>
    public async Task SendAsync(CancellationToken cancellationToken)
    {
        // The connection is open, and encrypted where it must be: the scheme and the host choose nothing.
        using var request = new HttpRequestMessage(_call.Method, $"http://localhost/{_call.Path}");
        if (_call.Body is { } body)
        {
            request.Content = new ReadOnlyMemoryContent(body.Bytes);
            request.Content.Headers.ContentType = new MediaTypeHeaderValue(body.Type);
        }

        _response = await WhileConnectedAsync(_http.SendAsync(request, cancellationToken))
            .ConfigureAwait(false);
        if (!_response.IsSuccessStatusCode)
        {
            throw _response.Content.Headers.ContentType?.MediaType == "application/problem+json"
                ? Refusal(await ReadAsync<Problem>(cancellationToken).ConfigureAwait(false))
                : Unanswered($"replied with HTTP status {(int)_response.StatusCode}, unlike a qublk daemon");
        }
    }

    /// <summary>Reads the reply's body.</summary>
    public async Task<T> ReadAsync<T>(CancellationToken cancellationToken) => Parse<T>(
        await WhileConnectedAsync(_response!.Content.ReadAsStringAsync(cancellationToken))
            .ConfigureAwait(false));

    /// <summary>Reads a volume's data. Without a length, a reply that was cut off would look whole.</summary>
    public Task<byte[]> ReadBytesAsync(CancellationToken cancellationToken) =>
        _response!.Content.Headers is { ContentType.MediaType: Body.PlainBytes, ContentLength: not null }
            ? WhileConnectedAsync(_response.Content.ReadAsByteArrayAsync(cancellationToken))
            : throw Unanswered("did not reply with a volume's bytes");

    /// <summary>Reads server-sent events as they arrive. Their end is always a failure.</summary>
    public async IAsyncEnumerable<T> StreamAsync<T>(
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        Stream body = await _response!.Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false);
        IAsyncEnumerator<SseItem<string>> items =
            SseParser.Create(body).EnumerateAsync(cancellationToken).GetAsyncEnumerator(cancellationToken);
        await using var owned = items.ConfigureAwait(false);
        while (await WhileConnectedAsync(items.MoveNextAsync().AsTask()).ConfigureAwait(false))
        {
            if (items.Current.EventType == "problem")
            {
                throw Refusal(Parse<Problem>(items.Current.Data));
            }

            if (items.Current.EventType == SseParser.EventTypeDefault)
            {
                yield return Parse<T>(items.Current.Data);
            }
        }

        throw Unanswered("closed the event stream");
    }

    private async Task<T> WhileConnectedAsync<T>(Task<T> work)
    {
        try
        {
            return await work.ConfigureAwait(false);
        }
        catch (Exception lost) when (lost is HttpRequestException or IOException)
        {
            throw Unanswered($"disconnected ({lost.GetBaseException().Message.TrimEnd('.')})", lost);
        }
    }

    private T Parse<T>(string json)
    {
        try
        {
            return ClientJson.Read<T>(json);
        }
        catch (JsonException wrong)
        {
            throw Unanswered($"sent an unreadable reply ({wrong.Message.TrimEnd('.')})", wrong);
        }
    }

    private ClusterException Refusal(Problem problem) =>
        new(Math.Max(problem.ExitCode, ExitCodes.Failure), problem.Detail ?? $"{_daemon.Name} refused")
        {
            Problem = problem,

            // With Retry-After, the node says that it has not begun.
            IsOutcomeUnknown = _call.IsOrder && _response is { StatusCode: HttpStatusCode.GatewayTimeout } or
                { StatusCode: HttpStatusCode.ServiceUnavailable, Headers.RetryAfter: null },
        };

    private ClusterException Unanswered(string what, Exception? cause = null) => new(
        ExitCodes.Failure,
        $"the daemon at {_daemon.Name} {what}{(_call.IsOrder ? "; the order may have taken effect" : "")}",
        cause)
    {
        IsOutcomeUnknown = _call.IsOrder,
    };
}
