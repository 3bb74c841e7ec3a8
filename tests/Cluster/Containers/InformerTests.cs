using System.Collections.Concurrent;
using System.Diagnostics;
using Microsoft.AspNetCore.Http;
using Ublk.Csi.Kubernetes;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>A real controller meets an API server in trouble.</summary>
[Collection(nameof(Alone))]
public sealed class InformerTests
{
    private readonly ConcurrentQueue<(string Verb, long At)> _calls = new();

    [Fact]
    public Task ItListsOnlyWhenItMustAndWaitsEverLonger() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        await using var api = new FakeApiServer { Intercepts = Refuses };
        await api.StartControllerAsync(host, cluster.Alpha);
        await Wait.UntilAsync(() => _calls.Count >= 6);
        (string Verb, long At)[] calls = [.. _calls];
        Assert.Equal("list watch watch watch list watch", string.Join(' ', calls.Select(call => call.Verb)));
        Assert.True(Stopwatch.GetElapsedTime(calls[2].At, calls[3].At).TotalSeconds > 2.9);
        Assert.True(Stopwatch.GetElapsedTime(calls[3].At, calls[4].At).TotalSeconds > 1.9);
    });

    private bool Refuses(HttpContext call)
    {
        if (call.Request.Path != KubeKind.Classes.PathIn(null))
        {
            return false;
        }

        string verb = call.Request.Query.ContainsKey("watch") ? "watch" : "list";
        _calls.Enqueue((verb, Stopwatch.GetTimestamp()));
        switch (_calls.Count)
        {
            case 2:
                call.Abort();
                return true;
            case 3:
                call.Response.StatusCode = StatusCodes.Status429TooManyRequests;
                call.Response.Headers.RetryAfter = "3";
                return true;
            case 4:
                call.Response.StatusCode = StatusCodes.Status410Gone;
                return true;
            default:
                return false;
        }
    }
}
