using System.Net;
using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.ControlPlane.Client;

/// <summary>
/// HTTP over a link to a daemon. Every failure becomes a <see cref="CommandException"/>, with the exit code
/// that the daemon sent, if that code is known.
/// </summary>
internal sealed class AdminConnection : IDisposable
{
    // Marks a request that has already opened a connection.
    private const string Connected = "qublk.connected";

    // Further reads and writes wait for one; a remote listener lets a host have 64.
    private const int MaxKeptConnections = 16;

    private readonly HttpClient _http;
    private readonly HttpClient _bulk;
    private readonly IAdminLink _link;
    private bool _hasAsked;

    /// <summary>Creates the HTTP client without connecting.</summary>
    /// <param name="link">The way to the daemon; disposed with the connection.</param>
    public AdminConnection(IAdminLink link)
    {
        _link = link;

        // Exactly one connection per request: if the daemon received a request and then died, HttpClient must
        // not silently send it again.
        _http = ClientOf(TimeSpan.Zero, (context, cancellationToken) =>
            context.InitialRequestMessage.Options.TryAdd(Connected, true)
                ? link.ConnectAsync(cancellationToken)
                : throw new IOException("it closed the connection"));

        // A range may be read or written twice, and a handshake for each would cost more than its bytes.
        _bulk = ClientOf(
            Timeout.InfiniteTimeSpan, (_, cancellationToken) => link.ConnectAsync(cancellationToken));
    }

    public void Dispose()
    {
        _http.Dispose();
        _bulk.Dispose();
        _link.Dispose();
    }

    /// <summary>Sends a request where neither it nor its reply has a body.</summary>
    /// <param name="path">Path of the resource.</param>
    public async Task TellAsync(HttpMethod method, string path, CancellationToken cancellationToken)
    {
        using HttpResponseMessage response = await AskAsync(_http, method, path, null, cancellationToken);
    }

    /// <summary>Reads a reply of plain bytes over a kept connection, and returns its length.</summary>
    /// <param name="buffer">As long as the reply may be.</param>
    public async Task<int> GetBytesAsync(
        HttpMethod method, string path, HttpContent? body, Memory<byte> buffer, int leastBytes,
        CancellationToken cancellationToken)
    {
        using HttpResponseMessage response = await AskAsync(_bulk, method, path, body, cancellationToken);
        long length = response.Content.Headers.ContentLength ?? 0;
        if (length < leastBytes || length > buffer.Length)
        {
            throw Stranger($"it did not reply with {buffer.Length} bytes");
        }

        try
        {
            Stream reply = await response.Content.ReadAsStreamAsync(cancellationToken);
            await reply.ReadExactlyAsync(buffer[..(int)length], cancellationToken);
            return (int)length;
        }
        catch (Exception failure) when (failure is HttpRequestException or IOException)
        {
            throw Broken(failure.Message);
        }
    }

    /// <summary>Sends plain bytes over a connection that is kept. They may arrive twice.</summary>
    public async Task PutBytesAsync(
        string path, ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        var body = new ReadOnlyMemoryContent(bytes);
        body.Headers.ContentType = new(AdminMedia.BytesType);
        using HttpResponseMessage response =
            await AskAsync(_bulk, HttpMethod.Put, path, body, cancellationToken);
    }

    /// <summary>Sends a request and returns the reply.</summary>
    /// <param name="body">The body; null for none.</param>
    /// <param name="cancellationToken">Cancels the wait; the request may still be carried out.</param>
    public async Task<T> SendAsync<T>(
        HttpMethod method, string path, HttpContent? body, JsonTypeInfo<T> answer,
        CancellationToken cancellationToken)
    {
        using HttpResponseMessage response = await AskAsync(_http, method, path, body, cancellationToken);
        return Read(await TextOfAsync(response, cancellationToken), answer);
    }

    /// <summary>Streams events as they arrive, until the daemon stops.</summary>
    /// <param name="path">Path of the request.</param>
    /// <param name="cancellationToken">Cancels the stream.</param>
    public async IAsyncEnumerable<T> StreamAsync<T>(
        string path, JsonTypeInfo<T> type, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        using HttpResponseMessage response = await AskAsync(
            _http, HttpMethod.Get, path, null, cancellationToken);
        using Stream stream = await response.Content.ReadAsStreamAsync(cancellationToken);
        IAsyncEnumerator<SseItem<string>> items =
            SseParser.Create(stream).EnumerateAsync(cancellationToken).GetAsyncEnumerator(cancellationToken);
        await using var owned = items;
        while (await NextAsync(items))
        {
            if (items.Current.EventType == AdminMedia.ProblemEvent)
            {
                throw Refusal(Read(items.Current.Data, AdminJson.Line.Problem));
            }

            yield return Read(items.Current.Data, type);
        }

        throw Lost("it closed the event stream");
    }

    private HttpClient ClientOf(
        TimeSpan connectionLife,
        Func<SocketsHttpConnectionContext, CancellationToken, ValueTask<Stream>> connect) =>
        new(_link.Handler ?? new SocketsHttpHandler
        {
            UseProxy = false,
            UseCookies = false,
            AllowAutoRedirect = false,
            PooledConnectionLifetime = connectionLife,
            MaxConnectionsPerServer = connectionLife == TimeSpan.Zero ? int.MaxValue : MaxKeptConnections,
            ConnectCallback = connect,
        })
        {
            // The host name is ignored: the link makes every connection, and encrypts it if need be.
            BaseAddress = new Uri("http://localhost"),
            // Some operations take long; the operator can cancel the wait.
            Timeout = Timeout.InfiniteTimeSpan,
        };

