using System.Collections.Concurrent;
using System.Net;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Ublk.Csi.Kubernetes;
using Ublk.Testing;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>
/// As much of Kubernetes as a controller needs. Its watches stay silent, as if they lagged, so a controller
/// learns of a later change only if it asks.
/// </summary>
internal sealed class FakeApiServer : IAsyncDisposable
{
    private readonly ConcurrentDictionary<string, (KubeKind Kind, string Json)> _objects =
        new(StringComparer.Ordinal);

    private readonly ConcurrentQueue<string> _asked = new(), _bodies = new();
    private readonly Certificates _certificates = new();
    private readonly WebApplication _server;

    public FakeApiServer()
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new());
        _ = builder.WebHost.UseKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0, listener =>
            listener.UseHttps(X509Certificate2.CreateFromPemFile(
                _certificates.PathOf("server-cert.pem"), _certificates.PathOf("server-key.pem")))));
        _server = builder.Build();
        _server.Run(AnswerAsync);
        Add(KubeKind.Leases, "{'metadata': {'name': 'qublk-controller', 'namespace': 'qublk'}}");
    }

    /// <summary>Sees each request first, and returns whether it has answered.</summary>
    public Func<HttpContext, bool> Intercepts { get; init; } = _ => false;

    /// <param name="json">With single quotes.</param>
    public void Add(KubeKind kind, string json)
    {
        json = json.Replace('\'', '"');
        JsonNode about = JsonNode.Parse(json)!["metadata"]!;
        _objects[$"{kind.PathIn((string?)about["namespace"])}/{about["name"]}"] = (kind, json);
    }

    /// <summary>Waits until the controller asks for an object again, or has deleted it.</summary>
    public Task UntilRevisitedAsync(KubeKind kind, string key)
    {
        string path = kind.PathOf(key);
        _asked.Clear();
        return Wait.UntilAsync(
            () => _asked.Contains(path, StringComparer.Ordinal) || !_objects.ContainsKey(path));
    }

    /// <summary>Whether the body of any request, such as an event or a patch, has had a text.</summary>
    public bool HasReceived(string text) =>
        _bodies.Any(body => body.Contains(text, StringComparison.Ordinal));

    public Task UntilGoneAsync(KubeKind kind, string key) =>
        Wait.UntilAsync(() => !_objects.ContainsKey(kind.PathOf(key)), $"{kind.Kind} {key} stays");

    /// <summary>Starts to answer, and starts a real controller in a pod of a node.</summary>
    public async Task StartControllerAsync(TestHost host, TestNode node)
    {
        await _server.StartAsync();
        File.Copy(_certificates.PathOf("ca-cert.pem"), _certificates.PathOf("ca.crt"));
        await File.WriteAllTextAsync(_certificates.PathOf("token"), "test");
        await File.WriteAllTextAsync(_certificates.PathOf("namespace"), "qublk");
        string account = $"{_certificates.Folder}:/var/run/secrets/kubernetes.io/serviceaccount";
        string[] pod =
        [
            "env", $"KUBERNETES_SERVICE_HOST={IPAddress.Loopback}",
            $"KUBERNETES_SERVICE_PORT={new Uri(_server.Urls.Single()).Port}",
            .. host.Container(node, "controller", account),
        ];
        _ = host.Start(node, pod, "csi", "controller", "--release", "qublk");
    }

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _certificates.Dispose();
    }

    private async Task AnswerAsync(HttpContext call)
    {
        if (Intercepts(call))
        {
            return;
        }

        (HttpRequest request, string path) = (call.Request, call.Request.Path.Value!);
        string body = await new StreamReader(request.Body).ReadToEndAsync(call.RequestAborted);
        string reply = "{}";
        _asked.Enqueue(path);
        _bodies.Enqueue(body);
        if (request.Query.ContainsKey("watch"))
        {
            await call.Response.Body.FlushAsync(call.RequestAborted);
            await Task.Delay(Timeout.Infinite, call.RequestAborted);
        }
        else if (request.Query.ContainsKey("limit"))
        {
            string items = string.Join(',',
                from one in _objects
                where one.Value.Kind.PathIn(null) == path || Path.GetDirectoryName(one.Key) == path
                select one.Value.Json);
            reply = $$"""{"metadata": {"resourceVersion": "1"}, "items": [{{items}}]}""";
        }
        else if (_objects.TryGetValue(path, out (KubeKind Kind, string Json) found))
        {
            // In these tests, only an object that is being deleted has a finalizer.
            reply = found.Json;
            if (request.Method == "DELETE" || body.Contains("\"finalizers\":[]", StringComparison.Ordinal))
            {
                _ = _objects.TryRemove(path, out _);
            }
        }
        else if (request.Method != "POST")
        {
            call.Response.StatusCode = StatusCodes.Status404NotFound;
        }

        await call.Response.WriteAsync(reply, call.RequestAborted);
    }
}
