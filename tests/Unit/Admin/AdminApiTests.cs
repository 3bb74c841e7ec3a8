using System.Net;
using System.Text.Json;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>The API with its own client: requests and replies arrive intact.</summary>
public sealed class AdminApiTests
{
    private static readonly CancellationToken s_none = CancellationToken.None;

    [Fact]
    public async Task EveryOperationArrivesAsItWasAsked()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        AdminClient client = host.Client;
        ReplicaRequest replica = new("b", 2);
        await client.CallAsync(ClusterApi.Status, s_none);
        await client.CallAsync(
            NodeApi.BeginNode, new NodeRequest { Address = "A.example", Name = "a" }, s_none);
        await client.CallAsync(NodeApi.Nodes, s_none);
        await client.CallAsync(NodeApi.Node.For("a"), s_none);
        await client.CallAsync(NodeApi.ChangeNode.For("a"), new NodeChange("rack1"), s_none);
        await client.CallAsync(NodeApi.CordonNode.For("a"), s_none);
        await client.CallAsync(NodeApi.UncordonNode.For("a"), s_none);
        await client.CallAsync(NodeApi.DrainNode.For("a"), new DrainRequest(), s_none);
        await client.CallAsync(NodeApi.BalancePlan, s_none);
        await client.CallAsync(NodeApi.BalanceNodes, s_none);
        await client.CallAsync(NodeApi.RemoveNode.For("a"), s_none);
        await client.CallAsync(NodeApi.RotateNode.For("a"), s_none);
        await client.CallAsync(TokenApi.CreateToken, new TokenRequest(60, 3), s_none);
        await client.CallAsync(TokenApi.Tokens, s_none);
        await client.CallAsync(TokenApi.RevokeToken.For("0123456789abcdef"), s_none);
        await client.CallAsync(VolumeApi.Volumes, s_none);
        await client.CallAsync(VolumeApi.Volume.For("web"), s_none);
        await client.CallAsync(VolumeApi.ExplainVolume.For("web"), s_none);
        await client.CallAsync(VolumeApi.CreateVolume, new VolumeRequest
        {
            Name = "web", SizeBytes = 4096, Nodes = ["a", "b"], Acknowledges = Acknowledgement.Durable,
        }, s_none);
        await client.CallAsync(VolumeApi.DeleteVolume.For("web"), s_none);
        await client.CallAsync(
            VolumeApi.AttachVolume.For("web"), new AttachRequest { Nbd = "", TakesOver = true }, s_none);
        await client.CallAsync(VolumeApi.DetachVolume.For("web"), new DetachRequest(true), s_none);
        await client.CallAsync(VolumeApi.MoveVolume.For("web"), new MoveRequest("b"), s_none);
        await client.CallAsync(VolumeApi.ResizeVolume.For("web"), new ResizeRequest(8192), s_none);
        await client.CallAsync(
            VolumeApi.SetVolume.For("web"), new VolumeSettings { WriteQuorum = 2 }, s_none);
        await client.CallAsync(VolumeApi.ScrubVolume.For("web"), s_none);
        await client.CallAsync(VolumeApi.AddReplica.For("web"), replica, s_none);
        await client.CallAsync(VolumeApi.RemoveReplica.For("web", 3), new ReplicaRequest(), s_none);
        await client.CallAsync(VolumeApi.ReplaceReplica.For("web", 3), replica, s_none);
        await client.CallAsync(ClusterApi.Job.For(4).Since(17), s_none);
        Assert.Equal(
        [
            "status", "begin {'name':'a','address':'a.example:7450','domain':''}", "nodes", "node a",
            "change a {'domain':'rack1'}", "cordon a True", "cordon a False", "drain a",
            "plan balance", "balance", "remove a", "rotate a",
            "token {'ttlSeconds':60,'uses':3}", "tokens", "revoke 0123456789abcdef", "volumes",
            "volume web", "explain web",
            "create {'name':'web','sizeBytes':4096,'replicas':2,'writeQuorum':0,'blockBytes':4096," +
            "'hasChecksums':false,'acknowledges':'durable','onQuorumLoss':'suspend'," +
            "'failover':'manual','requiresDomains':false,'nodes':['a','b']}",
            "delete web", "attach web {'ublk':false,'nbd':'','takesOver':true}",
            "detach web {'isForced':true}", "move web {'node':'b'}", "resize web {'sizeBytes':8192}",
            "set web {'writeQuorum':2}", "scrub web", "add web {'node':'b','writeQuorum':2}",
            "give up web 3 {'writeQuorum':0}", "replace web 3 {'node':'b','writeQuorum':2}", "job 4 17",
        ], host.Operations.Calls, StringComparer.Ordinal);
    }

    [Fact]
    public async Task AnswersComeBackWhole()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        Same(host.Operations.Cluster, await host.Client.CallAsync(ClusterApi.Status, s_none),
            AdminJson.Line.ClusterView);
        Same(Samples.Explanation(), await host.Client.CallAsync(VolumeApi.ExplainVolume.For("web"), s_none),
            AdminJson.Line.Explanation);
        Same(host.Operations.NewToken,
            await host.Client.CallAsync(TokenApi.CreateToken, new TokenRequest(), s_none),
            AdminJson.Line.TokenView);
        Same(Samples.Job(), await host.Client.CallAsync(VolumeApi.ScrubVolume.For("web"), s_none),
            AdminJson.Line.JobView);
        Assert.Empty(host.Logged);
    }

    [Fact]
    public async Task MembersThatAreNotNamedHaveTheirDefaults()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        await host.AskAsync("POST", "/v1/volumes", """{"name":"web","sizeBytes":4096}""");
        await host.AskAsync("POST", "/v1/tokens", "{}");
        await host.AskAsync("POST", "/v1/node", """{"address":"[::1]:9"}""");
        Assert.Equal(
        [
            "create {'name':'web','sizeBytes':4096,'replicas':0,'writeQuorum':0,'blockBytes':4096," +
            "'hasChecksums':false,'acknowledges':'applied','onQuorumLoss':'suspend'," +
            "'failover':'manual','requiresDomains':false,'nodes':[]}",
            "token {'ttlSeconds':3600,'uses':1}",
            "begin {'address':'[::1]:9','domain':''}",
        ], host.Operations.Calls, StringComparer.Ordinal);
    }

    [Theory]
    [InlineData("POST", "/v1/volumes", """{"name":"web","sizeBytes":4096}""", HttpStatusCode.Created)]
    [InlineData("POST", "/v1/tokens", "{}", HttpStatusCode.Created)]
    [InlineData("POST", "/v1/volumes/web/scrub", null, HttpStatusCode.Accepted)]
    [InlineData("POST", "/v1/volumes/web/replicas", "{}", HttpStatusCode.Accepted)]
    [InlineData("DELETE", "/v1/volumes/web", null, HttpStatusCode.NoContent)]
    [InlineData("GET", "/v1/jobs/4", null, HttpStatusCode.OK)]
    [InlineData("GET", "/v1/jobs/4?after=3", null, HttpStatusCode.OK)]
    public async Task StatusCodesAreTheUsualOnes(
        string method, string path, string? body, HttpStatusCode status)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        (HttpStatusCode code, string type, string text) = await host.AskAsync(method, path, body);
        Assert.Equal(status, code);
        Assert.Equal(status == HttpStatusCode.NoContent ? "" : "application/json", type);
        Assert.Equal(status == HttpStatusCode.NoContent, text.Length == 0);
    }

    [Fact]
    public void AnswersOfANewerDaemonAreUnderstood()
    {
        string json = JsonSerializer.Serialize(Samples.Job(), AdminJson.Line.JobView);
        JobView? read = JsonSerializer.Deserialize(
            json.Insert(1, "\"colour\":{\"of\":[1]},"), AdminJson.Line.JobView);
        Assert.Equal(Samples.Job(), read);
    }

    [Fact]
    public async Task ManyAskAtOnce()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        host.Operations.Gate = gate.Task;
        Task<VolumeView>[] asked =
            [.. Enumerable.Range(0, 200).Select(
                i => host.Client.CallAsync(VolumeApi.Volume.For($"v{i}"), s_none))];
        await Wait.UntilAsync(() => host.Operations.Calls.Count == asked.Length);
        gate.SetResult();
        VolumeView[] answers = await Task.WhenAll(asked).WaitAsync(AdminHost.Patience);
        Assert.All(answers, answer => Assert.Equal("web", answer.Name));
        Assert.Equal(asked.Length, host.Operations.Calls.Distinct(StringComparer.Ordinal).Count());
    }

    [Fact]
    public async Task AClientDisconnectCancelsItsRequest()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        host.Operations.Gate = gate.Task;
        using var end = new CancellationTokenSource();
        Task<VolumeView> asked = host.Client.CallAsync(VolumeApi.Volume.For("web"), end.Token);
        await Wait.UntilAsync(() => host.Operations.Calls.Count == 1);
        await end.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => asked);
        await host.StopServerAsync();
        Assert.Empty(host.Logged);
    }

    private static void Same<T>(
        T expected, T actual, System.Text.Json.Serialization.Metadata.JsonTypeInfo<T> type) =>
        Assert.Equal(JsonSerializer.Serialize(expected, type), JsonSerializer.Serialize(actual, type));
}
