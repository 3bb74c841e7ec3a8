using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Http;
using Ublk.Node.Contracts;

namespace Ublk.Node.Daemon;

/// <summary>One request to the API, while it is answered.</summary>
/// <param name="context">The request and its answer.</param>
/// <param name="operations">What carries it out.</param>
/// <param name="ended">Nobody waits for the answer any more.</param>
/// <param name="stopping">The same, or the daemon is to stop.</param>
internal sealed class AdminCall(
    HttpContext context, IClusterOperations operations, CancellationToken ended, CancellationToken stopping)
{
    /// <summary>The type of errors. Source: RFC 9457, 3.</summary>
    public const string ProblemType = "application/problem+json";

    /// <summary>The kind of the event that tells an error.</summary>
    public const string ProblemEvent = "problem";

    private const string JsonType = "application/json";

    public IClusterOperations Operations { get; } = operations;

    /// <summary>Ends when nobody waits for the answer any more.</summary>
    public CancellationToken Ended { get; } = ended;

    /// <summary>Ends also when the daemon is to stop: for waits that change nothing.</summary>
    public CancellationToken Stopping { get; } = stopping;

    /// <summary>The volume that the path names.</summary>
    public string Volume => RequestRules.Volume(PathValue("name"));

    /// <summary>The node that the path names.</summary>
    public string Node => RequestRules.Node(PathValue("name"));

    /// <summary>The token that the path names.</summary>
    public string Token => RequestRules.Token(PathValue("id"));

    /// <summary>The replica that the path names.</summary>
    public uint Replica => RequestRules.Replica(PathValue("id"));

    /// <summary>The job that the path names.</summary>
    public ulong Job => RequestRules.Job(PathValue("id"));

    /// <summary>The value of "after"; null where there is none.</summary>
    public ulong? After => context.Request.Query.TryGetValue("after", out var after)
        ? RequestRules.After(after) : null;

    /// <summary>Answers with JSON.</summary>
    /// <param name="status">Status code of HTTP.</param>
    /// <param name="value">The answer.</param>
    /// <param name="type">Its type.</param>
    public Task AnswerAsync<T>(int status, T value, JsonTypeInfo<T> type) =>
        AnswerAsync(context.Response, status, JsonType,
            JsonSerializer.SerializeToUtf8Bytes(value, AdminJson.ToShow(type)));

    /// <summary>Answers with a JSON document.</summary>
    /// <param name="document">The document.</param>
    public Task AnswerAsync(byte[] document) =>
        AnswerAsync(context.Response, StatusCodes.Status200OK, JsonType, document);

    /// <summary>Answers that it is done.</summary>
    public void AnswerNothing() => context.Response.StatusCode = StatusCodes.Status204NoContent;

    /// <summary>Answers with an error.</summary>
    /// <param name="response">Where to.</param>
    /// <param name="problem">The error.</param>
    public static Task AnswerAsync(HttpResponse response, Problem problem) =>
        AnswerAsync(response, problem.Status, ProblemType,
            JsonSerializer.SerializeToUtf8Bytes(problem, AdminJson.Shown.Problem));

    /// <summary>
    /// Answers with events as they come (text/event-stream). Source: WHATWG HTML, 9.2. The first bytes go out
    /// at once, so that who asked knows that it listens. An error later on is an event of kind "problem", the
    /// last one.
    /// </summary>
    /// <param name="events">The events.</param>
    /// <param name="problemOf">Makes an error an answer.</param>
    public async Task StreamAsync(
        IAsyncEnumerable<EventView> events, Func<Exception, Problem> problemOf)
    {
        HttpResponse response = context.Response;
        IAsyncEnumerator<EventView> all = events.GetAsyncEnumerator(Stopping);
        await using var owned = all.ConfigureAwait(false);
        Task<bool> next = all.MoveNextAsync().AsTask();
        if (next.IsFaulted)
        {
            await next.ConfigureAwait(false);
        }

        response.ContentType = "text/event-stream";
        response.Headers.CacheControl = "no-store";
        await response.Body.FlushAsync(Stopping).ConfigureAwait(false);
        try
        {
            while (await next.ConfigureAwait(false))
            {
                string json = JsonSerializer.Serialize(all.Current, AdminJson.Line.EventView);
                await response.WriteAsync($"id: {all.Current.Id}\ndata: {json}\n\n", Stopping)
                    .ConfigureAwait(false);
                next = all.MoveNextAsync().AsTask();
            }
        }
        catch (Exception failure) when (failure is not OperationCanceledException)
        {
            string json = JsonSerializer.Serialize(problemOf(failure), AdminJson.Line.Problem);
            await response.WriteAsync($"event: {ProblemEvent}\ndata: {json}\n\n", Stopping)
                .ConfigureAwait(false);
        }
    }

    /// <summary>The body of the request.</summary>
    /// <param name="type">Its type.</param>
    public Task<T> ReadAsync<T>(JsonTypeInfo<T> type) =>
        RequestReader.ReadAsync(context.Request, type, Ended);

    private static Task AnswerAsync(HttpResponse response, int status, string type, byte[] json)
    {
        response.StatusCode = status;
        response.ContentType = type;
        response.ContentLength = json.Length;
        return response.Body.WriteAsync(json, 0, json.Length);
    }

    private string? PathValue(string name) => context.Request.RouteValues[name] as string;
}
