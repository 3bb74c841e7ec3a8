using System.Net.Sockets;
using System.Text;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>The API reports every error as a problem document.</summary>
public sealed class AdminErrorTests
{
    private const string Id = "0123456789abcdef0123456789abcdef";

    // A valid body for each request that has one; the tests corrupt each in turn.
    private static readonly Dictionary<string, string> s_orders = new(StringComparer.Ordinal)
    {
        ["POST /v1/node"] = """{"address":"a","name":"a","domain":"x","token":null}""",
        ["POST /v1/tokens"] = """{"ttlSeconds":60,"uses":1}""",
        ["POST /v1/volumes"] = """
            {"name":"web","sizeBytes":4096,"replicas":2,"writeQuorum":2,"blockBytes":512,
             "hasChecksums":true,"acknowledges":"durable","onQuorumLoss":"error","failover":"auto",
             "requiresDomains":true,"nodes":["a","b"]}
            """,
        ["POST /v1/volumes/web/attach"] = """{"node":"a","ublk":true,"nbd":"/x","takesOver":false}""",
        ["POST /v1/volumes/web/detach"] = """{"isForced":true,"holder":"a"}""",
        ["POST /v1/volumes/web/rename"] = """{"name":"shop"}""",
        ["PATCH /v1/volumes/web/labels"] = """{"labels":{"a":"b"},"expected":{"a":""}}""",
        ["POST /v1/volumes/web/move"] = """{"node":"a"}""",
        ["POST /v1/volumes/web/share"] = """{"node":"a"}""",
        ["POST /v1/volumes/web/unshare"] = """{"node":"a"}""",
        ["POST /v1/volumes/web/resize"] = """{"sizeBytes":4096}""",
        ["POST /v1/volumes/web/replicas"] = """{"node":"a","writeQuorum":1}""",
        ["POST /v1/volumes/web/replicas/1/remove"] = """{"node":null,"writeQuorum":1}""",
        ["POST /v1/volumes/web/replicas/1/replace"] = """{"node":"a","writeQuorum":1}""",
        ["POST /v1/volumes/web/accept-loss"] = """{"keep":["a"],"off":["b"],"isPlan":true}""",
        ["POST /v1/volumes/web/resolve"] = """{"resumes":true,"isPlan":true}""",
        ["POST /v1/nodes/a/address"] = """{"address":"a","dataAddress":"b"}""",
        ["POST /v1/nodes/a/maintain"] = """{"isForced":true}""",
        ["POST /v1/nodes/a/takeover"] = """{"to":"b","isPlan":true}""",
        ["POST /v1/nodes/a/clean"] = """{"isForced":true}""",
        ["POST /v1/nodes/a/audit"] = """{"afterSeq":1,"since":"2026-01-01T00:00:00Z"}""",
        ["POST /v1/drills"] = """
            {"scenario":"fence","volume":"web","node":"a","confirm":"web","acceptIoErrors":["web"],
             "reason":"x","seconds":5,"steadySeconds":5,"rate":100,"maxStallSeconds":5,
             "maxRecoverySeconds":5,"maxResyncSeconds":5,"resets":false,"isDryRun":true}
            """,
        ["POST /v1/drills/stop"] = """{"forbids":true}""",
        ["POST /v1/drills/20260101-000000-abcd/probes"] = """{"isHealthCheck":true,"problem":"x"}""",
        ["POST /v1/logins"] = """{"name":"guest"}""",
        ["POST /v1/accesses"] = $$"""{"name":"guest","role":"read","keySha256":"{{new string('a', 64)}}"}""",
        ["POST /v1/nodes/a/drain"] = """{"dropSnapshots":true}""",
        ["POST /v1/disks"] = """{"path":"/mnt/a","name":"a","class":"ssd","isDryRun":true}""",
        ["POST /v1/nodes/a/disks/a/drain"] = """{"dropSnapshots":true}""",
        ["POST /v1/snapshots"] = """{"volumes":["web"],"name":"n","freeze":true,"local":true,"node":"a"}""",
        ["POST /v1/rollbacks"] = """{"snapshots":["web@n"],"skipsUndo":true}""",
        ["PUT /v1/snapshot-schedules/a"] = """{"volumes":["web"],"selector":"a=b","snapshots":{"daily":7}}""",
        ["PUT /v1/backup-schedules/a"] = """{"selector":"a","backups":{"repository":"/b","at":"02:30"}}""",
        ["POST /v1/backup-runs"] = """{"schedule":"a"}""",
        ["POST /v1/refills"] = """{"volumes":[{"volume":"web","backup":"b"}],"skipsUndo":true}""",
        [$"POST /v1/volumes/web/refills/{Id}/ranges"] = """{"since":null,"fromBytes":0}""",
        ["POST /v1/readings"] = """{"volume":"web","snapshot":null,"freeze":true,"local":true,"node":"a"}""",
        ["POST /v1/group-readings"] = """{"volumes":["web"],"freeze":true,"local":true,"node":"a"}""",
        ["POST /v1/readings/r1/ranges"] = """{"since":null,"fromBytes":0}""",
        ["POST /v1/volumes/web/fills"] = $$"""{"id":"{{Id}}"}""",
        ["POST /v1/volumes/web/backup-results"] = """
            {"repository":"/b","isTrial":true,"backup":"b","at":"2026-01-01T00:00:00Z","problem":"x"}
            """,
        ["PUT /v1/volumes/web/snapshot-schedule"] = """{"hourly":24,"daily":7,"weekly":4}""",
        ["PUT /v1/volumes/web/backup-schedule"] = """
            {"repository":"/b","at":"02:30","node":"a","keepLast":1,"keepDaily":1,"keepWeekly":1,
             "keepMonthly":1,"trialRestore":true,"keyFile":"/k","checkProgram":"/c","scratch":"/s",
             "namingKeyFile":"/n","credentialsFile":"/f","freeze":true}
            """,
        ["POST /v1/standbys"] = """{"volumes":["web"],"access":"{}","everySeconds":60,"keep":1}""",
        ["PATCH /v1/standbys/web"] = """{"everySeconds":60,"limitBytesPerSecond":0}""",
        ["POST /v1/standbys/web/promote"] = """{"isForced":true}""",
        ["POST /v1/sources/readings"] = $$"""{"ids":["{{Id}}"]}""",
        ["POST /v1/sources/demote"] = $$"""{"ids":["{{Id}}"]}""",
        ["POST /v1/readings/r1/digests"] = """{"ranges":[0,4096],"pieceBytes":4096}""",
        ["POST /v1/readings/r1/blocks"] = """{"ranges":[0,4096]}""",
        ["POST /v1/services"] = """
            {"name":"a","volumes":[{"volume":"web","mount":"/srv/a"}],"units":["app"],"address":"192.0.2.1",
             "check":"tcp:80","node":"a"}
            """,
        ["PUT /v1/services/a"] = """{"volumes":[{"volume":"web"}],"units":["app"],"check":"unit:probe"}""",
        ["POST /v1/services/a/move"] = """{"node":"a","isForced":true}""",
        ["POST /v1/services/a/stop"] = """{"isForced":true}""",
        ["POST /v1/services/a/start"] = """{"node":"a"}""",
        ["PATCH /v1/log"] = """{"level":"debug","forSeconds":60}""",
        ["PATCH /v1/nodes/a/log"] = """{"level":"debug","forSeconds":60}""",
        ["PATCH /v1/cluster"] = """{"overcommit":1.5}""",
        ["PATCH /v1/nodes/a"] = """{"domain":"rack1"}""",
        ["PATCH /v1/volumes/web"] = """
            {"acknowledges":"applied","onQuorumLoss":"suspend","failover":"auto","writeQuorum":1}
            """,
    };

