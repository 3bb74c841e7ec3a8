using System.Net;
using System.Text.RegularExpressions;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Admin;
using Xunit;

namespace Ublk.Tests.Unit.Remote;

/// <summary>What each role may do, asked over HTTPS.</summary>
public sealed class RoleTests
{
    // A new GET route fails the test until somebody has decided that it shows no secret.
    private static readonly string[] s_read =
    [
        "GET /v1/status", "GET /v1/nodes", "GET /v1/nodes/{name}", "GET /v1/balance", "GET /v1/remote",
        "GET /v1/volumes", "GET /v1/volumes/{name}", "GET /v1/volumes/{name}/explain",
        "POST /v1/nodes/{name}/audit", "GET /v1/what-if", "GET /v1/nodes/{name}/what-if", "GET /v1/drills",
        "GET /v1/drills/{drill}", "GET /v1/drills/{drill}/files/{file}", "GET /v1/load",
        "GET /v1/nodes/{name}/log", "GET /v1/jobs/{id}", "GET /v1/events", "GET /v1/openapi.json",
        "GET /v1/upgrade", "GET /v1/snapshots", "GET /v1/volumes/{name}/snapshots",
        "GET /v1/volumes/{name}/snapshots/{snapshot}", "GET /v1/watch", "GET /v1/schedules",
        "GET /v1/standbys", "GET /v1/services", "GET /v1/services/{service}",
        "GET /v1/services/{service}/explain",
    ];

    private static readonly string[] s_standby =
    [
        "GET /v1/remote", "GET /v1/sources", "POST /v1/sources/readings", "POST /v1/sources/demote",
        "DELETE /v1/readings/{reading}", "POST /v1/readings/{reading}/renew",
        "POST /v1/readings/{reading}/ranges", "POST /v1/readings/{reading}/digests",
        "POST /v1/readings/{reading}/blocks",
    ];

    private static readonly string[] s_operate =
    [
        "POST /v1/volumes/{name}/attach", "POST /v1/volumes/{name}/detach", "POST /v1/volumes/{name}/move",
        "POST /v1/volumes/{name}/share", "POST /v1/volumes/{name}/unshare", "POST /v1/volumes/{name}/scrub",
        "POST /v1/nodes/{name}/maintain", "POST /v1/nodes/{name}/end-maintenance",
        "POST /v1/nodes/{name}/takeover",
        "POST /v1/drills", "POST /v1/drills/stop", "POST /v1/drills/clean", "POST /v1/drills/{drill}/probes",
        "POST /v1/services/{service}/move", "POST /v1/services/{service}/stop",
        "POST /v1/services/{service}/start", "POST /v1/services/{service}/pause",
        "POST /v1/services/{service}/resume",
    ];

    private static readonly string[] s_local =
    [
        "POST /v1/node", "GET /v1/volumes/{name}/survey", "POST /v1/volumes/{name}/reserve", "GET /v1/log",
        "PATCH /v1/log", "PUT /v1/volumes/{name}/backup-schedule", "POST /v1/disks",
        "PUT /v1/backup-schedules/{schedule}",
    ];

    [Theory]
    [InlineData("nobody")]
    [InlineData("Read")]
    [InlineData("Operate")]
    [InlineData("Administer")]
    [InlineData("Standby")]
    public async Task EveryRouteNeedsItsRole(string name)
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        AccessRole? role = Enum.TryParse(name, out AccessRole known) ? known : null;
        using HttpClient http = host.HttpWith(role is null ? null : host.Admit(known).LoadCertificate());
        foreach (Endpoint route in OpenApiDocument.Endpoints)
        {
            string expected = ExpectedAnswer(route, role);
            int calls = host.Operations.Calls.Count;
            using var request = new HttpRequestMessage(
                new HttpMethod(route.Method), Regex.Replace(route.Path.Replace("{id}", "1"), "{\\w+}", "a"));
            using HttpResponseMessage reply =
                await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
            string seen = reply.StatusCode switch
            {
                HttpStatusCode.Unauthorized or HttpStatusCode.Forbidden => $"{(int)reply.StatusCode}",
                HttpStatusCode.BadRequest
                    when (await reply.Content.ReadAsStringAsync()).Contains("own host") => "local",
                _ => "let in",
            };
            Assert.Equal($"{route.Name}: {expected}", $"{route.Name}: {seen}");
            Assert.True(seen == "let in" || calls == host.Operations.Calls.Count, $"{route.Name} was run");
        }
    }

    [Theory]
    [InlineData("attach web --node a --nbd /etc/nologin")]
    [InlineData("attach web --node a --nbd 192.0.2.1:10809 --insecure")]
    [InlineData("attach web --node a --nbd --tls-cert /a --tls-key /b --tls-ca /c")]
    [InlineData("share web b --nbd /etc/nologin")]
    public async Task OnlyAnAdministratorNamesFilesAndPortsOfANode(string line)
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        AccessFile operate = host.Admit(AccessRole.Operate);
        CommandResult refused = await host.RunAsync(operate, $"volume {line}");
        Assert.Equal(4, refused.Code);
        Assert.Contains("naming an NBD address or TLS files on a node needs administer", refused.Error);
        Assert.Empty(host.Operations.Calls);

        Assert.Equal(0, (await host.RunAsync(operate, "volume attach web --node a --nbd")).Code);
        Assert.Equal(0, (await host.RunAsync(host.Admit(AccessRole.Administer), $"volume {line}")).Code);
        Assert.Single(await host.AuditAsync(), record =>
            record.StartsWith("remote-refused by access operate", StringComparison.Ordinal) &&
            record.Contains("needs administer", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("volume attach web", "qublk volume attach NAME --node NODE")]
    [InlineData("node rotate", "qublk node rotate NAME")]
    [InlineData("log level", "--node NAME")]
    [InlineData("log level debug", "--node NAME")]
    [InlineData("events --after 1", "--cluster")]
    [InlineData("node init --address 192.0.2.1", "'node init' works only on the host where it runs")]
    [InlineData("bench web", "'bench' works only")]
    [InlineData("upgrade check", "'upgrade check' works only")]
    [InlineData("local list", "'local list' works only")]
    [InlineData("status --socket /nonexistent", "different daemons")]
    [InlineData("status --cluster other", "given twice")]
    public async Task NothingIsDoneToWhicheverNodeAnswers(string line, string advice)
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        CommandResult result = await host.RunAsync(host.Admit(AccessRole.Administer), line);
        Assert.Contains(advice, result.Error);
        Assert.Equal(2, result.Code);
        Assert.Empty(host.Operations.Calls);
    }

    private static string ExpectedAnswer(Endpoint route, AccessRole? role)
    {
        if (role is null)
        {
            return "401";
        }

        if (s_local.Contains(route.Name))
        {
            return "local";
        }

        if (role == AccessRole.Standby)
        {
            return s_standby.Contains(route.Name) ? "let in" : "403";
        }

        return role < NeededRole(route) ? "403" : "let in";
    }

    private static AccessRole NeededRole(Endpoint route)
    {
        if (s_read.Contains(route.Name))
        {
            return AccessRole.Read;
        }

        return s_operate.Contains(route.Name) ? AccessRole.Operate : AccessRole.Administer;
    }
}
