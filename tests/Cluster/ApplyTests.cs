using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>'qublk apply' against real daemons.</summary>
public sealed class ApplyTests
{
    private const int Failure = 1;
    private const int Usage = 2;
    private const int Busy = 6;
    private const int Interrupted = 130;

    private const string First = """
        volumes:
          - {name: db, size: 64M, replicas: 3, failover: auto, attachment: {node: gamma, nbd: true}}
          - {name: web, size: 4M, nodes: [alpha, beta], attachment: {node: alpha, nbd: true}}
        """;

    [Fact]
    public async Task VolumesComeToTheirDescribedState()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            (await alpha.TypeAsync("volume create other --size 4M")).Done();
            await CreateAsync(alpha);
            await ChangeUnderLoadAsync(cluster);
            await RaceAsync(cluster);
            await DeleteAsync(alpha);
            await FailOverAsync(cluster);
            Assert.Equal(
                1, (await alpha.VolumeAsync("other"))!.Value.GetProperty("configuration").GetInt32());
        });
    }

    private static async Task CreateAsync(TestNode node)
    {
        string file = Write(node, $"{First}\n  - {{name: big, size: 4M, replicas: 5}}");
        (await node.TypeAsync($"apply {file} --yes")).Refused(Usage, $"{file}:4: volume big: 5 replicas");
        file = Write(node, First);
        (await node.TypeAsync($"apply {file}")).Refused(Usage, "needs --yes");
        Assert.Contains(
            "+ db: create it", (await node.TypeAsync($"apply {file}", "n")).Refused(Failure).Output);
        Assert.True((await node.TypeAsync($"apply {file} --dry-run --json")).Changed());
        Assert.Null(await node.VolumeAsync("db"));

        // The program itself, so that a native one reads YAML too.
        Assert.True((await node.DoAsync("apply", file, "--yes", "--wait", "--json")).Changed());
        Assert.Equal("healthy", (await node.VolumeAsync("db"))!.Value.GetProperty("health").GetString());
        await AssertSameAsync(node, file);
        await AssertSameAsync(node, Write(node, (await node.DoAsync("volume", "list", "--export")).Output));
        await AssertSameAsync(
            node, Write(node, (await node.DoAsync("volume", "list", "--export", "--json")).Output));
    }

    private static async Task ChangeUnderLoadAsync(TestCluster cluster)
    {
        TestNode alpha = cluster.Alpha;
        await using BlockLoad load = await BlockLoad.StartAsync(cluster.Gamma.SocketOf("db"), "db");
        await alpha.DoAsync("volume", "create", "old", "--size", "4M");
        string file = Write(alpha, """
            volumes:
              - {name: old, state: absent}
              - {name: db, size: 80M, replicas: 4, on-quorum-loss: error}
              - {name: web, nodes: [gamma], attachment: {node: beta, nbd: true}}
            """);

        // The first run begins jobs and leaves them; Ctrl-C ends the second after its first step.
        Outcome begun = (await alpha.TypeAsync($"apply {file} --yes --no-wait --json")).Done();
        Assert.True(begun.Json.GetProperty("differs").GetBoolean(), begun.Text);
        await alpha.DoAsync("volume", "delete", "old", "--yes"); // Fails if apply has deleted it too early.
        using (var output = new InterruptingWriter())
        {
            (await alpha.TypeAsync($"apply {file} --yes", null, output, output.Ended.Token))
                .Refused(Interrupted);
        }

        (await alpha.TypeAsync($"apply {file}", "y")).Done();
        await AssertSameAsync(alpha, file);
        JsonElement db = (await alpha.VolumeAsync("db"))!.Value;
        Assert.Equal(
            (80 << 20, 4), (db.GetProperty("sizeBytes").GetInt32(), TestCluster.HoldersOf(db).Length));
        Assert.Equal(["gamma"], TestCluster.HoldersOf((await alpha.VolumeAsync("web"))!.Value));

        file = Write(alpha,
            "volumes: [{name: db, attachment: absent}, {name: web, state: absent, attachment: absent}]");
        (await alpha.TypeAsync($"apply {file} --yes")).Refused(Busy, "db: detach it", "NBD clients");
        await TestCluster.UntilServedAsync(alpha, "web", cluster.Beta);
        await load.FinishAsync();
    }

    private static async Task RaceAsync(TestCluster cluster)
    {
        string file = Write(cluster.Alpha, $$$"""
            volumes:
              - {name: db, replicas: 3}
              - {name: web, size: 8M, replicas: 3, attachment: {node: beta, nbd: {{{cluster.Beta.Run}}}/web}}
            """);
        Assert.All(
            await Task.WhenAll(cluster.Nodes.Take(2).Select(node => node.TypeAsync($"apply {file} --yes"))),
            run => run.Done());
        await AssertSameAsync(cluster.Alpha, file);
        Assert.True(File.Exists($"{cluster.Beta.Run}/web"));

        string wrong = Write(
            cluster.Alpha, "volumes: [{name: web, attachment: {node: beta, nbd: /proc/no/web}}]");
        Outcome failed = await cluster.Alpha.TypeAsync($"apply {wrong} --yes");
        Assert.True(failed.Code != 0 && failed.Error.Contains("attached as before"), failed.Text);
        Assert.True(File.Exists($"{cluster.Beta.Run}/web"));
    }

    private static async Task DeleteAsync(TestNode node)
    {
        string file = Write(node, "volumes: [{name: web, state: absent, attachment: absent}]");
        (await node.TypeAsync($"apply {file}", "y\ny\n")).Refused(Failure, "that is not 'web'");
        Assert.NotNull((await node.VolumeAsync("web"))!.Value.Member("attachment"));
        (await node.TypeAsync($"apply {file}", "y\nweb\n")).Done();
        Assert.Null(await node.VolumeAsync("web"));
        await AssertSameAsync(node, file);
    }

    private static async Task FailOverAsync(TestCluster cluster)
    {
        TestNode alpha = cluster.Alpha, gamma = cluster.Gamma;
        string file = Write(alpha, "volumes: [{name: db, attachment: {node: gamma, nbd: true}}]");
        await gamma.KillAsync();
        TestNode next = await cluster.NextHostAsync("db", gamma);
        await AssertSameAsync(alpha, file);
        await gamma.StartAsync();
        await TestCluster.UntilInSyncAsync(alpha, "db");
        Assert.Contains(
            $"note: db stays on {next.Name}", (await alpha.TypeAsync($"apply {file}")).Done().Output);
        Assert.True((await alpha.TypeAsync($"apply {file} --move --yes --json")).Changed());
        await TestCluster.UntilServedAsync(alpha, "db", gamma);
    }

    private static async Task AssertSameAsync(TestNode node, string file)
    {
        Outcome again = await node.TypeAsync($"apply {file} --json");
        Assert.False(again.Changed() || again.Json.GetProperty("differs").GetBoolean(), again.Text);
    }

    private static string Write(TestNode node, string text)
    {
        string path = Path.Combine(Path.GetDirectoryName(node.Log)!, "volumes");
        File.WriteAllText(path, text);
        return path;
    }

    // An operator who presses Ctrl-C on reading that a step is done.
    private sealed class InterruptingWriter : StringWriter
    {
        public CancellationTokenSource Ended { get; } = new(TimeSpan.FromMinutes(3));

        public override void WriteLine(string? value)
        {
            base.WriteLine(value);
            if (value?.StartsWith("done: ", StringComparison.Ordinal) == true)
            {
                Ended.Cancel();
            }
        }

        protected override void Dispose(bool disposing)
        {
            Ended.Dispose();
            base.Dispose(disposing);
        }
    }
}
