using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Pacing;

namespace Ublk.Node.Peers;

/// <summary>Puts a question to any node of the cluster, this one included.</summary>
/// <param name="wayTo">The client for a node's first address.</param>
internal sealed class PeerRpcClient(
    RpcRoutes own, uint ownNumber, Func<string, PeerHttp> wayTo, TimeProvider time) : IRpcClient
{
    private static readonly TimeSpan s_readLimit = TimeSpan.FromSeconds(60);

    /// <summary>Makes reads from other nodes yield to this node's commits.</summary>
    public BackgroundPace Pace { get; init; } = new(new Contention(), time);

    // Nothing of the buffer's size is allocated: a garbage collection would stop the loops of both nodes.
    public Task ReadAsync(
        NodeRecord node, string path, string source, long offsetBytes, Memory<byte> buffer,
        CancellationToken cancellationToken)
    {
        if (node.Id == ownNumber)
        {
            return own.ReaderOf(path)!(source, offsetBytes, buffer, cancellationToken);
        }

        byte[] body = JsonSerializer.SerializeToUtf8Bytes(
            new PeerBytesRequest(source, offsetBytes, buffer.Length), PeerJson.Default.PeerBytesRequest);
        return Pace.TransferAsync(
            () => WithinAsync(
                node, s_readLimit, late => wayTo(node.Address).ReadAsync(path, body, buffer, late),
                cancellationToken),
            cancellationToken);
    }

    public Task<TResponse> AskAsync<TRequest, TResponse>(
        NodeRecord node, Rpc<TRequest, TResponse> rpc, TRequest request,
        CancellationToken cancellationToken)
    {
        if (node.Id == ownNumber)
        {
            return WithinAsync(
                node, rpc.Limit, late => own.AnswerAsync(rpc, request, late).WaitAsync(late),
                cancellationToken);
        }

        byte[]? body = request is null ? null : JsonSerializer.SerializeToUtf8Bytes(request, rpc.Request);
        return WithinAsync(
            node, rpc.Limit, late => wayTo(node.Address).AskAsync(rpc.Path, body, rpc.Response, late),
            cancellationToken);
    }

    private async Task<T> WithinAsync<T>(
        NodeRecord node, TimeSpan limit, Func<CancellationToken, Task<T>> ask,
        CancellationToken cancellationToken)
    {
        using var late = new CancellationTokenSource(limit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, late.Token);
        try
        {
            return await ask(both.Token);
        }
        catch (PeerHttpException failure)
        {
            throw failure.ToCommand(node.Name);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new CommandException(
                ExitCode.TimedOut, $"node {node.Name} has not answered within {limit.TotalSeconds} s");
        }
        catch (Exception failure) when (failure is not CommandException && ExitCodes.Of(failure) is { } code)
        {
            throw new CommandException(code, Uring.ResourceShortage.Explain(failure))
            {
                Reason = Reasons.Of(failure),
            };
        }
    }
}
