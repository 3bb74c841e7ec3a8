using System.Net;
using System.Net.Sockets;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Unit.Admin;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Remote;

/// <summary>Which node a command reaches, and that an order reaches only one.</summary>
[Trait("Kind", "Integration")]
public sealed class ClusterLinkTests
{
    private const string Detach = "volume detach web";

    [Fact]
    public async Task ClosedSilentForeignAndCutOffNodesArePassedOver()
    {
        await using RemoteHost good = await RemoteHost.StartAsync(), foreign = await RemoteHost.StartAsync();
        AccessFile file = good.Admit(AccessRole.Operate);
        await using RemoteHost cutOff = await RemoteHost.StartAsync(good);
        (cutOff.HasLeader, foreign.State) = (false, good.State);
        using Socket closed = Bound(), silent = Bound();
        silent.Listen();
        foreach (string first in (string[])
            [$"{closed.LocalEndPoint}", $"{silent.LocalEndPoint}", foreign.Address, cutOff.Address])
        {
            CommandResult done = await good.RunAsync(file with { Addresses = [first, good.Address] }, Detach);
            Assert.Equal((0, ""), (done.Code, done.Error));
        }

        Assert.Equal(Enumerable.Repeat("detach web {'isForced':false}", 4), good.Operations.Calls,
            StringComparer.Ordinal);
        Assert.Empty(foreign.Operations.Calls.Concat(cutOff.Operations.Calls));

        CommandResult none = await good.RunAsync(
            file with { Addresses = [$"{closed.LocalEndPoint}", foreign.Address] }, Detach);
        Assert.Equal(1, none.Code);
        Assert.Contains($"{closed.LocalEndPoint}: Connection refused", none.Error);
        Assert.Contains($"{foreign.Address}: its certificate is not from this cluster's", none.Error);
    }

    [Fact]
    public async Task AReadPrefersANodeWithALeader()
    {
        await using RemoteHost good = await RemoteHost.StartAsync();
        AccessFile file = good.Admit(AccessRole.Read);
        await using RemoteHost cutOff = await RemoteHost.StartAsync(good);
        cutOff.HasLeader = false;
        using Socket closed = Bound();
        Assert.Equal(0, (await good.RunAsync(
            file with { Addresses = [cutOff.Address, good.Address] }, "status")).Code);
        Assert.Single(good.Operations.Calls);
        Assert.Equal(0, (await good.RunAsync(
            file with { Addresses = [cutOff.Address, $"{closed.LocalEndPoint}"] }, "status")).Code);
    }

    [Fact]
    public async Task AChangeThatMayHaveArrivedIsNotRetried()
    {
        await using RemoteHost first = await RemoteHost.StartAsync();
        AccessFile file = first.Admit(AccessRole.Operate);
        await using RemoteHost second = await RemoteHost.StartAsync(first);
        RemoteHost[] both = [first, second];
        file = file with { Addresses = [first.Address, second.Address] };
        int Calls() => both.Sum(host => host.Operations.Calls.Count);

        // Part of an operation may be done before the metadata fails it.
        first.Operations.Failure = second.Operations.Failure =
            new MetadataException(MetadataError.Unavailable, "no leader");
        Assert.Contains("no leader", (await first.RunAsync(file, Detach)).Error);
        Assert.Equal(1, Calls());

        first.Operations.Failure = second.Operations.Failure = null;
        first.Operations.Gate = second.Operations.Gate = new TaskCompletionSource().Task;
        int before = first.Operations.Calls.Count;
        Task<CommandResult> running = first.RunAsync(file, Detach);
        await Wait.UntilAsync(() => Calls() == 2);
        await (first.Operations.Calls.Count > before ? first : second).StopAsync();
        Assert.Contains("may have been carried out", (await running.WaitAsync(AdminHost.Patience)).Error);
        Assert.Equal(2, Calls());
    }

    [Fact]
    public async Task OneNodeCanBeChosen()
    {
        await using RemoteHost first = await RemoteHost.StartAsync();
        AccessFile file = first.Admit(AccessRole.Read);
        await using RemoteHost second = await RemoteHost.StartAsync(first);
        Assert.Equal(0, (await first.RunAsync(file, "status", $"@{second.Address}")).Code);
        Assert.Equal((0, 1), (first.Operations.Calls.Count, second.Operations.Calls.Count));
        Assert.Equal(0, (await first.RunAsync(file, "status", "@127.0.0.1")).Code);
        Assert.Single(first.Operations.Calls);
        Assert.Contains("is not HOST", (await first.RunAsync(file, "status", "@")).Error);
    }

    [Fact]
    public async Task AFileOutlivesTheAuthorityThatItNames()
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        AccessFile file = host.Admit(AccessRole.Read);
        host.ReplaceAuthority();
        host.ReplaceAuthority();
        CommandResult status = await host.RunAsync(file, "status");
        Assert.Equal((0, ""), (status.Code, status.Error));
        Assert.Contains(await host.AuditAsync(), line => line.Contains("GET /authorities.pem"));
    }

    [Fact]
    public async Task CurlFindsTheAuthorityOfANodeThatHasNotRenewedYet()
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        host.ReplaceAuthority(renews: false);
        using var temp = new TempDirectory();
        string path = Path.Combine(temp.Root, "authorities.pem");
        await File.WriteAllTextAsync(
            path, AuthorityLine.CertificatesIn(host.AuthorityLine).ExportCertificatePems());
        Outcome curl = await new TestProcess(
            "curl", "-sSf", "--noproxy", "*", "--cacert", path, "--connect-to", $"qublk:443:{host.Address}",
            "--output", "/dev/null", "https://qublk/authorities.pem").RunAsync();
        Assert.True(curl.Code == 0, curl.Text);
    }

    private static Socket Bound()
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        return socket;
    }
}
