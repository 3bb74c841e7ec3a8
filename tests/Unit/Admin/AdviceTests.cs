using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Frontend.Ublk;
using Ublk.Node.Peers;
using Ublk.Node.Volumes.Devices;
using Ublk.Tests.Unit.Client;
using Ublk.Tests.Unit.Ublk;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>An error keeps its problem and its advice apart on the way to another process.</summary>
public sealed class AdviceTests
{
    private const string Whole = "it is in use; nothing was changed; stop it; then try again";

    private readonly CommandException _error =
        new(ExitCode.Busy, "it is in use; nothing was changed", "stop it; then try again")
        {
            Reason = Reasons.Exists,
        };

    [Fact]
    public async Task TheAdminApiCarriesTheAdviceBesideTheWholeMessage()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = _error;
        Assert.Equal(Whole, (await host.RefusedAsync(409, "GET", "/v1/volumes/web")).Detail);
        Assert.Equal(PartsOf(_error), PartsOf(await RefusalAsync(host.Client)));
    }

    [Fact]
    public void APeerCallCarriesTheAdviceBesideTheWholeMessage()
    {
        string json = JsonSerializer.Serialize(Problems.Of(_error)!, PeerJson.Default.Problem);
        Assert.Contains($"\"detail\":\"{Whole}\"", json, StringComparison.Ordinal);
        Assert.Equal(PartsOf(_error), PartsOf(FromPeer(json)));
    }

    // Older releases send no advice, and they read the advice of this one as an unknown member.
    [Theory]
    [InlineData("")]
    [InlineData(""","unknown":"then try again" """)]
    [InlineData(""","advice":"something else" """)]
    [InlineData(""","advice":"" """)]
    public async Task WithoutMatchingAdviceTheWholeMessageIsTheProblem(string member)
    {
        string json = $$"""{"title":"Conflict","status":409,"exitCode":6,"detail":"{{Whole}}"{{member}} }""";
        await using var daemon = new ScriptedDaemon(
            $"HTTP/1.1 409 Conflict\r\nContent-Type: {AdminMedia.ProblemType}\r\n\r\n{json}");
        using var client = new AdminClient(daemon.SocketPath);
        var expected = new CommandException(ExitCode.Busy, Whole);
        Assert.Equal(PartsOf(expected), PartsOf(await RefusalAsync(client)));
        Assert.Equal(PartsOf(expected), PartsOf(FromPeer(json)));
    }

    [Fact]
    public async Task TheNodeKnowsTheAdviceOfABusyUblkDevice()
    {
        await using DeviceBench bench = await DeviceBench.StartAsync();
        UblkDevice device = await bench.CreateAsync();
        bench.Driver.SetClientOpens(0, 1);
        UblkException busy = await Assert.ThrowsAsync<UblkException>(() => device.StopAsync(force: false));
        await device.StopAsync(force: true);
        var error = CommandException.FromMessage(ExitCode.Busy, busy.Message, IVolumeDevice.InUseAdvice);
        Assert.Equal("/dev/ublkb0 is in use", error.Problem);
    }

    private static Task<CommandException> RefusalAsync(AdminClient client) =>
        Assert.ThrowsAsync<CommandException>(
            () => client.CallAsync(VolumeApi.Volume.For("web"), CancellationToken.None));

    private static CommandException FromPeer(string json)
    {
        Problem? problem = JsonSerializer.Deserialize(json, PeerJson.Default.Problem);
        return new PeerHttpException("beta", problem, mayBeDone: false, "", inner: null).ToCommand("beta");
    }

    private static (ExitCode, string, string?, string?) PartsOf(CommandException error) =>
        (error.Code, error.Problem, error.Advice, error.Reason);
}