    private static readonly string[] s_plain =
    [
        "POST /v1/nodes/a/cordon", "POST /v1/nodes/a/uncordon", "POST /v1/nodes/a/end-maintenance",
        "POST /v1/readings/r1/renew", $"POST /v1/volumes/web/fills/{Id}/end",
        $"POST /v1/refills/{Id}/end", $"POST /v1/refills/{Id}/renew",
        "POST /v1/nodes/a/remove", "POST /v1/nodes/a/rotate", "POST /v1/volumes/web/scrub",
        "POST /v1/volumes/web/snapshots/a/keep",
        "POST /v1/balance", "POST /v1/drills/allow", "POST /v1/drills/clean", "POST /v1/volumes/web/reserve",
        "POST /v1/jobs/1/cancel", "POST /v1/standbys/web/cancel-switch", "POST /v1/cluster/rotate",
        "POST /v1/services/a/pause", "POST /v1/services/a/resume",
    ];

    public static TheoryData<string> Orders => [.. s_orders.Keys];

    public static TheoryData<string> Plain => [.. s_plain];

    [Fact]
    public void EveryPostPatchAndPutRouteIsCovered()
    {
        IEnumerable<string> all = OpenApiDocument.Endpoints
            .Where(route => route.Method is "POST" or "PATCH" or "PUT" && route.RequestType != typeof(byte[]))
            .Select(route => $"{route.Method} " + route.Path.Replace("{id}", "1")
                .Replace("{drill}", "20260101-000000-abcd").Replace("{reading}", "r1").Replace("{fill}", Id)
                .Replace("nodes/{name}", "nodes/a").Replace("volumes/{name}", "volumes/web")
                .Replace("{disk}", "a").Replace("{schedule}", "a").Replace("{service}", "a")
                .Replace("{snapshot}", "a").Replace("{name}", "web"));
        Assert.Equal(
            all.Order(StringComparer.Ordinal),
            s_orders.Keys.Concat(s_plain).Order(StringComparer.Ordinal), StringComparer.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Orders))]
    public async Task BodiesThatAreWrongChangeNothing(string order)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        string[] words = order.Split(' ');
        string good = s_orders[order];
        Assert.Equal(2, (int)(await host.AskAsync(words[0], words[1], good)).Status / 100);
        Assert.Single(host.Operations.Calls);

        async Task Refused(string? body, string text, int status = 400, string type = "application/json")
        {
            Problem problem = await host.RefusedAsync(status, words[0], words[1], body, type);
            Assert.Contains(text, problem.Detail, StringComparison.Ordinal);
            Assert.Equal((int)ExitCode.Usage, problem.ExitCode);
        }

        // Clients of earlier releases send a drain without a body. A service's verbs need none either.
        if (!order.EndsWith("/drain", StringComparison.Ordinal) &&
            !order.StartsWith("POST /v1/services/", StringComparison.Ordinal))
        {
            await Refused(null, "the body is empty; send a JSON object with ");
            await Refused("", "the body is empty");
        }

        await Refused("[]", "the body is a list");
        await Refused("null", "the body is null");
        await Refused("7", "the body is a number");
        await Refused("\"x\"", "the body is a string");
        await Refused("{", "LineNumber: 0");
        await Refused(good + "x", "the body is not a JSON object");
        await Refused("{\"a\":1e}", "not a JSON object");
        await Refused(good[..^1] + ",\"colour\":1}", "there is no member 'colour'; expected ");
        await Refused(good, "Content-Type: application/json", 415, "text/plain");
        await Refused($"{{\"a\":\"{new string('x', RequestReader.MaxBodyBytes)}\"}}", "too large", 413);
        await Refused(new string('[', 10_000), "not a JSON object");
        string first = good.Split('"')[1];
        await Refused(good.Insert(1, $"\"{first}\":null,"), "not a JSON object");
        Assert.Single(host.Operations.Calls);
        Assert.Empty(host.Logged);
    }

    [Theory]
    [MemberData(nameof(Orders))]
    public async Task ValuesOfTheWrongTypeChangeNothing(string order)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        string[] words = order.Split(' ');
        using var good = System.Text.Json.JsonDocument.Parse(s_orders[order]);
        string[] names = [.. good.RootElement.EnumerateObject().Select(member => member.Name)];
        foreach (string name in names)
        {
            string right = good.RootElement.GetProperty(name).GetRawText();
            string[] values =
                ["{}", "[[]]", "-1", "1e400", "99999999999999999999", "1.5", "\"\\u0000 \"", "[1]"];
            bool isMap = order.EndsWith("/labels", StringComparison.Ordinal);
            foreach (string wrong in values.Where(value => value != right && !(isMap && value == "{}")))
            {
                string body = "{" + string.Join(",", good.RootElement.EnumerateObject().Select(member =>
                    $"\"{member.Name}\":" + (member.Name == name ? wrong : member.Value.GetRawText()))) + "}";
                Problem problem = await host.RefusedAsync(400, words[0], words[1], body);
                Assert.Equal((int)ExitCode.Usage, problem.ExitCode);
                Assert.DoesNotContain("Ublk.", problem.Detail, StringComparison.Ordinal);
                Assert.DoesNotContain("System.", problem.Detail, StringComparison.Ordinal);
            }
        }

        Assert.Empty(host.Operations.Calls);
    }

    [Theory]
    [InlineData("POST", "/v1/node", "{}", "the member 'address' is missing")]
    [InlineData("POST", "/v1/node", """{"address":null}""", "the member 'address' may not be null")]
    [InlineData("POST", "/v1/node", """{"address":"a:65535"}""", "1 to 65533")]
    [InlineData("POST", "/v1/node", """{"address":"a","name":"A"}""", "name: 'A' is not a valid name")]
    [InlineData("POST", "/v1/node", """{"address":"a","token":"x"}""", "begins with 'qublk-join-'")]
    [InlineData("POST", "/v1/node", """{"address":"a","domain":"X"}""", "domain: 'X'")]
    [InlineData("POST", "/v1/tokens", """{"ttlSeconds":0}""", "ttlSeconds: 0 is not in range 1 to 2592000")]
    [InlineData("POST", "/v1/tokens", """{"uses":1001}""", "uses: 1001 is not in range 1 to 1000")]
    [InlineData("POST", "/v1/tokens", """{"uses":"1"}""", "'uses' is not a whole number up to 2147483647")]
    [InlineData("POST", "/v1/volumes", """{"name":"w"}""", "the member 'sizeBytes' is missing")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":513}""", "whole blocks of 4096 bytes")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":4096,"blockBytes":1}""", "512 or 4096")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":4096,"replicas":8}""", "0 to 7")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":4096,"replicas":2,"writeQuorum":3}""",
        "a write quorum of 3 is out of range: use 1 to 2")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":4096,"nodes":["a","a"]}""", "each once")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":4096,"nodes":["a"],"replicas":2}""",
        "name as many, or none")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":4096,"nodes":["a",1]}""",
        "the member 'nodes[1]' is not a list of strings")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":4096,"nodes":["a",null]}""", "valid name")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":4096,"acknowledges":"never"}""",
        "the member 'acknowledges' is not 'applied' or 'durable'")]
    [InlineData("POST", "/v1/volumes", """{"name":"w","sizeBytes":4096,"onQuorumLoss":1}""",
        "the member 'onQuorumLoss' is not 'suspend' or 'error'")]
    [InlineData("POST", "/v1/volumes/web/attach", "{}", "choose a frontend")]
    [InlineData("POST", "/v1/volumes/web/attach", """{"nbd":"x.sock"}""", "an absolute path")]
    [InlineData("POST", "/v1/volumes/web/attach", """{"nbd":"a:b"}""", "neither HOST:PORT nor a path")]
    [InlineData("POST", "/v1/volumes/WEB/scrub", null, "volume: 'WEB' is not a valid name")]
    [InlineData("POST", "/v1/volumes/web/replicas/0/replace", "{}", "'0' is not a replica number")]
    [InlineData("POST", "/v1/volumes/web/replicas/4294967296/replace", "{}", "not a replica number")]
    [InlineData("POST", "/v1/volumes/web/replicas/1/remove", """{"node":"a"}""", "replace it instead")]
    [InlineData("POST", "/v1/volumes/web/replicas", """{"writeQuorum":8}""",
        "a write quorum of 8 is out of range: use 1 to 7")]
    [InlineData("PATCH", "/v1/volumes/web", "{}", "no setting given")]
    [InlineData("PATCH", "/v1/volumes/web", """{"writeQuorum":0}""", "1 to 7")]
    [InlineData("DELETE", "/v1/tokens/xyz", null, "16 hexadecimal digits")]
    [InlineData("GET", "/v1/jobs/x", null, "'x' is not a job number")]
    [InlineData("GET", "/v1/jobs/1?after=-1", null, "after: '-1' is not a number")]
    [InlineData("GET", "/v1/jobs/1?afer=1", null, "there is no parameter 'afer'; use 'after'")]
    [InlineData("GET", "/v1/status?after=1", null, "there is no parameter 'after'")]
    [InlineData("GET", "/v1/events?after=x", null, "after: 'x' is not a number")]
    public async Task WrongUseIsToldWithItsPlace(string method, string path, string? body, string text)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        Problem problem = await host.RefusedAsync(400, method, path, body);
        Assert.Contains(text, problem.Detail, StringComparison.Ordinal);
        Assert.Equal((int)ExitCode.Usage, problem.ExitCode);
        Assert.Empty(host.Operations.Calls);
    }

    [Theory]
    [MemberData(nameof(Plain))]
    public async Task RoutesWithoutABodyRefuseOne(string order)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        string[] words = order.Split(' ');
        Problem problem = await host.RefusedAsync(400, words[0], words[1], "{}");
        Assert.Contains("takes no body", problem.Detail, StringComparison.Ordinal);
        Assert.Empty(host.Operations.Calls);
    }

    [Theory]
    [InlineData("GET", "/", 404, "there is no GET /;")]
    [InlineData("GET", "/v1", 404, "openapi.json")]
    [InlineData("GET", "/v2/status", 404, "there is no GET /v2/status")]
    [InlineData("GET", "/v1/volumes/web/what", 404, "there is no GET")]
    [InlineData("POST", "/v1/status", 405, "that path supports GET")]
    [InlineData("PUT", "/v1/volumes/web", 405, "DELETE, GET, PATCH")]
    [InlineData("GET", "/v1/volumes/web/attach", 405, "that path supports POST")]
    public async Task AnUnknownRouteOrMethodIsRefused(string method, string path, int status, string text)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        Problem problem = await host.RefusedAsync(status, method, path);
        Assert.Contains(text, problem.Detail, StringComparison.Ordinal);
        Assert.Equal((int)ExitCode.Usage, problem.ExitCode);
        Assert.Empty(host.Operations.Calls);
    }

    [Fact]
    public async Task ABodyWithoutALengthMayNotBeTooLargeEither()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        using var request = new HttpRequestMessage(HttpMethod.Post, "/v1/tokens")
        {
            Content = new StringContent(
                "{\"uses\":" + new string(' ', RequestReader.MaxBodyBytes) + "1}", Encoding.UTF8,
                "application/json"),
        };
        request.Headers.TransferEncodingChunked = true;
        using HttpResponseMessage response = await host.Http.SendAsync(request);
        Assert.Equal(413, (int)response.StatusCode);
        Assert.Empty(host.Operations.Calls);
    }

    [Theory]
    [InlineData(ExitCode.Usage, 400)]
    [InlineData(ExitCode.NoPermission, 403)]
    [InlineData(ExitCode.NotFound, 404)]
    [InlineData(ExitCode.Busy, 409)]
    [InlineData(ExitCode.BadImage, 422)]
    [InlineData(ExitCode.Failure, 500)]
    [InlineData(ExitCode.Unsupported, 501)]
    [InlineData(ExitCode.TimedOut, 504)]
    internal async Task ErrorsKeepTheirExitCode(ExitCode code, int status)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = new CommandException(code, "it cannot be; do this");
        Problem problem = await host.RefusedAsync(status, "GET", "/v1/volumes/web");
        Assert.Equal(("it cannot be; do this", (int)code), (problem.Detail, problem.ExitCode));
        CommandException met = await Assert.ThrowsAsync<CommandException>(
            () => host.Client.CallAsync(VolumeApi.Volume.For("web"), CancellationToken.None));
        Assert.Equal((code, "it cannot be; do this"), (met.Code, met.Message));
        CommandException noAnswer = await Assert.ThrowsAsync<CommandException>(
            () => host.Client.CallAsync(VolumeApi.DeleteVolume.For("web"), CancellationToken.None));
        Assert.Equal(code, noAnswer.Code);
        Assert.Empty(host.Logged);
    }

    [Theory]
    [InlineData(MetadataError.Unavailable, 503, ExitCode.Failure)]
    [InlineData(MetadataError.NotLeader, 503, ExitCode.Failure)]
    [InlineData(MetadataError.OutcomeUnknown, 504, ExitCode.TimedOut)]
    internal async Task MetadataThatDoNotAnswerAreTold(MetadataError error, int status, ExitCode code)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = new MetadataException(error, "nobody leads");
        Problem problem = await host.RefusedAsync(status, "GET", "/v1/status");
        Assert.Equal(("nobody leads", (int)code), (problem.Detail, problem.ExitCode));
        Assert.Empty(host.Logged);
    }

    [Fact]
    public async Task ADefectIsLoggedAndNotShown()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = new InvalidOperationException("secret of the house");
        Problem problem = await host.RefusedAsync(500, "GET", "/v1/status");
        Assert.DoesNotContain("secret", problem.Detail, StringComparison.Ordinal);
        Assert.DoesNotContain(" at ", problem.Detail, StringComparison.Ordinal);
        string logged = Assert.Single(host.Logged);
        Assert.StartsWith("Error: ", logged, StringComparison.Ordinal);
        Assert.Contains("secret of the house", logged, StringComparison.Ordinal);
        Assert.Contains(nameof(FakeOperations), logged, StringComparison.Ordinal);
    }

    [Fact]
    public async Task ErrorsOfTheSystemAreNoDefects()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = new BlockImageException(BlockImageError.Missing, "no image");
        Assert.Equal("no image", (await host.RefusedAsync(404, "GET", "/v1/status")).Detail);
        host.Operations.Failure = new SocketException((int)SocketError.HostUnreachable);
        await host.RefusedAsync(500, "GET", "/v1/status");
        Assert.Single(host.Logged);
    }
}
