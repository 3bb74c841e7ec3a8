using System.Net;
using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Unit.Client;
using Xunit;
using ClusterClient = Ublk.Client.ClusterClient;
using ClusterException = Ublk.Client.ClusterException;

namespace Ublk.Tests.Unit.Admin;

/// <summary>The routes for snapshots, schedules and volume data, with both clients.</summary>
public sealed class SnapshotApiTests
{
    private const int MiB = 1 << 20;
    private const string Id = "0123456789abcdef0123456789abcdef";
    private const string Fill = $"/v1/volumes/web/fills/{Id}";

    private static readonly CancellationToken s_none = CancellationToken.None;

    [Fact]
    public async Task EveryOperationArrivesAsItWasAsked()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        AdminClient client = host.Client;
        await client.CallAsync(
            SnapshotApi.CreateSnapshot, new() { Volumes = ["web", "db"], Name = "n", Freeze = true }, s_none);
        await client.CallAsync(SnapshotApi.Snapshots, s_none);
        await client.CallAsync(SnapshotApi.VolumeSnapshots.For("web"), s_none);
        await client.CallAsync(SnapshotApi.Snapshot.For("web", "monday"), s_none);
        await client.CallAsync(SnapshotApi.DeleteSnapshot.For("web", "monday"), s_none);
        await client.CallAsync(DataApi.OpenReading, new() { Volume = "web", Snapshot = "monday" }, s_none);
        await client.CallAsync(DataApi.RenewReading.For("r1"), s_none);
        await client.CallAsync(
            DataApi.ReadingRanges.For("r1"), new RangeRequest(FakeOperations.Mark.ToUpperInvariant(), 4096),
            s_none);
        await client.CallAsync(DataApi.CloseReading.For("r1"), s_none);
        await client.CallAsync(
            SnapshotApi.ScheduleSnapshots.For("web"), new SnapshotScheduleSettings(24, 7, 4), s_none);
        await client.CallAsync(SnapshotApi.UnscheduleSnapshots.For("web"), s_none);
        await client.CallAsync(
            SnapshotApi.ScheduleBackups.For("web"), new() { Repository = "/b", At = "2:30", KeepLast = 3 },
            s_none);
        await client.CallAsync(SnapshotApi.UnscheduleBackups.For("web"), s_none);
        await client.CallAsync(
            SnapshotApi.RecordBackup.For("web"), new() { Repository = "/b", Problem = "full" }, s_none);
        await client.CallAsync(DataApi.BeginFill.For("web"), new FillRequest(Id), s_none);
        await client.CallAsync(DataApi.EndFill.For("web", Id), s_none);
        await client.CallAsync(DataApi.AbandonFill.For("web", Id), s_none);
        Assert.Equal(
        [
            "take {'volumes':['web','db'],'name':'n','freeze':true,'local':false}", "snapshots of all",
            "snapshots web", "snapshot web@monday", "delete web@monday",
            "open {'volume':'web','snapshot':'monday','freeze':false,'local':false}", "renew r1",
            $"ranges r1 {{'since':'{FakeOperations.Mark}','fromBytes':4096}}", "close r1",
            "cuts web {'hourly':24,'daily':7,'weekly':4}", "cuts web off",
            "backups web {'repository':'/b','at':'2:30','keepLast':3,'keepDaily':0,'keepWeekly':0," +
            "'keepMonthly':0,'trialRestore':false,'freeze':false}", "backups web off",
            "result web {'repository':'/b','isTrial':false,'problem':'full'}", "begin fill web",
            $"end fill web {Id}", $"abandon web {Id}",
        ], host.Operations.Calls, StringComparer.Ordinal);
        Assert.Empty(host.Logged);
    }

    // The buffers are pooled, so a mistake shows as another request's bytes.
    [Fact]
    public async Task BytesOfManyRequestsAtOnceAreNotMixed()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        await Task.WhenAll(Enumerable.Range(0, 40).Select(async index =>
        {
            long offset = (5L << 30) + ((long)index * MiB);
            byte[] bytes = new byte[index % 2 == 0 ? MiB : 512 * index];
            await host.Client.ReadAsync("r1", offset, bytes, s_none);
            Assert.True(bytes.AsSpan().SequenceEqual(FakeOperations.BytesAt(offset, bytes.Length)));
            await host.Client.FillAsync("web", Id, offset, bytes, s_none);
            Assert.True(bytes.AsSpan().SequenceEqual(host.Operations.Filled[offset]));
        }));
    }

    [Fact]
    public async Task ThePackagesClientCarriesBytes()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        var client = ClusterClient.FromSocket(host.SocketPath);
        byte[] bytes = await client.ReadBytesAsync("r1", 5L << 30, 8192);
        Assert.Equal(FakeOperations.BytesAt(5L << 30, 8192), bytes);
        await client.FillBytesAsync("web", Id, 4096, bytes);
        Assert.Equal(bytes, host.Operations.Filled[4096]);
    }

    [Fact]
    public async Task ADrainNeedsNoBody()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        var client = ClusterClient.FromSocket(host.SocketPath);
        Assert.Equal(
            HttpStatusCode.Accepted, (await host.AskAsync("POST", "/v1/nodes/a/drain", null)).Status);
        _ = await client.DrainNodeAsync("a");
        _ = await client.DrainNodeAsync("a", new() { DropSnapshots = true });
        Assert.Equal(["drain a", "drain a", "drain a dropping"], host.Operations.Calls);
    }

    [Theory]
    [InlineData("POST /v1/snapshots", "{'volumes':[]}", "name 1 to 16 volumes")]
    [InlineData("POST /v1/snapshots", "{'volumes':['a','a']}", "each volume once")]
    [InlineData("POST /v1/snapshots", "{'volumes':[null]}", "volume")]
    [InlineData("POST /v1/snapshots", "{'volumes':null}", "volumes")]
    [InlineData("POST /v1/snapshots", "{'volumes':['a'],'name':'../x'}", "snapshot: ")]
    [InlineData("DELETE /v1/volumes/web/snapshots/..%2Fx", null, "snapshot: ")]
    [InlineData("POST /v1/readings", "{'volume':'a','snapshot':'s','freeze':true}", "already taken")]
    [InlineData("POST /v1/readings/R/renew", null, "is not a reading")]
    [InlineData("POST /v1/readings/r1/ranges", "{'since':'abc'}", "is not a mark")]
    [InlineData("POST /v1/readings/r1/ranges", "{'fromBytes':-1}", "fromBytes")]
    [InlineData("GET /v1/readings/r1/bytes/0/0", null, "length")]
    [InlineData("GET /v1/readings/r1/bytes/0/1049088", null, "length")]
    [InlineData("GET /v1/readings/r1/bytes/0/4294967808", null, "length")]
    [InlineData("GET /v1/readings/r1/bytes/-512/512", null, "not a number of bytes")]
    [InlineData("GET /v1/readings/r1/bytes/9223372036854775296/1024", null, "offset")]
    [InlineData("GET /v1/readings/r1/bytes/100/512", null, "not whole blocks")]
    [InlineData("PUT /v1/volumes/web/snapshot-schedule", "{}", "1 to 200 snapshots")]
    [InlineData("PUT /v1/volumes/web/snapshot-schedule", "{'hourly':5,'daily':-1}", "1 to 200 snapshots")]
    [InlineData("PUT /v1/volumes/web/backup-schedule", "{'repository':'b','at':'1:00'}", "absolute path")]
    [InlineData("PUT /v1/volumes/web/backup-schedule", "{'repository':'/b','at':'24:00'}", "time of day")]
    [InlineData("PUT /v1/volumes/web/backup-schedule", "{'repository':'/b','at':'1:00','scratch':'/s'}",
        "for the trial restore")]
    [InlineData("POST /v1/volumes/web/backup-results", "{'repository':'a\\nb'}", "a text has")]
    [InlineData("POST /v1/volumes/web/fills", "{'id':'web'}", "32 hexadecimal digits")]
    [InlineData("POST /v1/volumes/web/replicas", "{'dropSnapshots':true}", "not allowed when adding")]
    public async Task AWrongRequestIsRefusedBeforeItIsRun(string request, string? body, string words)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        string[] parts = request.Split(' ');
        Assert.Contains(
            words, (await host.RefusedAsync(400, parts[0], parts[1], body?.Replace('\'', '"'))).Detail);
        Assert.Empty(host.Operations.Calls);
    }

    [Theory]
    [InlineData(0, AdminMedia.BytesType, 400)]
    [InlineData(513, AdminMedia.BytesType, 400)]
    [InlineData(MiB + 512, AdminMedia.BytesType, 413)]
    [InlineData(512, "application/json", 415)]
    public async Task WrongBytesAreNotWritten(int length, string type, int status)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        using var body = new ByteArrayContent(new byte[length]) { Headers = { ContentType = new(type) } };
        using HttpResponseMessage reply = await host.Http.PutAsync(new Uri($"http://a{Fill}/bytes/0"), body);
        Assert.Equal(status, (int)reply.StatusCode);
        Assert.Empty(host.Operations.Calls);
    }

    [Theory]
    [InlineData("Content-Length: 512\r\n")]
    [InlineData("")]
    public async Task AReplyThatIsCutOffIsNoData(string header)
    {
        await using var daemon = new ScriptedDaemon(
            $"HTTP/1.1 200 OK\r\nContent-Type: {AdminMedia.BytesType}\r\n{header}\r\ncut");
        using var own = new AdminClient(daemon.SocketPath);
        await Assert.ThrowsAsync<CommandException>(() => own.ReadAsync("r1", 0, new byte[512], s_none));
        await Assert.ThrowsAsync<ClusterException>(() => daemon.Client.ReadBytesAsync("r1", 0, 512));
    }

    // The words are those of release 0.5.
    [Theory]
    [InlineData(404, 2, "there is no GET /v1/snapshots", true)]
    [InlineData(400, 2, "there is no member 'filling'; expected name", true)]
    [InlineData(400, 2, "POST /v1/nodes/a/drain takes no body; send none", true)]
    [InlineData(404, 5, "there is no volume web", false)]
    public async Task AnOlderDaemonIsCalledOne(int status, int code, string detail, bool isOlder)
    {
        await using var daemon = new ScriptedDaemon(
            $"HTTP/1.1 {status} No\r\nContent-Type: {AdminMedia.ProblemType}\r\n\r\n" +
            JsonSerializer.Serialize(Problems.Of(status, detail, (ExitCode)code), AdminJson.Line.Problem));
        using var own = new AdminClient(daemon.SocketPath);
        CommandException refused =
            await Assert.ThrowsAsync<CommandException>(() => own.CallAsync(SnapshotApi.Snapshots, s_none));
        Assert.Equal(isOlder, refused.Message.Contains("runs an older program", StringComparison.Ordinal));
    }

    [Fact]
    public async Task AFailedReadGivesItsReasonAndNoBytes()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = new CommandException(ExitCode.NotFound, "the reading has ended");
        Problem problem = await host.RefusedAsync(404, "GET", "/v1/readings/r1/bytes/0/4096");
        Assert.Equal("the reading has ended", problem.Detail);
    }
}
