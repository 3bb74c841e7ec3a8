using System.Reflection;
using System.Text.RegularExpressions;
using Ublk.Client;
using Ublk.Common;
using Ublk.Tests.Unit.Admin;
using Xunit;
using ExitCodes = Ublk.Client.ExitCodes;
using MetadataError = Ublk.ControlPlane.Metadata.MetadataError;
using MetadataException = Ublk.ControlPlane.Metadata.MetadataException;
using Server = Ublk.ControlPlane.Contracts;

namespace Ublk.Tests.Unit.Client;

/// <summary>Ublk.Client against the real server without a cluster, and against odd daemons.</summary>
public sealed class ClusterClientTests
{
    private static readonly Server.JobView s_running = Samples.Job(1, Server.JobStage.Running);

    [Fact]
    public async Task EachRouteHasAMethod()
    {
        await using var daemon = new ScriptedDaemon("");
        foreach (MethodInfo method in typeof(ClusterClient).GetMethods().Where(
            one => one.Name.EndsWith("Async", StringComparison.Ordinal) && one.Name != "WaitAsync"))
        {
            object? result = method.Invoke(daemon.Client, [.. method.GetParameters().Select(ValueFor)]);
            _ = await FailureAsync(
                result as Task ?? ((IAsyncEnumerable<EventView>)result!).ToListAsync().AsTask());
        }

        Assert.Equal(
            OpenApiDocument.Endpoints
                .Select(route => $"{route.Method} {Regex.Replace(route.Path, "{.*?}", "7")}")
                .Order(StringComparer.Ordinal),
            daemon.Requests.Order(StringComparer.Ordinal), StringComparer.Ordinal);

        static object? ValueFor(ParameterInfo parameter)
        {
            if (parameter.IsOptional)
            {
                return Type.Missing;
            }

            if (parameter.ParameterType == typeof(ReportFile))
            {
                return new ReportFile("7");
            }

            return typeof(IConvertible).IsAssignableFrom(parameter.ParameterType)
                ? Convert.ChangeType(7, parameter.ParameterType)
                : Activator.CreateInstance(parameter.ParameterType);
        }
    }