    // Returns once the response headers arrive; throws unless the status is a success.
    private async Task<HttpResponseMessage> AskAsync(
        HttpClient http, HttpMethod method, string path, HttpContent? body,
        CancellationToken cancellationToken)
    {
        using HttpContent? sent = body;
        HttpResponseMessage response = await SendOnceAsync(http, method, path, body, cancellationToken);

        // Only a node that has not begun the request, or has answered a read from an unconfirmed copy, is
        // passed over. The latter only at first: a drill's command must stay with its coordinator.
        bool isFirst = !Interlocked.Exchange(ref _hasAsked, true);
        bool IsPassedOver() => (isFirst && response.Headers.Contains(AdminMedia.StaleHeader)) ||
            response is { StatusCode: HttpStatusCode.ServiceUnavailable, Headers.RetryAfter: not null };
        for (int tried = 1; IsPassedOver() && _link.TryAnother(tried); tried++)
        {
            response.Dispose();
            response = await SendOnceAsync(http, method, path, body, cancellationToken);
        }

        if (response.IsSuccessStatusCode)
        {
            return response;
        }

        using HttpResponseMessage owned = response;
        throw response.Content.Headers.ContentType?.MediaType == AdminMedia.ProblemType
            ? Refusal(Read(await TextOfAsync(response, cancellationToken), AdminJson.Line.Problem))
            : Stranger($"it replied with HTTP status {(int)response.StatusCode}");
    }

    private async Task<HttpResponseMessage> SendOnceAsync(
        HttpClient http, HttpMethod method, string path, HttpContent? body,
        CancellationToken cancellationToken)
    {
        try
        {
            // Not disposed: that would dispose of the body, which another node may need.
            return await http.SendAsync(
                new HttpRequestMessage(method, path) { Content = body },
                HttpCompletionOption.ResponseHeadersRead, cancellationToken);
        }
        catch (HttpRequestException failure)
        {
            // Its own message names the placeholder host, or says only that an error occurred.
            string why = failure.GetBaseException().Message;
            throw failure.InnerException as CommandException ?? (http == _bulk ? Broken(why) : Lost(why));
        }
    }

    private async Task<string> TextOfAsync(
        HttpResponseMessage response, CancellationToken cancellationToken)
    {
        try
        {
            return await response.Content.ReadAsStringAsync(cancellationToken);
        }
        catch (Exception failure) when (failure is HttpRequestException or IOException)
        {
            throw Lost(failure.Message);
        }
    }

    private async Task<bool> NextAsync(IAsyncEnumerator<SseItem<string>> items)
    {
        try
        {
            return await items.MoveNextAsync();
        }
        catch (Exception failure) when (failure is HttpRequestException or IOException)
        {
            throw Lost(failure.Message);
        }
    }

    private T Read<T>(string json, JsonTypeInfo<T> type)
    {
        try
        {
            return JsonSerializer.Deserialize(json, type) ?? throw Stranger("it replied with null");
        }
        catch (JsonException wrong)
        {
            throw Stranger(wrong.Message);
        }
    }

    private CommandException Refusal(Problem problem)
    {
        var code = (ExitCode)problem.ExitCode;
        var refusal = CommandException.FromMessage(
            Enum.IsDefined(code) && code != ExitCode.Success ? code : ExitCode.Failure,
            problem.Detail, problem.Advice, problem.Reason);
        if (!IsUnknownThere(problem))
        {
            return refusal;
        }

        return new CommandException(refusal.Code,
            $"the daemon at {_link.Place} runs an older program, which cannot do this ({refusal.Problem}); " +
            "nothing was changed",
            "update it first, see 'qublk upgrade plan'")
        {
            Reason = problem.Reason,
        };
    }

    // This client sends only the routes and members of its own release.
    private static bool IsUnknownThere(Problem problem) => problem.ExitCode == (int)ExitCode.Usage &&
        ((HttpStatusCode)problem.Status is HttpStatusCode.NotFound or HttpStatusCode.MethodNotAllowed ||
        IsRefusalOfBody(problem.Detail));

    // The words of RequestReader, which must not change: these refusals have no reason of their own.
    private static bool IsRefusalOfBody(string detail) =>
        detail.StartsWith("there is no member '", StringComparison.Ordinal) ||
        detail.EndsWith(" takes no body; send none", StringComparison.Ordinal);

    private CommandException Broken(string why) =>
        new(ExitCode.Failure, $"the daemon at {_link.Place} disconnected ({why})", "see 'qublk status'");

    private CommandException Lost(string why) => new(ExitCode.Failure,
        $"the daemon at {_link.Place} disconnected without a reply ({why}); " +
        "the request may have been carried out, see 'qublk status'");

    private CommandException Stranger(string why) => new(ExitCode.Failure,
        $"the process at {_link.Place} is not a qublk daemon, or is a different version ({why})");
}
