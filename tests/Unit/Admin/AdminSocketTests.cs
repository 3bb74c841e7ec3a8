using System.Net.Sockets;
using Microsoft.Extensions.Logging.Abstractions;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>The API's socket: its ownership, and files that occupy its path.</summary>
public sealed class AdminSocketTests : IDisposable
{
    private static readonly CancellationToken s_none = CancellationToken.None;

    private readonly TempDirectory _temp = new();

    private string Socket => Path.Combine(_temp.Root, "run", "admin.sock");

    public void Dispose() => _temp.Dispose();

    [Fact]
    public async Task OnlyTheOwnerCanUseTheSocket()
    {
        AdminServer server = await StartAsync(Socket);
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(Socket));
        const UnixFileMode Others = UnixFileMode.GroupRead | UnixFileMode.GroupExecute |
            UnixFileMode.OtherRead | UnixFileMode.OtherExecute;
        Assert.Equal(UnixFileMode.None, File.GetUnixFileMode(Path.GetDirectoryName(Socket)!) & Others);
        await server.StopAsync(s_none);
        Assert.False(Path.Exists(Socket));
    }

    [Fact]
    public async Task ASocketInUseIsNotReplaced()
    {
        AdminServer server = await StartAsync(Socket);
        CommandException refused = await Assert.ThrowsAsync<CommandException>(() => StartAsync(Socket));
        Assert.Equal(ExitCode.Busy, refused.Code);
        Assert.Contains(
            $"{Socket} is in use by process {Environment.ProcessId}", refused.Message,
            StringComparison.Ordinal);
        using var client = new AdminClient(Socket);
        Assert.Equal("a", (await client.CallAsync(ClusterApi.Status, s_none)).Node);
        await server.StopAsync(s_none);
    }

    [Fact]
    public async Task AStaleSocketIsReplaced()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Socket)!);
        string other = Path.Combine(_temp.Root, "other.sock");
        using (var dead = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified))
        {
            // Closing a socket removes the name that it was bound to, but not a second name.
            dead.Bind(new UnixDomainSocketEndPoint(other));
            File.Move(other, Socket);
        }

        Assert.True(Path.Exists(Socket));
        AdminServer server = await StartAsync(Socket);
        using var client = new AdminClient(Socket);
        Assert.Equal("a", (await client.CallAsync(ClusterApi.Status, s_none)).Node);
        await server.StopAsync(s_none);
    }

    [Fact]
    public async Task AFileInTheWayIsKept()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Socket)!);
        await File.WriteAllTextAsync(Socket, "precious");
        CommandException refused = await Assert.ThrowsAsync<CommandException>(() => StartAsync(Socket));
        Assert.Contains("is not a socket; remove it", refused.Message, StringComparison.Ordinal);
        Assert.Equal("precious", await File.ReadAllTextAsync(Socket));
        File.Delete(Socket);
        Directory.CreateDirectory(Socket);
        await Assert.ThrowsAsync<CommandException>(() => StartAsync(Socket));
        Assert.True(Directory.Exists(Socket));
    }

    [Fact]
    public async Task ALongPathIsRefused()
    {
        string path = Path.Combine(_temp.Root, new string('x', 120));
        CommandException refused = await Assert.ThrowsAsync<CommandException>(() => StartAsync(path));
        Assert.Equal(ExitCode.Usage, refused.Code);
        Assert.Contains("too long for the name of a socket", refused.Message, StringComparison.Ordinal);
        refused = Assert.Throws<CommandException>(() => new AdminClient(path));
        Assert.Equal(ExitCode.Usage, refused.Code);
    }

    [Fact]
    public async Task WithoutADaemonTheClientSaysHowToStartOne()
    {
        using var client = new AdminClient(Socket);
        CommandException met =
            await Assert.ThrowsAsync<CommandException>(() => client.CallAsync(ClusterApi.Status, s_none));
        Assert.Equal(ExitCode.Failure, met.Code);
        Assert.Contains($"no daemon answers at {Socket}; start it: systemctl start qublk",
            met.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task AForeignServerOnTheSocketIsReported()
    {
        using var listener = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        Directory.CreateDirectory(Path.GetDirectoryName(Socket)!);
        listener.Bind(new UnixDomainSocketEndPoint(Socket));
        listener.Listen();
        (string Answer, string Text)[] strange =
        [
            ("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n[", "is not a qublk daemon"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nnull", "is not a qublk daemon"),
            ("HTTP/1.1 502 Bad\r\nContent-Length: 0\r\n\r\n", "HTTP status 502"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{", "disconnected without a reply"),
            ("", "disconnected without a reply"),
            ("SSH-2.0-x\r\n", "disconnected without a reply"),
        ];
        foreach ((string answer, string text) in strange)
        {
            using var client = new AdminClient(Socket);
            Task<NodeView> asked = client.CallAsync(NodeApi.RemoveNode.For("a"), s_none);
            using (Socket accepted = await listener.AcceptAsync().WaitAsync(AdminHost.Patience))
            {
                await accepted.ReceiveAsync(new byte[4096]);
                await accepted.SendAsync(System.Text.Encoding.ASCII.GetBytes(answer));
            }

            CommandException met = await Assert.ThrowsAsync<CommandException>(() => asked);
            Assert.Equal(ExitCode.Failure, met.Code);
            Assert.Contains(text, met.Message, StringComparison.Ordinal);
        }

        // The request was not retried.
        Assert.False(listener.Poll(TimeSpan.Zero, SelectMode.SelectRead));
    }

    private static Task<AdminServer> StartAsync(string path) => AdminServer.StartAsync(
        path, new FakeOperations().Services, NullLoggerFactory.Instance, TimeProvider.System, s_none);
}
