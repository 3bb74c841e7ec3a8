using System.Net;
using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Daemon;

namespace Ublk.Node.Cli;

/// <summary>
/// HTTP over a link to a daemon. Every failure becomes a <see cref="CommandException"/>, with the exit code
/// that the daemon sent, if that code is known.
/// </summary>
internal sealed class AdminConnection : IDisposable
{
    // Marks a request that has already opened a connection.
    private const string Connected = "qublk.connected";

    private readonly HttpClient _http;
    private readonly IAdminLink _link;
    private bool _hasAsked;

    /// <summary>Creates the HTTP client without connecting.</summary>
    /// <param name="link">The way to the daemon; disposed with the connection.</param>
    public AdminConnection(IAdminLink link)
    {
        _link = link;
        _http = new HttpClient(new SocketsHttpHandler
        {
            UseProxy = false,
            UseCookies = false,
            AllowAutoRedirect = false,
            // Exactly one connection per request: if the daemon received a request and then died, HttpClient
            // must not silently send it again.
            PooledConnectionLifetime = TimeSpan.Zero,
            ConnectCallback = (context, cancellationToken) =>
                context.InitialRequestMessage.Options.TryAdd(Connected, true)
                    ? link.ConnectAsync(cancellationToken)
                    : throw new IOException("it closed the connection"),
        })
        {
            // The host name is ignored: the link makes every connection, and encrypts it if need be.
            BaseAddress = new Uri("http://localhost/v1/"),
            // Some operations take long; the operator can cancel the wait.
            Timeout = Timeout.InfiniteTimeSpan,
        };
    }

    public void Dispose()
    {
        _http.Dispose();
        _link.Dispose();
    }

    /// <summary>Sends a DELETE request.</summary>
    /// <param name="path">Path of the resource.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task DeleteAsync(string path, CancellationToken cancellationToken)
    {
        using HttpResponseMessage response = await AskAsync(
            HttpMethod.Delete, path, null, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Sends a request and returns the reply.</summary>
    /// <param name="method">The HTTP method.</param>
    /// <param name="path">Path after the API version prefix.</param>
    /// <param name="body">The body; null for none.</param>
    /// <param name="answer">Type of the answer.</param>
    /// <param name="cancellationToken">Cancels the wait; the request may still be carried out.</param>
    public async Task<T> SendAsync<T>(
        HttpMethod method, string path, HttpContent? body, JsonTypeInfo<T> answer,
        CancellationToken cancellationToken)
    {
        using HttpResponseMessage response = await AskAsync(method, path, body, cancellationToken)
            .ConfigureAwait(false);
        return Read(await TextOfAsync(response, cancellationToken).ConfigureAwait(false), answer);
    }

    /// <summary>Streams events as they arrive, until the daemon stops.</summary>
    /// <param name="path">Path of the request.</param>
    /// <param name="type">Type of an event.</param>
    /// <param name="cancellationToken">Cancels the stream.</param>
    public async IAsyncEnumerable<T> StreamAsync<T>(
        string path, JsonTypeInfo<T> type, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        using HttpResponseMessage response = await AskAsync(
            HttpMethod.Get, path, null, cancellationToken).ConfigureAwait(false);
        using Stream stream = await response.Content.ReadAsStreamAsync(cancellationToken)
            .ConfigureAwait(false);
        IAsyncEnumerator<SseItem<string>> items =
            SseParser.Create(stream).EnumerateAsync(cancellationToken).GetAsyncEnumerator(cancellationToken);
        await using var owned = items.ConfigureAwait(false);
        while (await NextAsync(items).ConfigureAwait(false))
        {
            if (items.Current.EventType == AdminCall.ProblemEvent)
            {
                throw Refusal(Read(items.Current.Data, AdminJson.Line.Problem));
            }

            yield return Read(items.Current.Data, type);
        }

        throw Lost("it closed the event stream");
    }

    // Returns once the response headers arrive; throws unless the status is a success.
    private async Task<HttpResponseMessage> AskAsync(
        HttpMethod method, string path, HttpContent? body, CancellationToken cancellationToken)
    {
        using HttpContent? sent = body;
        HttpResponseMessage response =
            await SendOnceAsync(method, path, body, cancellationToken).ConfigureAwait(false);

        // Only a node that has not begun the request, or has answered a read from an unconfirmed copy, is
        // passed over. The latter only at first: a drill's command must stay with its coordinator.
        bool isFirst = !Interlocked.Exchange(ref _hasAsked, true);
        bool IsPassedOver() => (isFirst && response.Headers.Contains(AdminCall.StaleHeader)) ||
            response is { StatusCode: HttpStatusCode.ServiceUnavailable, Headers.RetryAfter: not null };
        for (int tried = 1; IsPassedOver() && _link.TryAnother(tried); tried++)
        {
            response.Dispose();
            response = await SendOnceAsync(method, path, body, cancellationToken).ConfigureAwait(false);
        }

        if (response.IsSuccessStatusCode)
        {
            return response;
        }

        using HttpResponseMessage owned = response;
        throw response.Content.Headers.ContentType?.MediaType == AdminCall.ProblemType
            ? Refusal(Read(
                await TextOfAsync(response, cancellationToken).ConfigureAwait(false), AdminJson.Line.Problem))
            : Stranger($"it replied with HTTP status {(int)response.StatusCode}");
    }

    private async Task<HttpResponseMessage> SendOnceAsync(
        HttpMethod method, string path, HttpContent? body, CancellationToken cancellationToken)
    {
        try
        {
            // Not disposed: that would dispose of the body, which another node may need.
            return await _http.SendAsync(
                new HttpRequestMessage(method, path) { Content = body },
                HttpCompletionOption.ResponseHeadersRead, cancellationToken).ConfigureAwait(false);
        }
        catch (HttpRequestException failure)
        {
            throw failure.InnerException as CommandException ?? Lost(failure.Message);
        }
    }

    private async Task<string> TextOfAsync(
        HttpResponseMessage response, CancellationToken cancellationToken)
    {
        try
        {
            return await response.Content.ReadAsStringAsync(cancellationToken).ConfigureAwait(false);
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
            return await items.MoveNextAsync().ConfigureAwait(false);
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

    private static CommandException Refusal(Problem problem)
    {
        var code = (ExitCode)problem.ExitCode;
        return new CommandException(
            Enum.IsDefined(code) && code != ExitCode.Success ? code : ExitCode.Failure, problem.Detail);
    }

    private CommandException Lost(string why) => new(ExitCode.Failure,
        $"the daemon at {_link.Place} disconnected without a reply ({why}); the request may have been " +
        "carried out, see 'qublk status'");

    private CommandException Stranger(string why) => new(ExitCode.Failure,
        $"the process at {_link.Place} is not a qublk daemon, or is a different version ({why})");
}
