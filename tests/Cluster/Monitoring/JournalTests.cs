using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>The daemon's log in a real journal, and in outputs that fail.</summary>
public sealed class JournalTests
{
    private const string Socket = "/run/systemd/journal/socket";

    [Fact]
    public async Task TheJournalFindsRecordsByVolumeNodeAndCode()
    {
        await using TestJournal journal = await TestJournal.StartAsync();
        await using TestCluster cluster =
            await TestCluster.StartAsync(set: node => node.Program = journal.Service);
        await cluster.GuardAsync(async () =>
        {
            await FieldsAsync(journal, cluster);
            await DebugRecordsAsync(journal, cluster);
            await WithoutTheSocketAsync(journal, cluster.Alpha);

            await cluster.Gamma.KillAsync();
            TestNode next = await cluster.NextHostAsync("ledger", cluster.Gamma);
            _ = await journal.FindAsync("VOLUME=ledger", "CODE=failover");
            _ = await journal.FindAsync("VOLUME=ledger", "CODE=taken-over", $"NODE={next.Name}");
            _ = await journal.FindAsync("PEER=gamma", "CODE=node-silent");
            Assert.All(
                (await journal.ReadAsync("-t", "qublk")).Where(
                    entry => Field(entry, "MESSAGE")!.Contains("ledger", StringComparison.Ordinal)),
                entry => Assert.True(Field(entry, "VOLUME") == "ledger", entry.ToString()));

            await next.TerminateAsync();
            _ = await journal.FindAsync("CODE=stopped", $"NODE={next.Name}");

            // It inherits JOURNAL_STREAM and can reach the socket, but its standard error is a file.
            cluster.Gamma.Program = journal.RedirectedTo(cluster.Gamma.Log);
            cluster.Gamma.Launch();
            await Wait.UntilAsync(
                () => Task.FromResult(
                    cluster.Gamma.ReadLog().Contains("<6>qublk[30] ", StringComparison.Ordinal)),
                () => "gamma does not write to its file");
        });
    }

    [Fact]
    public async Task APipeThatNobodyReadsStopsNeitherRequestsNorTheExit()
    {
        const string IntoPipe = """mkfifo "$0"; exec "$@" 2<>"$0" """;
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 1,
                set: node => node.Program = ["sh", "-c", IntoPipe, $"{node.Log}.pipe", .. Qublk.Command]);
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("log", "level", "debug");

            // More records than .NET's console logger queues, and more bytes than the daemon does.
            for (int i = 0; i < 3000; i++)
            {
                HttpRequestException refused = await Assert.ThrowsAsync<HttpRequestException>(
                    () => cluster.Alpha.GetAsync(new string('x', 1000)));
                Assert.Equal(System.Net.HttpStatusCode.NotFound, refused.StatusCode);
            }

            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "16M", "--replicas", "1");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
            await load.FinishAsync();
            await cluster.Alpha.TerminateAsync();
        });
    }

    private static string? Field(JsonElement entry, string name) => entry.Member(name)?.GetString();

    private static async Task FieldsAsync(TestJournal journal, TestCluster cluster)
    {
        await cluster.Gamma.DoAsync("volume", "create", "ledger", "--size", "16M", "--failover", "auto");
        await cluster.Gamma.DoAsync("volume", "attach", "ledger", "--nbd");
        JsonElement entry = await journal.FindAsync("VOLUME=ledger", "CODE=attached");
        string[] names = ["NODE", "PRIORITY", "SYSLOG_IDENTIFIER", "CATEGORY", "EVENT_ID", "_TRANSPORT"];
        Assert.Equal(
            ["gamma", "6", "qublk", "qublk", "1", "journal"], names.Select(name => Field(entry, name)),
            StringComparer.Ordinal);
        Assert.Equal($"qublk[1] volume ledger: attached: {Field(entry, "TEXT")}", Field(entry, "MESSAGE"));
    }

    private static async Task DebugRecordsAsync(TestJournal journal, TestCluster cluster)
    {
        Assert.Empty(await journal.ReadAsync("PRIORITY=7", "-t", "qublk"));
        await Task.WhenAll(
            cluster.Nodes.Select(node => node.DoAsync("log", "level", "debug", "--for", "10m")));
        await cluster.Alpha.DoAsync("volume", "scrub", "ledger");
        _ = await journal.FindAsync("VOLUME=ledger", "CODE=job-step", "PRIORITY=7", "TEXT=scrub begins");
        _ = await journal.FindAsync("VOLUME=ledger", "NODE=alpha", "REQUEST=POST /v1/volumes/ledger/scrub");

        // A line end in a value begins no field.
        _ = await Assert.ThrowsAsync<HttpRequestException>(
            () => cluster.Alpha.GetAsync("volumes/a%0ANODE=b"));
        Assert.Equal("alpha", Field(await journal.FindAsync("VOLUME=a\nNODE=b"), "NODE"));
    }

    private static async Task WithoutTheSocketAsync(TestJournal journal, TestNode node)
    {
        _ = await journal.RunAsync("mv", Socket, $"{Socket}.away");
        _ = await node.GetAsync("tokens");
        await Wait.UntilAsync(
            async () => (await journal.ReadAsync("_TRANSPORT=stdout", "PRIORITY=7")).Any(
                entry => Field(entry, "MESSAGE")!.Contains("GET /v1/tokens: 200", StringComparison.Ordinal)),
            () => "the record does not come by standard error");
        _ = await journal.RunAsync("mv", $"{Socket}.away", Socket);
        _ = await node.GetAsync("tokens");
        _ = await journal.FindAsync("REQUEST=GET /v1/tokens", "_TRANSPORT=journal");
    }
}
