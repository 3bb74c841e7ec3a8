using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Peers;

/// <summary>Puts a question to any node of the cluster, this one included.</summary>
internal sealed class PeerRpcClient(RpcRoutes own, uint ownNumber, PeerClients peers) : IRpcClient
{
    private static readonly TimeSpan s_readLimit = TimeSpan.FromSeconds(60);

    /// <summary>
    /// Fills a buffer from a node. Nothing of its size is allocated, because a garbage collection would stop
    /// the loops of both nodes.
    /// </summary>
    public Task ReadAsync(
        NodeRecord node, string path, string source, long offsetBytes, Memory<byte> buffer,
        CancellationToken cancellationToken) => node.Id == ownNumber
        ? own.ReaderOf(path)!(source, offsetBytes, buffer, cancellationToken)
        : new RemoteAgent(peers.To(node.Address), node.Name).ReadAsync(
            path, new PeerBytesRequest(source, offsetBytes, buffer.Length), buffer, s_readLimit,
            cancellationToken);

    public async Task<TResponse> AskAsync<TRequest, TResponse>(
        NodeRecord node, Rpc<TRequest, TResponse> rpc, TRequest request,
        CancellationToken cancellationToken)
    {
        byte[] body = JsonSerializer.SerializeToUtf8Bytes(request, rpc.Request);
        if (node.Id != ownNumber)
        {
            return await new RemoteAgent(peers.To(node.Address), node.Name).AskAsync(
                rpc.Path, body, rpc.Response, rpc.Limit, cancellationToken);
        }

        try
        {
            return RpcRoutes.Read(
                await own.AnswerAsync(rpc.Path, body, cancellationToken),
                rpc.Response);
        }
        catch (Exception failure) when (failure is not CommandException && ExitCodes.Of(failure) is { } code)
        {
            throw new CommandException(code, failure.Message);
        }
    }
}
