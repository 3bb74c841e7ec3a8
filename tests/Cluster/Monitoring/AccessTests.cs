using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.RegularExpressions;
using Ublk.Testing;
using Ublk.Wire.Security;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>Real daemons whose web listeners other hosts could reach, and their logins.</summary>
public sealed class AccessTests
{
    private const int NotFound = 5;
    private const int Busy = 6;

    [Fact]
    public async Task ALoginOpensEveryNodeUntilItIsRevoked()
    {
        TestPrometheus.SkipUnlessInstalled();
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 4, strangers: 1, set: node => node.Settings["web"] = $"0.0.0.0:{Ports.Take()}");
        await cluster.GuardAsync(async () =>
        {
            // The fourth node is no voter, and has only a copy of the metadata.
            TestNode delta = cluster.Nodes[3];
            var web = new SecureClient(Path.Combine(cluster.Alpha.Data, "authority.pem"));
            await Assert.ThrowsAsync<HttpRequestException>(() => web.StatusAsync(delta, "a:b"));
            (await delta.AskAsync("login", "create", "early")).Refused(NotFound, "belongs to no cluster");
            await delta.DoAsync(
                "node", "join", await cluster.TokenAsync(), "--address", delta.Address, "--name", delta.Name);

            string kept = await CreateAsync(cluster.Beta, "prometheus");
            string revoked = await CreateAsync(delta, "guest");
            (await delta.AskAsync("login", "create", "guest")).Refused(Busy, "already exists");
            await Task.WhenAll(
                cluster.Nodes.Select(node => web.UntilAsync(node, revoked, HttpStatusCode.OK)));
            await ScrapeAsync(cluster, kept.Split(':')[1]);
            await cluster.Alpha.DoAsync("login", "revoke", "guest");
            await Task.WhenAll(
                cluster.Nodes.Select(node => web.UntilAsync(node, revoked, HttpStatusCode.Unauthorized)));

            await web.UntilAsync(delta, kept, HttpStatusCode.OK);
            string? before = web.Certificate;
            await cluster.Alpha.DoAsync("node", "rotate", delta.Name);
            await web.UntilAsync(delta, kept, HttpStatusCode.OK);
            Assert.NotEqual(before, web.Certificate, StringComparer.Ordinal);

            await Task.WhenAll(cluster.Nodes.Select(node => node.TerminateAsync()));
            AssertNotStored(cluster, kept.Split(':')[1]);
            await delta.StartAsync();
            Assert.Equal(HttpStatusCode.OK, await web.StatusAsync(delta, kept));
            Assert.Equal(HttpStatusCode.Unauthorized, await web.StatusAsync(delta, revoked));
            Assert.Equal("prometheus", (await delta.GetAsync("logins"))[0].GetProperty("name").GetString());

            cluster.Alpha.Settings["web"] = delta.Settings["web"];
            await cluster.Alpha.RefusesToStartAsync(Busy, "cannot serve metrics", "--web");
        });
    }

    private static string TargetOf(TestNode node) => node.Settings["web"].Replace("0.0.0.0", node.Address);

    private static async Task<string> CreateAsync(TestNode node, string login) =>
        $"{login}:{(await node.DoAsync("login", "create", login)).Output.Trim()}";

    // A real Prometheus verifies all nodes with the one job that is shipped.
    private static async Task ScrapeAsync(TestCluster cluster, string password)
    {
        string passwordFile = Path.Combine(cluster.Alpha.Run, "password");
        await File.WriteAllTextAsync(passwordFile, $"{password}\n");
        string shipped = await File.ReadAllTextAsync(Path.Combine(TestPrometheus.Shipped, "prometheus.yml"));
        string job = shipped[shipped.IndexOf("scrape_configs:", StringComparison.Ordinal)..]
            .Replace("qublk-authority.pem", Path.Combine(cluster.Gamma.Data, "authority.pem"))
            .Replace("qublk-password", passwordFile);
        string targets = string.Join(", ", cluster.Nodes.Select(node => $"'{TargetOf(node)}'"));
        await using var prometheus = new TestPrometheus(
            cluster, Regex.Replace(job, @"targets: \[.*\]", $"targets: [{targets}]"));
        await prometheus.UntilAsync("up == 1", found => found.Length == cluster.Nodes.Count);
    }

    // The audit log has the request, and no file has the password.
    private static void AssertNotStored(TestCluster cluster, string password)
    {
        string[] texts =
        [
            .. cluster.Nodes
                .SelectMany(node => Directory.EnumerateFiles(node.Data, "*", SearchOption.AllDirectories))
                .Concat(cluster.Nodes.Select(node => node.Log))
                .Select(file => Encoding.Latin1.GetString(File.ReadAllBytes(file))),
        ];
        Assert.True(texts.Any(text => text.Contains("POST /v1/logins")), "no audit record");
        Assert.False(texts.Any(text => text.Contains(password)), "the password is stored");
    }

    // Verifies nodes as the manual says: with the authority's file and the shared name.
    private sealed class SecureClient(string authority)
    {
        /// <summary>The fingerprint of the certificate that it saw last.</summary>
        public string? Certificate { get; private set; }

        public async Task<HttpStatusCode> StatusAsync(TestNode node, string login)
        {
            var handler = new SocketsHttpHandler { UseProxy = false };
            handler.SslOptions.CertificateChainPolicy = ChainPolicies.Only(
                [X509Certificate2.CreateFromPem(await File.ReadAllTextAsync(authority))], []);
            handler.SslOptions.RemoteCertificateValidationCallback = (_, shown, _, errors) =>
            {
                Certificate = shown?.GetCertHashString();
                return errors == System.Net.Security.SslPolicyErrors.None;
            };
            using var client = new HttpClient(handler);
            client.DefaultRequestHeaders.Host = "qublk";
            client.DefaultRequestHeaders.Authorization =
                new AuthenticationHeaderValue("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes(login)));
            using HttpResponseMessage reply = await client.GetAsync($"https://{TargetOf(node)}/metrics");
            return reply.StatusCode;
        }

        public Task UntilAsync(TestNode node, string login, HttpStatusCode status) => Wait.UntilAsync(
            async () => await StatusAsync(node, login) == status,
            () => $"{node.Name} never answers {status}");
    }
}
