using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Ublk.Node.Monitoring;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>A daemon lacks a resource, or is being stopped. Neither a disk nor a defect is blamed.</summary>
public sealed class ShortageTests
{
    private const string Request = """{"name": "db", "sizeBytes": 4194304, "replicas": 1}""";

    [Fact]
    public async Task AFullRunDirectoryIsNamed()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounting needs root");
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await beta.TerminateAsync();
            TestDisk run = cluster.MountPoint(beta, "run");
            await run.MountAsync(mebibytes: 8);
            await beta.StartAsync();
            await TestCluster.UntilAsync(
                alpha, status => status.GetProperty("nodes").EnumerateArray()
                    .All(node => node.GetProperty("isReachable").GetBoolean()), "beta is back");
            run.Fill();

            string[] create = ["volume", "create", "db", "--size", "4M", "--replicas", "2"];
            (await alpha.AskAsync(create))
                .Refused(1, "node beta", $"the run directory has no space for {beta.Run}");
            Assert.Empty(Directory.GetFiles(beta.FolderOf(disk: null), "*.img"));

            run.MakeRoom();
            await alpha.DoAsync(create);
        });
    }

    [Fact]
    public async Task TheLimitOnOpenFilesIsNamed()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("volume", "create", "old", "--size", "4M", "--replicas", "1");
            using Socket pending = await BeginCreationAsync(alpha);
            string[] limit = ["prlimit", "--pid", $"{alpha.ProcessId}"];
            string usual = (await File.ReadAllLinesAsync($"/proc/{alpha.ProcessId}/limits"))
                .Single(line => line.StartsWith("Max open files", StringComparison.Ordinal))
                .Split(' ', StringSplitOptions.RemoveEmptyEntries)[3];

            await Qublk.ToolAsync([.. limit, "--nofile=0:"]);
            string reply = await FinishCreationAsync(pending);
            await Qublk.ToolAsync([.. limit, $"--nofile={usual}:"]);
            Assert.True(reply.Contains("its limit on open files", StringComparison.Ordinal), reply);
        });
    }

    [Fact]
    public async Task ARequestThatMeetsAStopIsNoDefect()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            using Socket pending = await BeginCreationAsync(alpha);

            // The admin API stops after the node.
            Task stop = alpha.TerminateAsync();
            await Wait.UntilAsync(() => !File.Exists(Path.Combine(alpha.Run, "admin.sock")));
            string reply = await FinishCreationAsync(pending);
            await stop;
            Assert.True(reply.Contains("the daemon is being stopped", StringComparison.Ordinal), reply);
            Assert.DoesNotContain("defect", alpha.ReadLog(), StringComparison.Ordinal);
        });
    }

    [Theory]
    [InlineData(null, "24 MiB")]
    [InlineData("1G", "96 MiB")]
    public async Task TheBacklogObeysTheMemoryLimit(string? setting, string expected)
    {
        await using TestCluster cluster = await TestCluster.PrepareAsync(nodes: 1, node =>
        {
            // What the runtime takes from a control group of 256 MiB.
            node.Program = ["env", "DOTNET_GCHeapHardLimit=C000000", .. node.Program];
            if (setting is not null)
            {
                node.Settings["backlog"] = setting;
            }
        });
        string path = Path.Combine(cluster.Alpha.Run, ShownSettings.FileName);
        await Wait.UntilAsync(() => File.Exists(path));
        using var shown = JsonDocument.Parse(await File.ReadAllTextAsync(path));
        Assert.Equal(expected, shown.RootElement.GetProperty("backlog").GetString());
    }

    // Returns when the daemon waits for the request's body.
    private static async Task<Socket> BeginCreationAsync(TestNode node)
    {
        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        await socket.ConnectAsync(new UnixDomainSocketEndPoint(Path.Combine(node.Run, "admin.sock")));
        _ = await socket.SendAsync(Encoding.ASCII.GetBytes(
            "POST /v1/volumes HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nExpect: 100-continue\r\n" +
            $"Content-Type: application/json\r\nContent-Length: {Request.Length}\r\n\r\n"));
        Assert.NotEqual(0, await socket.ReceiveAsync(new byte[256]));
        return socket;
    }

    private static async Task<string> FinishCreationAsync(Socket socket)
    {
        _ = await socket.SendAsync(Encoding.ASCII.GetBytes(Request));
        using var reader = new StreamReader(new NetworkStream(socket));
        return await reader.ReadToEndAsync();
    }
}