    [Fact]
    public async Task UnsetMembersGetTheDaemonsDefaults()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        var client = ClusterClient.FromSocket(host.SocketPath);
        VolumeView volume = await client.CreateVolumeAsync(new() { Name = "web", SizeBytes = 1 << 20 });
        _ = await host.Client.CallAsync(
            Server.VolumeApi.CreateVolume, new() { Name = "web", SizeBytes = 1 << 20 }, default);
        _ = await client.SetVolumeAsync("web", new() { Failover = FailoverPolicy.Auto });
        Assert.Equal(host.Operations.Calls[1], host.Operations.Calls[0]);
        Assert.Equal("set web {'failover':'auto'}", host.Operations.Calls[2]);
        Assert.Equal(
            host.Operations.Answer.Replicas.Select(replica => (replica.Id, replica.Node)),
            volume.Replicas.Select(replica => (replica.Id, replica.Node)));
    }

    [Theory]
    [InlineData(ExitCodes.NotFound, 404, false)]
    [InlineData(ExitCodes.Busy, 409, false)]
    [InlineData(ExitCodes.TimedOut, 504, true)]
    public async Task ARefusalKeepsItsWordsAndItsCode(int code, int status, bool isUnknown)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = new CommandException((ExitCode)code, "no, and this is why");
        ClusterException failure =
            await FailureAsync(ClusterClient.FromSocket(host.SocketPath).DeleteVolumeAsync("web"));
        Assert.Equal(
            ("no, and this is why", code, status, isUnknown),
            (failure.Message, failure.ExitCode, failure.Problem!.Status, failure.IsOutcomeUnknown));
    }

    [Fact]
    public async Task AChangeHasAnUnknownOutcomeWhenTheLeaderIsLost()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = new MetadataException(MetadataError.Unavailable, "no leader");
        Assert.True((await FailureAsync(ClusterClient.FromSocket(host.SocketPath).DeleteVolumeAsync("web")))
            .IsOutcomeUnknown);
    }

    [Fact]
    public void ExitCodesAreThoseOfTheProgram() => Assert.All(
        typeof(ExitCodes).GetFields(),
        code => Assert.Equal((int)Enum.Parse<ExitCode>(code.Name), code.GetRawConstantValue()));

    [Theory]
    [InlineData("")]
    [InlineData("HTTP/1.1 202 Accepted\r\nContent-Length: 99\r\n\r\n{")]
    [InlineData("HTTP/1.1 307 Temporary Redirect\r\nLocation: /v1/balance\r\n\r\n")]
    [InlineData("HTTP/1.1 200 OK\r\n\r\n<html>")]
    [InlineData("HTTP/1.1 200 OK\r\n\r\nnull")]
    [InlineData("not HTTP\r\n")]
    public async Task AChangeWithoutAValidReplyIsNotRetried(string reply)
    {
        await using var daemon = new ScriptedDaemon(reply);
        Assert.True((await FailureAsync(daemon.Client.ScrubVolumeAsync("web"))).IsOutcomeUnknown);
        Assert.False((await FailureAsync(daemon.Client.VolumeAsync("web"))).IsOutcomeUnknown);
        Assert.Equal(["POST /v1/volumes/web/scrub", "GET /v1/volumes/web"], daemon.Requests);
    }

    [Fact]
    public async Task RepliesOfOtherVersionsAreRead()
    {
        await using var daemon = ScriptedDaemon.Saying("""
            {"name":"web","colour":{"a":[1]},"standing":"frozen","failover":"auto",
             "attachment":{"epoch":18446744073709551615,"stage":"dreaming"}}
            """);
        VolumeView volume = await daemon.Client.VolumeAsync("web");
        Assert.Equal(
            ("web", "frozen", FailoverPolicy.Auto), (volume.Name, volume.Standing.Word, volume.Failover));
        Assert.Equal((ulong.MaxValue, "dreaming"), (volume.Attachment!.Epoch, $"{volume.Attachment.Stage}"));
        Assert.Empty(volume.Replicas);
    }

    [Theory]
    [InlineData("")]
    [InlineData(".")]
    [InlineData("..")]
    [InlineData("web/explain")]
    [InlineData("../tokens/0123456789abcdef")]
    [InlineData("web?after=1")]
    [InlineData("web#")]
    public async Task ABadNameReachesNoOperation(string name)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        ClusterException failure = await Assert.ThrowsAsync<ClusterException>(
            () => ClusterClient.FromSocket(host.SocketPath).DeleteVolumeAsync(name));
        Assert.Equal(ExitCodes.Usage, failure.ExitCode);
        Assert.Empty(host.Operations.Calls);
    }

    [Fact]
    public async Task WithoutADaemonNothingIsInDoubt()
    {
        await using var host = AdminHost.Alone();
        ClusterException failure =
            await FailureAsync(ClusterClient.FromSocket(host.SocketPath).DeleteVolumeAsync("web"));
        Assert.Contains($"no daemon answers at {host.SocketPath}", failure.Message);
        Assert.False(failure.IsOutcomeUnknown);
        Assert.Equal(ExitCodes.Usage, Assert.Throws<ClusterException>(
            () => ClusterClient.FromSocket(new string('x', 200))).ExitCode);
    }

    [Fact]
    public async Task AWaitCanBeCancelled()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Gate = new TaskCompletionSource().Task;
        using var end = new CancellationTokenSource();
        Task asking = ClusterClient.FromSocket(host.SocketPath).StatusAsync(end.Token);
        Assert.True(SpinWait.SpinUntil(() => host.Operations.Calls.Count > 0, AdminHost.Patience));
        await end.CancelAsync();
        _ = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => asking);
    }

    [Fact]
    public async Task AJobIsFollowedToItsEnd()
    {
        var heard = new Heard();
        JobView done = await FollowAsync(heard, s_running, s_running with { Version = 2 }, Samples.Job(3));
        Assert.Equal(JobStage.Done, done.Stage);
        Assert.Equal([2UL, 3UL], heard);
    }

    [Fact]
    public async Task AFailedJobThrows()
    {
        ClusterException failure = await FailureAsync(
            FollowAsync(null, Samples.Job(2, Server.JobStage.Failed, "a replica is damaged", 7)));
        Assert.Equal(
            ("scrub of web: a replica is damaged", 7, false),
            (failure.Message, failure.ExitCode, failure.IsOutcomeUnknown));
    }

    [Fact]
    public async Task AnotherJobOfTheSameNumberIsNotTakenForIt() => Assert.True((await FailureAsync(
        FollowAsync(null, Samples.Job() with { BeganAt = Samples.Later.AddHours(1) }))).IsOutcomeUnknown);

    [Fact]
    public async Task EventsArriveOneByOneUntilAProblem()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        await using IAsyncEnumerator<EventView> events =
            ClusterClient.FromSocket(host.SocketPath).EventsAsync(after: 4).GetAsyncEnumerator();
        for (ulong id = 5; id < 7; id++)
        {
            await host.Operations.Happened.Writer.WriteAsync(new(id, Samples.Later, "made", "web", "größer"));
            Assert.True(await events.MoveNextAsync());
            Assert.Equal((id, "größer"), (events.Current.Id, events.Current.Text));
        }

        host.Operations.Happened.Writer.Complete(new CommandException(ExitCode.Busy, "too slow"));
        Assert.Equal("too slow", (await FailureAsync(events.MoveNextAsync().AsTask())).Message);
        Assert.Equal(["events 4"], host.Operations.Calls);
    }

    [Fact]
    public async Task TheEndOfTheEventsIsAFailure()
    {
        await using var daemon = ScriptedDaemon.Saying("event: of-a-newer-daemon\ndata: x\n\n");
        Assert.Contains("closed the event stream",
            (await FailureAsync(daemon.Client.EventsAsync().FirstAsync().AsTask())).Message);
    }

    private static Task<ClusterException> FailureAsync(Task call) =>
        Assert.ThrowsAsync<ClusterException>(() => call.WaitAsync(AdminHost.Patience));

    private static async Task<JobView> FollowAsync(Heard? heard, params Server.JobView[] states)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Jobs.Clear();
        Array.ForEach([s_running, .. states], host.Operations.Jobs.Enqueue);
        var client = ClusterClient.FromSocket(host.SocketPath);
        return await client.WaitAsync(await client.ScrubVolumeAsync("web"), heard);
    }

    private sealed class Heard : List<ulong>, IProgress<JobView>
    {
        public void Report(JobView value) => Add(value.Version);
    }
}
