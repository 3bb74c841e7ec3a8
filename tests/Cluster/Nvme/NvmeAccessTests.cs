using System.Text;
using Ublk.Frontend.Nvme;
using Ublk.Node.Drills.History;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Unit.Nvme;
using Xunit;
using static Ublk.Tests.Cluster.Nvme.NvmeBed;

namespace Ublk.Tests.Cluster.Nvme;

/// <summary>Who may reach a volume, and the commands that decide it.</summary>
public sealed class NvmeAccessTests
{
    private const string Other = "nqn.2014-08.com.example:other";
    private const string Secret = "DHHC-1:00:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACtVQoZ:";
    private const string OtherSecret = "DHHC-1:00:AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQHMnzFi:";

    [Fact]
    public Task OnlyItsHostFindsAndReachesAVolumeUntilItIsWithdrawn() => RunAsync(async cluster =>
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        string name = await alpha.ExportAsync("db");
        await cluster.Gamma.KillAsync();
        await alpha.DoAsync("token", "create");
        Assert.Equal(
            cluster.Nodes.Select(node => $"{name} {node.Address}"), Discover(beta, Host),
            StringComparer.Ordinal);
        Assert.Empty(Discover(beta, Other));
        IsRefusedForGood(alpha, name, Other);

        using BlockingHost admin = new(beta.Port()), io = new(beta.Port());
        _ = io.Connect(name, Host, admin.Connect(name, Host));
        _ = await alpha.TellsAsync("db", "nvme-slow-keep-alive");
        (await alpha.AskAsync("volume", "share", "db", "beta")).Refused(6, "volume move");
        (await alpha.AskAsync("volume", "attach", "db", "--nvme", Other, "--nvme-secret", "none"))
            .Refused(6, "detach it first");
        (await alpha.AskAsync("volume", "detach", "db")).Refused(6, "an NVMe host uses");
        Assert.Contains(name, (await alpha.DoAsync("volume", "detach", "db", "--force", "--yes")).Error);
        _ = Assert.ThrowsAny<IOException>(() => io.Exchange([], new byte[1]));
        IsRefusedForGood(beta, name, Host);
    });

    [Fact]
    public Task DiscoveryListsWritersFirstAndTellsOfANodesReturn() => RunAsync(async cluster =>
    {
        (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
        (string db, string web) = (await beta.ExportAsync("db"), await gamma.ExportAsync("web"));
        await alpha.KillAsync();
        string[] wanted =
        [
            $"{db} {beta.Address}", $"{web} {gamma.Address}", $"{db} {gamma.Address}",
            $"{web} {beta.Address}", $"{db} {alpha.Address}", $"{web} {alpha.Address}",
        ];
        string[] listed = [];
        await Wait.UntilAsync(
            () => Task.FromResult(
                (listed = [.. Discover(beta, Host)]).SequenceEqual(wanted, StringComparer.Ordinal)),
            () => string.Join(", ", listed));

        using var host = new BlockingHost(beta.Port());
        _ = host.Connect(NvmeProtocol.DiscoveryName, Host);
        _ = host.Ask(Calls.EnableDiscoveryNotices);
        await alpha.StartAsync();
        Assert.Equal(0x70f002, BitConverter.ToInt32(host.Ask(Calls.RequestEvent), 8));
    });

    [Fact]
    public Task BadAndStalledClientsEndOnlyTheirOwnConnections() => RunAsync(nodes: 1, test: async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await using NvmeClient host = Connect(await alpha.ExportAsync("db"), alpha);
        Assert.Equal(0, await host.WriteAsync(1));
        using BlockingHost browser = new(alpha.Port()), deaf = new(alpha.Port());
        Assert.Equal(3, browser.Exchange([.. "GET / HTTP/1.1\r\n\r\n"u8], new byte[24])[0]);
        _ = deaf.Connect(NvmeProtocol.DiscoveryName, Other);
        _ = deaf.Exchange(
            [.. Enumerable.Repeat(Calls.Log(0x70, 32 << 10), 400).SelectMany(one => one.Encode(0))], []);
        await alpha.UntilLoggedAsync("without reading the answers");

        List<BlockingHost> silent = [.. Enumerable.Range(0, 100).Select(_ => new BlockingHost(alpha.Port()))];
        int greeted = silent.Count(
            one => Record.Exception(() => one.Exchange(Calls.Greeting(), new byte[128])) is null);
        Assert.InRange(greeted, 1, 65);
        Assert.Equal(1, await host.ReadAsync());
        silent.ForEach(one => one.Dispose());
    });

    [Fact]
    public Task ASecretStaysUntilItIsRemovedAndIsNeverShown() => RunAsync(nodes: 1, test: async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        (string key, string file, string archive) =
            ($"{alpha.Log}.key", $"{alpha.Log}.yaml", $"{alpha.Log}.tgz");
        async Task<string> ApplyAsync(string more)
        {
            await File.WriteAllTextAsync(
                file,
                $"volumes: [{{name: db, size: 8M, attachment: {{node: alpha, nvme: '{Host}'{more}}}}}]");
            return (await alpha.DoAsync("apply", file, "--yes")).Text;
        }

        await File.WriteAllTextAsync(key, $"{Secret}\r\n", Encoding.Unicode);
        _ = await ApplyAsync(", nvme-secret: none");
        _ = await alpha.TellsAsync("db", "nvme-without-secret");
        Assert.DoesNotContain("attach it", await ApplyAsync(""));
        Assert.Contains("attach it", await ApplyAsync($", nvme-secret: {key}"));
        Assert.DoesNotContain("attach it", await ApplyAsync($", nvme-secret: {key}"));
        Assert.False(File.GetUnixFileMode(key).HasFlag(UnixFileMode.OtherRead));
        await alpha.DoAsync("volume", "detach", "db");
        (await alpha.AskAsync("volume", "attach", "db", "--nvme", Host, "--nvme-secret", file))
            .Refused(2, "DHHC-1");
        (await alpha.AskAsync("volume", "attach", "db", "--nvme", "host")).Refused(2, "/etc/nvme/hostnqn");
        (await alpha.AskAsync("volume", "attach", "db", "--nvme", Host, "--nbd")).Refused(2, "to itself");
        await alpha.DoAsync("volume", "attach", "db", "--nvme", Host);

        using (var keyless = new BlockingHost(alpha.Port()))
        {
            string subsystem = (await alpha.ExportOfAsync("db")).Subsystem;
            Assert.Equal(0, keyless.TryConnect(subsystem, Host, null).Status);
        }

        _ = await alpha.TellsAsync("db", "nvme-secret-refused");
        await alpha.DoAsync("support", "--output", archive);
        string shown = (await Qublk.RunAsync(["tar"], alpha.Run, "-xOzf", archive)).Done().Output;
        Assert.Contains(Host, shown);
        shown += alpha.ReadLog() + (await alpha.DoAsync("events", "--since", "1h")).Text;
        Assert.DoesNotContain(Secret[10..50], shown);
        _ = await ApplyAsync(", nvme-secret: none");
        Assert.Contains("nvme-secret: none", (await alpha.DoAsync("volume", "list", "--export")).Output);

        await alpha.DoAsync("volume", "detach", "db");
        await alpha.TerminateAsync();
        _ = alpha.Settings.Remove("nvme");
        await alpha.StartAsync();
        Assert.Contains("does not serve NVMe",
            (await alpha.AskAsync("volume", "attach", "db", "--nvme", Host, "--nvme-secret", "none")).Error);
        _ = Assert.ThrowsAny<System.Net.Sockets.SocketException>(() => new BlockingHost(alpha.Port()));
    });

    [Fact]
    public Task TwoSecretsOfOneHostAreReported() => RunAsync(nodes: 1, test: async cluster =>
    {
        (TestNode alpha, string key) = (cluster.Alpha, $"{cluster.Alpha.Log}.key");
        async Task<string> ExplainAsync(string volume, string host, string secret)
        {
            await File.WriteAllTextAsync(key, secret);
            await alpha.CreateAsync(volume);
            await alpha.DoAsync("volume", "attach", volume, "--nvme", host, "--nvme-secret", key);
            return (await alpha.AskAsync("volume", "explain", volume, "--json")).Output;
        }

        _ = await ExplainAsync("db", Host, Secret);
        Assert.DoesNotContain("nvme-secrets-differ", await ExplainAsync("log", Host, Secret));
        Assert.DoesNotContain("nvme-secrets-differ", await ExplainAsync("mail", Other, OtherSecret));
        _ = await ExplainAsync("web", Host, OtherSecret);
        _ = await alpha.TellsAsync("web", "nvme-secrets-differ");
    });

    private static void IsRefusedForGood(TestNode node, string subsystem, string name)
    {
        using var host = new BlockingHost(node.Port());
        Assert.EndsWith(
            "4184", Assert.Throws<InvalidDataException>(() => host.Connect(subsystem, name)).Message);
    }

    private static IEnumerable<string> Discover(TestNode node, string name)
    {
        using var host = new BlockingHost(node.Port());
        _ = host.Connect(NvmeProtocol.DiscoveryName, name);
        byte[] log = host.Ask(Calls.Log(0x70, 8192));
        string Text(int at) => Encoding.ASCII.GetString(log, at, 256).TrimEnd('\0');
        return Enumerable.Range(1, log[8])
            .Select(at => $"{Text((1024 * at) + 256)} {Text((1024 * at) + 512)}");
    }
}
