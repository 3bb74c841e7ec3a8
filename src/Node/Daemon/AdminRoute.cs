using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Http;

namespace Ublk.Node.Daemon;

/// <summary>One thing that the API can be asked.</summary>
/// <param name="Method">Method of HTTP.</param>
/// <param name="Path">Path, with names in braces.</param>
/// <param name="Status">Status code of an answer when all is well.</param>
/// <param name="Handle">Answers.</param>
internal sealed record AdminRoute(string Method, string Path, int Status, Func<AdminCall, Task> Handle)
{
    /// <summary>Type of the body; null for none.</summary>
    public JsonTypeInfo? Request { get; init; }

    /// <summary>Type of the answer; null for none, or another than JSON of a type.</summary>
    public JsonTypeInfo? Answer { get; init; }

    /// <summary>Whether it has "after" in its query; there is nothing else.</summary>
    public bool HasAfter { get; init; }

    /// <summary>A question.</summary>
    public static AdminRoute Get<TAnswer>(
        string path, JsonTypeInfo<TAnswer> answer, Func<AdminCall, Task<TAnswer>> ask) =>
        Plain(HttpMethods.Get, path, StatusCodes.Status200OK, answer, ask);

    /// <summary>An order without more words.</summary>
    public static AdminRoute Post<TAnswer>(
        string path, int status, JsonTypeInfo<TAnswer> answer, Func<AdminCall, Task<TAnswer>> ask) =>
        Plain(HttpMethods.Post, path, status, answer, ask);

    /// <summary>An order with a body.</summary>
    /// <param name="method">Method of HTTP.</param>
    /// <param name="path">Path.</param>
    /// <param name="status">Status code of the answer.</param>
    /// <param name="request">Type of the body.</param>
    /// <param name="rules">Says what is wrong with it.</param>
    /// <param name="answer">Type of the answer.</param>
    /// <param name="ask">Has it carried out.</param>
    public static AdminRoute WithBody<TRequest, TAnswer>(
        string method, string path, int status, JsonTypeInfo<TRequest> request,
        Func<TRequest, TRequest> rules, JsonTypeInfo<TAnswer> answer,
        Func<AdminCall, TRequest, Task<TAnswer>> ask) =>
        new(method, path, status, async call =>
        {
            TRequest read = await call.ReadAsync(request).ConfigureAwait(false);
            TAnswer value = await ask(call, rules(read)).ConfigureAwait(false);
            await call.AnswerAsync(status, value, answer).ConfigureAwait(false);
        })
        {
            Request = request,
            Answer = answer,
        };

    /// <summary>Something is to be no more.</summary>
    public static AdminRoute Delete(string path, Func<AdminCall, Task> ask) =>
        new(HttpMethods.Delete, path, StatusCodes.Status204NoContent, async call =>
        {
            await ask(call).ConfigureAwait(false);
            call.AnswerNothing();
        });

    private static AdminRoute Plain<TAnswer>(
        string method, string path, int status, JsonTypeInfo<TAnswer> answer,
        Func<AdminCall, Task<TAnswer>> ask) =>
        new(method, path, status, async call => await call.AnswerAsync(
            status, await ask(call).ConfigureAwait(false), answer).ConfigureAwait(false))
        {
            Answer = answer,
        };
}
