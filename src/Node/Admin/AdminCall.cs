using System.Buffers;
using System.Text.Json;
using Microsoft.AspNetCore.Http;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Admin;

/// <summary>One API request in flight.</summary>
/// <param name="audit">Records it; null if it changes nothing.</param>
/// <param name="problemOf">Converts an error to a reply, and logs one that is not expected.</param>
/// <param name="ended">See <see cref="Ended"/>.</param>
internal sealed class AdminCall(
    HttpContext context, RequestAudit? audit, Func<Exception, Problem> problemOf, CancellationToken ended)
{
    /// <summary>Who sent the request.</summary>
    public Caller Caller => RequestAudit.CallerOf(context);

    /// <summary>
    /// Cancelled when the client disconnects; see also <see
    /// cref="ControlPlane.Contracts.Endpoint.EndsAtStop"/>.
    /// </summary>
    public CancellationToken Ended { get; } = ended;

    /// <summary>The IDs of the only volumes that the caller may read; null for all.</summary>
    public IReadOnlyList<string>? Scope => RemoteCall.Of(context)?.Volumes;

    /// <summary>The volume that the path names.</summary>
    public string Volume => this[PathParameter.VolumeName];

    /// <summary>The node that the path names.</summary>
    public string Node => this[PathParameter.NodeName];

    /// <summary>The replica that the path names.</summary>
    public uint Replica => uint.Parse(this[PathParameter.ReplicaId]);

    /// <summary>The value of "after"; null if it is absent.</summary>
    public ulong? After => context.Request.Query.TryGetValue("after", out var after)
        ? RequestRules.After(after) : null;

    /// <summary>A value in the path.</summary>
    /// <exception cref="Common.CommandException">It is not valid.</exception>
    public string this[PathParameter parameter] =>
        parameter.Check(context.Request.RouteValues[parameter.Name] as string);

    public long Bytes(PathParameter parameter) => long.Parse(this[parameter]);

    /// <summary>Answers with plain bytes. Nothing is sent before all of them are there.</summary>
    /// <param name="mostBytes">The length of the buffer.</param>
    /// <param name="fill">Fills a buffer, which is lent to it until it returns how much it has used.</param>
    public async Task AnswerBytesAsync(int mostBytes, Func<Memory<byte>, Task<int>> fill)
    {
        HttpResponse response = context.Response;
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(mostBytes);
        int lengthBytes = await fill(lent.Memory[..mostBytes]);
        response.ContentType = AdminMedia.BytesType;
        await response.WriteWholeAsync(lent.Memory[..lengthBytes], Ended);
    }

    /// <summary>Reads a body of plain bytes.</summary>
    /// <param name="take">Uses them; they are lent to it until its task ends.</param>
    public async Task ReadBytesAsync(Func<ReadOnlyMemory<byte>, Task> take)
    {
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(RequestReader.MaxBodyBytes);
        int length = await RequestReader.ReadBytesAsync(context.Request, lent.Memory, Ended);
        RemoteCall.Of(context)?.RequireFor(body: null);
        await take(lent.Memory[..length]);
    }

    /// <summary>Answers with a JSON document.</summary>
    public Task AnswerAsync(byte[] json) => AnswerAsync(context.Response, AdminMedia.JsonType, json);

    /// <summary>Answers with an error.</summary>
    public static Task AnswerAsync(HttpResponse response, Problem problem)
    {
        response.StatusCode = problem.Status;
        return AnswerAsync(response, AdminMedia.ProblemType,
            JsonSerializer.SerializeToUtf8Bytes(problem, AdminJson.Shown.Problem));
    }

    /// <summary>
    /// Streams events (text/event-stream). Source: WHATWG HTML, 9.2. The headers are sent at once, so the
    /// client knows that it is subscribed. A later error is sent as a final event of kind "problem".
    /// </summary>
    public async Task StreamAsync(IAsyncEnumerable<EventView> events)
    {
        HttpResponse response = context.Response;
        IAsyncEnumerator<EventView> all = events.GetAsyncEnumerator(Ended);
        await using var owned = all;
        Task<bool> next = all.MoveNextAsync().AsTask();
        if (next.IsFaulted)
        {
            await next;
        }

        response.ContentType = "text/event-stream";
        response.Headers.CacheControl = "no-store";
        await response.Body.FlushAsync(Ended);
        try
        {
            while (await next)
            {
                string json = JsonSerializer.Serialize(all.Current, AdminJson.Line.EventView);
                await response.WriteAsync($"id: {all.Current.Id}\ndata: {json}\n\n", Ended);
                next = all.MoveNextAsync().AsTask();
            }
        }
        catch (Exception failure) when (
            (failure is OperationCanceledException ? RemoteCall.Of(context)?.Ended : failure) is { } cause)
        {
            string json = JsonSerializer.Serialize(problemOf(cause), AdminJson.Line.Problem);
            await response.WriteAsync(
                $"event: {AdminMedia.ProblemEvent}\ndata: {json}\n\n", context.RequestAborted);
        }
    }

    /// <summary>The body of the request.</summary>
    public Task<TRequest> ReadAsync<TRequest, TReply>(Endpoint<TRequest, TReply> endpoint)
    {
        if (endpoint.EmptyBody is { } usual && !RequestReader.HasBody(context.Request))
        {
            return Task.FromResult(usual);
        }

        return RequestReader.ReadAsync(context.Request, endpoint.RequestIn(AdminJson.Default), Ended);
    }

    /// <summary>Checks that the caller may send a body, and records it, without its secrets.</summary>
    /// <param name="body">The request's valid body.</param>
    public Task RecordAsync<T>(T body)
    {
        RemoteCall.Of(context)?.RequireFor(body);
        string? volume = body switch
        {
            ReadingRequest reading => reading.Volume,
            SnapshotRequest { Volumes: [var one] } => one,
            _ => null,
        };
        object? shown = body switch
        {
            NodeRequest { Token: not null } join => join with { Token = "TOKEN" },
            AttachRequest { NvmeSecret.Length: > 0 } attach => attach with { NvmeSecret = "SECRET" },
            StandbySettings { Access: not null } standby => standby with { Access = "ACCESS" },
            _ => body,
        };
        if (audit is null)
        {
            return Task.CompletedTask;
        }

        string json = JsonSerializer.Serialize(shown, AdminJson.Line.GetTypeInfo(typeof(T))!);
        return audit.BeginAsync(json, volume);
    }

    private static Task AnswerAsync(HttpResponse response, string type, byte[] json)
    {
        response.ContentType = type;
        response.ContentLength = json.Length;
        return response.Body.WriteAsync(json, 0, json.Length);
    }
}
