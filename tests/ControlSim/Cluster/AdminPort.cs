using System.Text.Json;
using Microsoft.AspNetCore.Http;
using Ublk.Node.Admin;

namespace Ublk.ControlSim;

internal sealed record AdminReply(int Status, string? ContentType, byte[] Body);

/// <summary>Puts requests to a daemon's admin routes.</summary>
internal static class AdminPort
{
    /// <summary>Calls it as a command on its host does.</summary>
    /// <exception cref="CommandException">It has refused, or died.</exception>
    public static async Task<TReply> CallAsync<TRequest, TReply>(
        this Daemon daemon, Endpoint<TRequest, TReply> endpoint, TRequest request)
    {
        World world = daemon.World;
        world.Checks.ForEach(check => check.OnRequest(endpoint.Target));
        byte[] body = request switch
        {
            Nothing => [],
            byte[] bytes => bytes,
            _ => JsonSerializer.SerializeToUtf8Bytes(request, endpoint.RequestIn(AdminJson.Line)),
        };
        world.Trace?.Invoke($"> {daemon.Host.Name} {endpoint.Method} {endpoint.Target} " +
            (request is byte[] ? "" : Traces.Brief(body)));
        var died = new TaskCompletionSource<AdminReply?>(TaskCreationOptions.RunContinuationsAsynchronously);
        _ = daemon.AtDeath.AddLast(() => died.SetResult(null));
        AdminReply? reply = daemon.Time.IsDead ? null : await await Task.WhenAny(died.Task, SendAsync());
        Problem? problem = reply switch
        {
            null => Problems.Of(ModelNetwork.Silence(daemon.Host)),
            { Status: >= 400 } => JsonSerializer.Deserialize(reply.Body, AdminJson.Default.Problem),
            _ => null,
        };
        world.Trace?.Invoke($"< {endpoint.Target}: {problem?.Detail ?? "done"}");
        if (problem is not null)
        {
            throw CommandException.FromMessage(
                (ExitCode)problem.ExitCode, problem.Detail, problem.Advice, problem.Reason);
        }

        if (Nothing.Value is TReply nothing)
        {
            return nothing;
        }

        return reply!.Body is TReply plain ? plain
            : JsonSerializer.Deserialize(reply.Body, endpoint.ReplyIn(AdminJson.Default))!;

        async Task<AdminReply?> SendAsync()
        {
            await daemon.Time.DelayAsync(1);
            return await daemon.AnswerAsync(endpoint.Method, endpoint.Target, body, CancellationToken.None);
        }
    }

    /// <summary>Answers a request that has arrived.</summary>
    public static async Task<AdminReply> AnswerAsync(
        this Daemon daemon, string method, string target, byte[] body, CancellationToken ended)
    {
        string[] halves = target.Split('?'), parts = halves[0].Split('/');
        var (endpoint, handle) = daemon.Routes.All.First(route => route.Endpoint.Method == method &&
            route.Endpoint.Path.AsSpan().Count('/') == parts.Length - 1 && route.Endpoint.Path.Split('/')
                .Zip(parts).All(pair => pair.First == pair.Second || pair.First.StartsWith('{')));
        using var written = new MemoryStream();
        var context = new DefaultHttpContext
        {
            Request =
            {
                Body = new MemoryStream(body), ContentLength = body.Length,
                QueryString = new QueryString(target[halves[0].Length..]),
                ContentType =
                    endpoint.RequestType == typeof(byte[]) ? AdminMedia.BytesType : AdminMedia.JsonType,
            },
            Response = { Body = written, StatusCode = (int)endpoint.Status },
        };
        foreach ((string name, string value) in endpoint.Path.Split('/').Zip(parts))
        {
            context.Request.RouteValues[name.Trim('{', '}')] = value;
        }

        try
        {
            await handle(new AdminCall(context, audit: null, failure => Problems.Of(failure)!, ended));
            _ = daemon.World.Reached.Add(endpoint.Name);
        }
        catch (Exception failure) when (Problems.Of(failure) is { } problem)
        {
            await AdminCall.AnswerAsync(context.Response, problem);
        }

        return new AdminReply(context.Response.StatusCode, context.Response.ContentType, written.ToArray());
    }
}
