using System.Net;
using System.Security.Cryptography.X509Certificates;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Audit;
using Ublk.Testing;
using Ublk.Tests.Unit.Admin;
using Xunit;

namespace Ublk.Tests.Unit.Remote;

/// <summary>Who the remote listener lets in, for how long, and what it records.</summary>
public sealed class RemoteGateTests
{
    [Fact]
    public async Task OnlyAListedKeyGetsIn()
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        AccessFile file = host.Admit(AccessRole.Read);
        var namesake = AccessKey.Create(file.Name);
        foreach (X509Certificate2 other in (X509Certificate2[])
        [
            X509Certificate2.CreateFromPem(namesake.CertificatePem, namesake.KeyPem),
            host.Certificate!.TargetCertificate,
        ])
        {
            using HttpClient http = host.HttpWith(other);
            Assert.Equal(HttpStatusCode.Unauthorized, await StatusAsync(http, "/v1/status"));
            Assert.Equal(HttpStatusCode.Unauthorized, await StatusAsync(http, "/v1/nothing"));
        }

        Assert.Empty(host.Operations.Calls);
        Assert.Equal(0, (await host.RunAsync(file, "status")).Code);
    }

    [Fact]
    public async Task AClientNeverPassesAsANode()
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        var key = AccessKey.Create("node-2");
        X509Certificate2 node = host.Certificate!.TargetCertificate;
        var state = new ClusterState
        {
            Nodes =
            [
                new NodeRecord
                {
                    Id = 2, Name = "a", Address = "192.0.2.1:7450", Version = 1,
                    Keys = [key.Hash, ClusterAuthority.HashOf(node.PublicKey)],
                },
            ],
        };
        var trust = new ClusterTrust(
            new TrustedAuthorities(() => host.AuthorityLine), () => state,
            TimeProvider.System);
        using var client = X509Certificate2.CreateFromPem(key.CertificatePem);
        Assert.Equal(new(new(2), null), trust.Identify(node, []));
        Assert.Equal(
            new(default, "its certificate is not from this cluster's authority"), trust.Identify(client, []));
    }

    [Theory]
    [InlineData(false, "it was revoked")]
    [InlineData(true, "access read expired at")]
    public async Task AnEndedAccessLosesItsConnectionsStreamsAndWaits(bool expires, string words)
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        AccessFile file = host.Admit(AccessRole.Read, TimeSpan.FromHours(1));
        using HttpClient http = host.HttpWith(file.LoadCertificate());
        Assert.Equal(HttpStatusCode.OK, await StatusAsync(http, "/v1/status"));
        using var client = new AdminClient(new ClusterLink(file, TimeProvider.System));
        Task streaming = client.EventsAsync(null, CancellationToken.None).ToListAsync().AsTask();
        await Wait.UntilAsync(() => host.Operations.Calls.Count == 2);
        host.Operations.Gate = new TaskCompletionSource().Task;
        Task waiting = client.CallAsync(ClusterApi.Job.For(4).Since(17), CancellationToken.None);
        await Wait.UntilAsync(() => host.Operations.Calls.Count == 3);

        host.State = expires ? host.State : new ClusterState();
        host.Time.Advance(expires ? TimeSpan.FromHours(1) : TimeSpan.FromSeconds(1));
        Assert.Equal(HttpStatusCode.Unauthorized, await StatusAsync(http, "/v1/status"));
        foreach (Task cut in (Task[])[streaming, waiting,
            client.CallAsync(ClusterApi.Status, CancellationToken.None)])
        {
            var ended = await Assert.ThrowsAsync<CommandException>(() => cut.WaitAsync(AdminHost.Patience));
            Assert.Contains(words, ended.Message);
            Assert.Equal(ExitCode.NoPermission, ended.Code);
        }
    }

    [Fact]
    public async Task ANodeWithoutALeaderShowsItsStatusButChangesNothing()
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        AccessFile file = host.Admit(AccessRole.Administer);
        host.HasLeader = false;
        CommandResult refused = await host.RunAsync(file, "volume detach web");
        Assert.Contains("node a reaches no leader", refused.Error);
        Assert.Empty(host.Operations.Calls);
        Assert.Equal(0, (await host.RunAsync(file, "status")).Code);
    }

    [Fact]
    public async Task EveryCallIsRecordedOrCounted()
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        AccessFile file = host.Admit(AccessRole.Operate);
        using HttpClient http = host.HttpWith(file.LoadCertificate()), stranger = host.HttpWith(null);
        for (int i = 0; i < 20; i++)
        {
            _ = await StatusAsync(http, "/v1/load");
            _ = await StatusAsync(stranger, $"/forged-{i}");
        }

        _ = await StatusAsync(http, "/v1/tokens");
        (await http.PostAsync("/v1/volumes/web/move", null)).Dispose();
        _ = await host.RunAsync(file, "volume detach web");
        host.Time.Advance(CallTally.Period);
        _ = await StatusAsync(http, "/v1/load");
        _ = await StatusAsync(http, "/v1/load");
        const string By = "by access operate from 127.0.0.1:";
        Assert.Equal(
        [
            $"remote-call {By} GET /v1/load",
            "remote-refused by a stranger from 127.0.0.1: an unknown route refused: a client certificate " +
            "is required",
            $"remote-refused {By} GET /v1/tokens refused: access operate has the role operate, but GET " +
            "/v1/tokens needs administer",
            $"remote-refused {By} POST /v1/volumes/web/move refused: the request is not valid",
            $$"""request {{By}} POST /v1/volumes/web/detach {"isForced":false}""",
            "remote-refused by : 19 more refused calls of strangers within 10 minutes: 19 x an unknown route",
            "remote-call by access operate: 19 more calls within 10 minutes: 19 x GET /v1/load",
            $"remote-call {By} GET /v1/load",
            "remote-call by access operate: 1 more calls within 10 minutes: 1 x GET /v1/load",
        ], (await host.AuditAsync()).Select(line => line.Split(';')[0]), StringComparer.Ordinal);
    }

    [Fact]
    public void AFloodFromManyHostsGetsFewRecords()
    {
        var tally = new CallTally();
        int single = Enumerable.Range(0, 1000).Count(i => tally.Add(
            new TalliedCall(new Caller(null, null) { From = $"2001:db8::{i}" }, IsRefused: true, "x"), "x"));
        Assert.Equal(CallTally.MostSingle, single);
        Assert.True(tally.Add(new TalliedCall(new Caller(null, null) { Access = "a" }, true, "x"), "x"));
        Assert.EndsWith(": 990 x x", Assert.Single(tally.EndPeriod()).Text, StringComparison.Ordinal);
        Assert.Empty(tally.EndPeriod());
    }

    private static async Task<HttpStatusCode> StatusAsync(HttpClient http, string path)
    {
        using HttpResponseMessage reply = await http.GetAsync(path);
        return reply.StatusCode;
    }
}
