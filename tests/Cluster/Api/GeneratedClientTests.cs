using System.Text.Json;
using Ublk.ControlPlane.Identity;
using Ublk.Testing;
using Ublk.Tests.Cluster.Services;
using Xunit;

namespace Ublk.Tests.Cluster.Api;

/// <summary>openapi.json is enough to steer a cluster from another language: see tests/Api/tour.ts.</summary>
[Trait("Kind", "Long")]
public sealed class GeneratedClientTests
{
    private static readonly string s_folder = Path.Combine(Checkout.Root, "tests", "Api");

    [Fact]
    public async Task ATypeScriptClientCallsEveryOperation()
    {
        Assert.SkipUnless(Directory.Exists(Path.Combine(s_folder, "node_modules")),
            "the generated client needs Node.js and its packages: npm ci --prefix tests/Api");
        _ = await RunAsync("npm", "run", "build", "--prefix", s_folder, "--no-update-notifier");
        await using TestCluster cluster = await TestCluster.PrepareAsync(4, node =>
        {
            (node.Settings["remote"], node.Settings["drills"]) = ("on", "volume");
            node.Program = [.. new TestSystemd(node).Variables, .. node.Program];
        });
        await using TestSystemd alpha = new(cluster.Alpha), beta = new(cluster.Beta);
        await Task.WhenAll(alpha.StartAsync(), beta.StartAsync());
        string scene = JsonSerializer.Serialize(new
        {
            daemons = cluster.Nodes.Select(node => new
            {
                node.Name, node.Address, node.ProcessId, socketPath = Path.Combine(node.Run, "admin.sock"),
            }),
            keys = Enumerable.Range(0, 4).Select(_ => AccessKey.Create("tour"))
                .Select(key => new { key.Hash, cert = key.CertificatePem, key = key.KeyPem }),
        }, JsonSerializerOptions.Web);
        await cluster.GuardAsync(async () => Assert.EndsWith(
            "leave: done\n", await RunAsync("node", Path.Combine(s_folder, "tour.ts"), scene)));
    }

    private static async Task<string> RunAsync(params string[] command) =>
        (await Qublk.RunAsync(command, run: "")).Done().Output;
}
