using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Peers;
using Ublk.Tests.Unit.Client;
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
    public void FurtherAdviceFollowsTheFirst()
    {
        CommandException error = new CommandException(ExitCode.Busy, "it is full") { Reason = "why" }
            .WithAdvice("free space").WithAdvice("repeat it");
        Assert.Equal(
            (ExitCode.Busy, "it is full", "free space; repeat it", "why"),
            (error.Code, error.Problem, error.Advice, error.Reason));
    }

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

    // An error of another type is sent without advice.
    [Theory]
    [InlineData("", "it is in use")]
    [InlineData(""","unknown":"then try again" """, "it is in use")]
    [InlineData(""","advice":"something else" """, Whole)]
    [InlineData(""","advice":"" """, Whole)]
    public async Task WithoutMatchingAdviceTheMessageStaysWhole(string member, string problem)
    {
        string json = $$"""{"title":"Conflict","status":409,"exitCode":6,"detail":"{{Whole}}"{{member}} }""";
        await using var daemon = new ScriptedDaemon(
            $"HTTP/1.1 409 Conflict\r\nContent-Type: {AdminMedia.ProblemType}\r\n\r\n{json}");
        using var client = new AdminClient(daemon.SocketPath);
        Assert.All(
            [await RefusalAsync(client), FromPeer(json)],
            error => Assert.Equal((Whole, problem), (error.Message, error.Problem)));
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
