using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Nodes;
using Ublk.Common;

namespace Ublk.Csi.Kubernetes;

/// <summary>A failure of a request to the API server.</summary>
/// <param name="status">Null if no reply came.</param>
internal sealed class KubeException(HttpStatusCode? status, string message) : Exception(message), IHasExitCode
{
    public HttpStatusCode? Status => status;

    /// <summary>How long the server wants to be left alone.</summary>
    public TimeSpan RetryAfter { get; init; }

    public ExitCode Code => ExitCode.Failure;
}

/// <summary>Calls the API server of Kubernetes, with the service account of this pod.</summary>
internal sealed class KubeClient : IDisposable
{
    private const string Account = "/var/run/secrets/kubernetes.io/serviceaccount";
    private const int PageLength = 250;

    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(10);

    private readonly HttpClient _http;
    private readonly string _account;

    /// <param name="account">The directory with the token, the authority and the namespace.</param>
    public KubeClient(string host, int port, string account)
    {
        _account = account;
        var trust = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck,
        };
        trust.CustomTrustStore.ImportFromPemFile($"{account}/ca.crt");
        Namespace = File.ReadAllText($"{account}/namespace").Trim();

        // The pings end a watch on a server that has died.
        _http = new HttpClient(new SocketsHttpHandler
        {
            UseProxy = false, SslOptions = { CertificateChainPolicy = trust }, ConnectTimeout = s_limit,
            KeepAlivePingDelay = s_limit, KeepAlivePingTimeout = s_limit,
        })
        {
            BaseAddress = new UriBuilder(Uri.UriSchemeHttps, host, port).Uri, Timeout = s_limit,
        };
    }

    /// <summary>That of this pod.</summary>
    public string Namespace { get; }

    /// <exception cref="CommandException">This is no pod.</exception>
    public static KubeClient OfPod()
    {
        string? host = Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_HOST");
        if (host is null || !File.Exists($"{Account}/token") ||
            !int.TryParse(Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_PORT"), null, out int port))
        {
            throw new CommandException(ExitCode.NotFound,
                "this command runs in a pod with a service account",
                "install the Helm chart, which starts it");
        }

        return new KubeClient(host, port, Account);
    }

    public void Dispose() => _http.Dispose();

    /// <summary>Null if it does not exist.</summary>
    public async Task<T?> GetAsync<T>(KubeKind<T> kind, string key, CancellationToken ended)
        where T : KubeObject
    {
        try
        {
            return (await CallAsync(HttpMethod.Get, kind.PathOf(key), null, ended)).Deserialize(kind.Type);
        }
        catch (KubeException missing) when (missing.Status == HttpStatusCode.NotFound)
        {
            return null;
        }
    }

    /// <summary>Also returns the version from which a watch continues.</summary>
    public async Task<(List<T> Items, string Version)> ListAsync<T>(
        KubeKind<T> kind, string? space, CancellationToken ended, string labels = "") where T : KubeObject
    {
        List<T> items = [];
        for (string next = ""; ;)
        {
            JsonElement page = await CallAsync(
                HttpMethod.Get,
                $"{kind.PathIn(space)}?limit={PageLength}&continue={Uri.EscapeDataString(next)}" +
                $"&labelSelector={Uri.EscapeDataString(labels)}", null, ended);
            items.AddRange(
                page.GetProperty("items").EnumerateArray().Select(item => item.Deserialize(kind.Type)!));
            JsonElement about = page.GetProperty("metadata");
            next = about.TryGetProperty("continue", out JsonElement token) ? token.GetString()! : "";
            if (next == "")
            {
                return (items, about.GetProperty("resourceVersion").GetString()!);
            }
        }
    }

    /// <summary>Tells of changes until the server ends the watch, and returns the last version.</summary>
    /// <param name="onChange">Gets each object, and whether it is gone.</param>
    public Task<string> WatchAsync<T>(
        KubeKind<T> kind, string version, Action<T, bool> onChange, CancellationToken ended)
        where T : KubeObject => GuardAsync(async () =>
    {
        using HttpResponseMessage response = await SendAsync(
            HttpMethod.Get, $"{kind.PathIn(null)}?watch=1&allowWatchBookmarks=1&resourceVersion={version}",
            null, ended);
        using var lines = new StreamReader(await response.Content.ReadAsStreamAsync(ended));
        while (await lines.ReadLineAsync(ended) is { } line)
        {
            using var change = JsonDocument.Parse(line);
            JsonElement subject = change.RootElement.GetProperty("object");
            string type = change.RootElement.GetProperty("type").GetString()!;
            version = type == "ERROR" ? throw Refusal(null, subject.GetRawText())
                : subject.GetProperty("metadata").GetProperty("resourceVersion").GetString()!;
            if (type != "BOOKMARK")
            {
                onChange(subject.Deserialize(kind.Type)!, type == "DELETED");
            }
        }

        return version;
    }, ended);

    public Task CreateAsync(KubeKind kind, string? space, JsonObject created, CancellationToken ended) =>
        CallAsync(
            HttpMethod.Post, kind.PathIn(space), Content(Typed(kind, created), "application/json"), ended);

    /// <summary>Creates an object that only the driver writes, or replaces it.</summary>
    public Task ApplyAsync(KubeKind kind, string key, JsonObject wanted, CancellationToken ended) =>
        CallAsync(
            HttpMethod.Patch, $"{kind.PathOf(key)}?fieldManager={DriverNames.Driver}&force=true",
            Content(Typed(kind, wanted), "application/apply-patch+yaml"), ended);

    /// <summary>
    /// Changes an object, unless somebody else has since it was read. Null removes a member.
    /// </summary>
    /// <param name="part">A subresource, such as "/status".</param>
    public async Task<T> PatchAsync<T>(
        KubeKind<T> kind, T known, JsonObject patch, CancellationToken ended, string part = "")
        where T : KubeObject
    {
        (patch["metadata"] ??= new JsonObject())["resourceVersion"] = known.Metadata.ResourceVersion;
        StringContent body = Content(patch, "application/merge-patch+json");
        JsonElement changed = await CallAsync(HttpMethod.Patch, kind.PathOf(known.Key) + part, body, ended);
        return changed.Deserialize(kind.Type)!;
    }

    public async Task<T> SetFinalizerAsync<T>(
        KubeKind<T> kind, T known, string name, bool isSet, CancellationToken ended) where T : KubeObject
    {
        IEnumerable<string> others = (known.Metadata.Finalizers ?? []).Where(other => other != name);
        JsonObject patch = At(["metadata", "finalizers"], Array(isSet ? others.Append(name) : others));
        return known.HasFinalizer(name) == isSet ? known : await PatchAsync(kind, known, patch, ended);
    }

    /// <param name="value">Null removes it.</param>
    public async Task<T> AnnotateAsync<T>(
        KubeKind<T> kind, T known, string key, string? value, CancellationToken ended) where T : KubeObject =>
        known.Annotation(key) == value ? known
            : await PatchAsync(kind, known, At(["metadata", "annotations", key], value), ended);

    /// <summary>Deletes this object, and never a later one of its name.</summary>
    /// <param name="isForced">Whether a pod goes without its kubelet's word.</param>
    public async Task DeleteAsync(
        KubeKind kind, KubeObject known, CancellationToken ended, bool isForced = false)
    {
        var options = new JsonObject
        {
            ["preconditions"] = new JsonObject { ["uid"] = known.Metadata.Uid },
            ["gracePeriodSeconds"] = isForced ? 0 : null,
        };
        try
        {
            _ = await CallAsync(
                HttpMethod.Delete, kind.PathOf(known.Key), Content(options, "application/json"), ended);
        }
        catch (KubeException gone) when (gone.Status is HttpStatusCode.NotFound or HttpStatusCode.Conflict)
        {
            // Another controller was faster.
        }
    }

    public static JsonArray Array(IEnumerable<string> texts) => [.. texts.Select(text => (JsonNode)text)];

    /// <summary>An object that has nothing but a value at this path.</summary>
    public static JsonObject At(ReadOnlySpan<string> path, JsonNode? value) =>
        new() { [path[0]] = path.Length == 1 ? value : At(path[1..], value) };

    private static JsonObject Typed(KubeKind kind, JsonObject json)
    {
        (json["apiVersion"], json["kind"]) = (kind.ApiVersion, kind.Kind);
        return json;
    }

    private static StringContent Content(JsonObject json, string type) =>
        new(json.ToJsonString(), new MediaTypeHeaderValue(type));

    private static KubeException Refusal(HttpStatusCode? status, string reply, TimeSpan? retryAfter = null)
    {
        JsonNode? problem = reply is ['{', ..] ? JsonNode.Parse(reply) : null;
        return new KubeException(
            status ?? (HttpStatusCode?)(int?)problem?["code"],
            $"Kubernetes says: {problem?["message"] ?? reply.Trim()}")
        {
            RetryAfter = retryAfter ?? TimeSpan.Zero,
        };
    }

    private static async Task<T> GuardAsync<T>(Func<Task<T>> call, CancellationToken ended)
    {
        try
        {
            return await call();
        }
        catch (Exception failure) when (!ended.IsCancellationRequested &&
            failure is HttpRequestException or IOException or JsonException or OperationCanceledException)
        {
            throw new KubeException(
                null, $"the API server does not answer: {failure.GetBaseException().Message}");
        }
    }

    private Task<JsonElement> CallAsync(
        HttpMethod method, string path, HttpContent? body, CancellationToken ended) =>
        GuardAsync(async () =>
        {
            using HttpResponseMessage response = await SendAsync(method, path, body, ended);
            return JsonElement.Parse(await response.Content.ReadAsByteArrayAsync(ended));
        }, ended);

    private async Task<HttpResponseMessage> SendAsync(
        HttpMethod method, string path, HttpContent? body, CancellationToken ended)
    {
        // The kubelet replaces the token from time to time.
        string token = await File.ReadAllTextAsync($"{_account}/token", ended);
        using var request = new HttpRequestMessage(method, path)
        {
            Content = body, Version = HttpVersion.Version20,
        };
        request.Headers.Authorization = new("Bearer", token.Trim());
        request.Headers.UserAgent.Add(new ProductInfoHeaderValue(DriverNames.Driver, null));
        HttpResponseMessage response = await _http.SendAsync(
            request, HttpCompletionOption.ResponseHeadersRead, ended);
        if (response.IsSuccessStatusCode)
        {
            return response;
        }

        using (response)
        {
            string reply = await response.Content.ReadAsStringAsync(ended);
            throw Refusal(response.StatusCode, reply, response.Headers.RetryAfter?.Delta);
        }
    }
}
