using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Ublk.ControlPlane.Raft;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>What would cost an election its time.</summary>
[Trait("Kind", "Integration")]
public sealed class RaftTransportTests : IDisposable
{
    private readonly IPEndPoint _voter = RaftTestCluster.FreeEndPoint();
    private readonly TcpListener _listener;
    private TimeSpan _limit = Timeout.InfiniteTimeSpan;

    public RaftTransportTests()
    {
        _listener = new TcpListener(_voter);
        _listener.Start();
    }

    public void Dispose() => _listener.Dispose();

    [Fact]
    public async Task ARequestReachesAVoterThatHasRestartedSinceTheLastOne()
    {
        await using RaftTransport transport = NewTransport();
        await using ConnectionContext connection = await transport.ConnectAsync(_voter);
        for (byte request = 1; request <= 3; request++)
        {
            Task<byte[]> reply = AskAsync(connection, request);
            using Socket accepted = await _listener.AcceptSocketAsync().WaitAsync(Wait.Limit);
            byte[] heard = new byte[1];
            _ = await accepted.ReceiveAsync(heard);
            _ = await accepted.SendAsync(heard);
            Assert.Equal([request], await reply);

            // Closing alone sends nothing while another test's child, just forked, has the socket too.
            accepted.Shutdown(SocketShutdown.Both);
        }
    }

    [Fact]
    public async Task AShorterLimitHoldsForAConnectionThatIsOpenAlready()
    {
        await using RaftTransport transport = NewTransport();
        await using ConnectionContext connection = await transport.ConnectAsync(_voter);
        _limit = RaftLogOptions.SilentLeaderTimeout;
        _ = await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => AskAsync(connection, 1).WaitAsync(Wait.Limit));
    }

    private static async Task<byte[]> AskAsync(ConnectionContext connection, byte request)
    {
        _ = await connection.Transport.Output.WriteAsync(new[] { request });
        ReadResult read = await connection.Transport.Input.ReadAsync();
        byte[] reply = read.Buffer.ToArray();
        connection.Transport.Input.AdvanceTo(read.Buffer.End);
        return reply;
    }

    private RaftTransport NewTransport() =>
        new(new RaftLogOptions { Directory = "unused", Self = _voter }, _ => _limit);
}
