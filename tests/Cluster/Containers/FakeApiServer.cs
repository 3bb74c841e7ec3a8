using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Security.Cryptography.X509Certificates;
using System.Text;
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

    private int Port => new Uri(_server.Urls.Single()).Port;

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

    /// <summary>Starts to answer, and returns a client for this process.</summary>
    public async Task<KubeClient> StartAsync()
    {
        await _server.StartAsync();
        File.Copy(_certificates.PathOf("ca-cert.pem"), _certificates.PathOf("ca.crt"));
        await File.WriteAllTextAsync(_certificates.PathOf("token"), "test");
        await File.WriteAllTextAsync(_certificates.PathOf("namespace"), "qublk");
        return new KubeClient($"{IPAddress.Loopback}", Port, _certificates.Folder);
    }

    /// <summary>Starts to answer, and starts a real controller in a pod of a node.</summary>
    public async Task<Process> StartControllerAsync(TestHost host, TestNode node, params string[] options)
    {
        (await StartAsync()).Dispose();
        string account = $"{_certificates.Folder}:/var/run/secrets/kubernetes.io/serviceaccount";
        string[] pod =
        [
            "env", $"KUBERNETES_SERVICE_HOST={IPAddress.Loopback}",
            $"KUBERNETES_SERVICE_PORT={Port}",
            .. host.Container(node, "controller", account),
        ];
        return host.Start(node, pod, ["csi", "controller", "--release", "qublk", .. options]);
    }

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _certificates.Dispose();
    }

    // Null if the Secret has changed since the writer has read it.
    private string? PatchSecret(string path, JsonNode patch)
    {
        (KubeKind Kind, string Json) old = _objects[path];
        JsonNode secret = JsonNode.Parse(old.Json)!;
        string? version = (string?)secret["metadata"]!["resourceVersion"];
        secret["metadata"]!["resourceVersion"] = $"{version}1";
        foreach ((string key, JsonNode? text) in patch["stringData"]!.AsObject())
        {
            (secret["data"] ??= new JsonObject())[key] =
                Convert.ToBase64String(Encoding.UTF8.GetBytes((string)text!));
        }

        string json = secret.ToJsonString();
        return version == (string?)patch["metadata"]!["resourceVersion"] &&
            _objects.TryUpdate(path, (old.Kind, json), old) ? json : null;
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
        else if (body.Contains("stringData", StringComparison.Ordinal))
        {
            string? patched = PatchSecret(path, JsonNode.Parse(body)!);
            call.Response.StatusCode =
                patched is null ? StatusCodes.Status409Conflict : StatusCodes.Status200OK;
            reply = patched ?? reply;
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
